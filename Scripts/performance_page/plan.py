"""The measurements behind Docs/Performance.md. Each is one command of LoadGen and one folder of Results/published."""
import dataclasses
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


PLAN: tuple[Measurement, ...] = (
    Measurement("headline", "headline", "suite main --trials 10", 80),
    Measurement("restarts", "restarts", "failover --fault rolling-restart --trials 9", 30),
    Measurement("backends", "backends", "compare backends --quick", 245),
    Measurement("allocators", "allocators", "compare allocators --quick", 290),
    Measurement("engines", "engines", "compare engines --quick --rows =store", 80),
    Measurement("transports", "transports", "compare transports --quick", 290),
    Measurement("tls", "tls", "compare security --quick", 290),
    Measurement("growth", "growth-keys", "run kv_a --keys 30k --clients 64 --duration 3", 7),
    Measurement("growth", "growth-keys-10x", "run kv_a --keys 300k --clients 64 --duration 3", 20),
    Measurement("growth", "growth-connections-10x", "run kv_a --keys 30k --clients 640 --duration 3", 7),
    Measurement("growth", "growth-partitions", "run produce --partitions 6 --duration 3", 7),
    Measurement("growth", "growth-partitions-10x", "run produce --partitions 60 --duration 3", 7),
    Measurement("peers-kv", "peers-kv", "peers kv --quick --blocks 6 --rows 'Redis by RESP;etcd by gRPC'", 95),
    Measurement("peers-etcd", "peers-etcd", "peers etcd --quick", 275),
    Measurement("peers-log", "peers-log",
                "peers log --quick --blocks 6 --seconds 0.5 --rows 'Redis Streams;three nodes'", 150),
    Measurement("peers-storage", "peers-storage",
                "peers storage --quick --blocks 6 --rows 'storage random;storage large'", 150),
    Measurement("peers-io", "peers-io",
                "peers io --quick --blocks 6 --rows 'direct random read QD32;fdatasync, recycled, posix'", 40),
)
SECTIONS: list[str] = list(dict.fromkeys(each.section for each in PLAN))
# The sections that consist of one measurement.
SINGLE_SECTIONS: list[str] = [name for name in SECTIONS if sum(each.section == name for each in PLAN) == 1]
