"""The measurements behind the pages of figures. Each is one command of LoadGen and one folder of Results/published."""
import dataclasses
import itertools
import shlex


@dataclasses.dataclass(frozen=True)
class Measurement:
    section: str
    folder: str
    command: str
    # About how long it takes on two cores.
    seconds: int

    @property
    def words(self) -> list[str]:
        return shlex.split(self.command)

    @property
    def subject(self) -> list[str]:
        """The words that say what is measured. The others say for how long, or choose rows."""
        operands = itertools.takewhile(lambda word: not word.startswith("-"), self.words)
        options = [pair for pair in itertools.pairwise(self.words) if pair[0] in ("--fault", "--protocol", "--side")]
        return [*operands, *itertools.chain(*options)]


def single(name: str, command: str, seconds: int) -> Measurement:
    return Measurement(name, name, command, seconds)


# The windows of a sweep, and those of a peer's side together, are as long as tails.py asks.
SWEEP: str = "--duration 30 --slo 'p99<50ms,errors<0.1%'"
RECORD_RATES: str = "--rates 25k,100k,200k,300k,500k"
# Each count divides the number of clients, so all sides have equally many batches in flight.
PARTITION_SIDES: str = " ".join(f"--side 'name={count} --partitions {count}'" for count in (1, 16, 64, 256))

# With a --budget, LoadGen gives the blocks to the rows that have no verdict yet.
PLAN: tuple[Measurement, ...] = (
    Measurement("stages", "stages-1", "run kv_write --clients 1 --duration 10", 15),
    Measurement("stages", "stages-64", "run kv_write --clients 64 --duration 10", 15),
    single("backends", "compare backends --quick --rows '=bulk;=kv_write;cold reads;catch-up;many' --budget 420s",
           420),
    single("allocators", "compare allocators --quick --rows '=skiplist;=kv_write;entries' --blocks 14", 610),
    single("latency-keys", f"sweep kv_write --protocol resp --clients 512 --rates 2k,10k,20k,30k,40k {SWEEP}", 165),
    single("latency-records", f"sweep produce --protocol grpc {RECORD_RATES} {SWEEP}", 200),
    single("latency-kafka", f"sweep produce --protocol kafka {RECORD_RATES} {SWEEP}", 200),
    single("partitions", f"compare run produce --clients 256 {PARTITION_SIDES} --warmup 5 --duration 2 --blocks 7",
           280),
    single("failover-kill", "failover --fault kill --trials 30", 70),
    single("failover-pause", "failover --fault pause --trials 30", 70),
    single("failover-cut", "failover --fault partition --trials 30", 70),
    single("restarts", "failover --fault rolling-restart --trials 21", 50),
    single("headline", "suite main --trials 10", 95),
    single("engines", "compare engines --quick --rows =store --budget 60s", 60),
    single("transports", "compare transports --quick --rows '=ingest;=kv_write;=kv_read' --budget 200s", 205),
    single("tls", "compare security --quick --rows '=ingest;=kv_write;=kv_read' --budget 280s", 285),
    single("kafka", "compare kafka --quick --budget 160s", 165),
    Measurement("growth", "growth-keys", "run kv_a --keys 30k --clients 64 --duration 30", 36),
    Measurement("growth", "growth-keys-10x", "run kv_a --keys 300k --clients 64 --duration 30", 50),
    Measurement("growth", "growth-connections-10x", "run kv_a --keys 30k --clients 640 --duration 30", 36),
    # Each operation of kv and log has new servers. The time of kv leaves out loading keys and reading them back.
    single("peers-kv", "peers kv --quick --seconds 2 --blocks 15 --rows 'Redis by RESP;etcd by gRPC'", 380),
    single("peers-operations", "peers operations --quick --seconds 0.3 --blocks 8 --rows '=RESP, one node'", 260),
    single("peers-etcd", "peers etcd --quick --seconds 3 --blocks 10", 580),
    single("peers-log", "peers log --quick --seconds 3 --blocks 10 --rows 'Redis Streams;three nodes'", 580),
    single("peers-storage", "peers storage --quick --blocks 15 --rows 'storage random;storage large'", 320),
    single("peers-io", "peers io --quick --blocks 15 --rows 'direct random read QD32;fdatasync, recycled, posix'", 80),
)
SECTIONS: list[str] = list(dict.fromkeys(each.section for each in PLAN))
# The sections that consist of one measurement.
SINGLE_SECTIONS: list[str] = [name for name in SECTIONS if sum(each.section == name for each in PLAN) == 1]
# Each name that --only takes, with its sections.
CHOICES: dict[str, list[str]] = {
    choice: [name for name in SECTIONS if choice in (name, name.split("-")[0])]
    for choice in ("latency", "failover", "peers", *SECTIONS)}


def minutes(sections: list[str]) -> float:
    return sum(each.seconds for each in PLAN if each.section in sections) / 60
