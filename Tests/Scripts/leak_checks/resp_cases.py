"""Redis's commands. In a line, $K is a key that holds a value, $N a missing key and $V a value.

The other words with $ are the scripts of `SCRIPTS`, and $SHA is the digest of $READ.
"""
import hashlib

from harness.resp import Command, command, encoded

from .client import KEY, VALUE, Case, Client, case, fresh, named

SCRIPTS: dict[str, str] = {
    "$READ": "return {redis.call('GET', KEYS[1]), cjson.decode(cjson.encode(ARGV))}",
    "$WRITE": "return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) .. ARGV[1])",
    "$FAIL": "redis.call('APPEND', KEYS[1], 'x') redis.call('INCR', KEYS[1])"}
DIGEST: str = hashlib.sha1(SCRIPTS["$READ"].encode()).hexdigest()
ON_KEYS: list[str] = [
    "APPEND $K x", "COPY $K $N", "DBSIZE", "DECR $N", "DECRBY $N 2", "DEL $K", "DELETE $K", "DELIFEQ $K $V",
    "EXISTS $K $N", "EXPIRE $K 900", "EXPIREAT $K 1", "EXPIRETIME $K", "GET $K", "GETDEL $K", "GETEX $K EX 900",
    "GETRANGE $K 1 -2", "GETSET $K $V", "INCR $N", "INCRBY $N 2", "INCRBYFLOAT $N 0.5", "KEYS k*", "MGET $K $N",
    "MSET $K $V $N $V", "MSETNX $N $V", "PERSIST $K", "PEXPIRE $K 1", "PEXPIREAT $K 9000000000000", "PEXPIRETIME $K",
    "PSETEX $K 1 $V", "PTTL $K", "RANDOMKEY", "RENAME $K $N", "RENAMENX $K $N", "SCAN 0 MATCH k* COUNT 1000",
    "SET $K $V", "SET $K $V XX GET KEEPTTL", "SETEX $K 900 $V", "SETNX $K $V", "SETRANGE $K 1 x", "STRLEN $K",
    "SUBSTR $K 1 -2", "TOUCH $K", "TTL $K", "TYPE $K", "UNLINK $K", "WATCH $K $N; UNWATCH",
    "WATCH $K; MULTI; APPEND $K x; GET $K; RENAME $K $N; EXEC", "MULTI; SET $K $V; DISCARD",
    "EVAL $WRITE 1 $K $V", "EVAL_RO $READ 1 $K $V", "MULTI; EVAL $WRITE 1 $K $V; GET $K; EXEC",
    "SCRIPT LOAD $READ; EVALSHA $SHA 1 $K $V; EVALSHA_RO $SHA 1 $K $V; SCRIPT SHOW $SHA",
    "MOVE $K 1; SELECT 1; COPY $K $N DB 0; DEL $K; SELECT 0"]
OTHERS: list[str] = [
    "CLIENT CAPA redirect", "CLIENT GETNAME", "CLIENT HELP", "CLIENT ID", "CLIENT INFO", "CLIENT NO-EVICT on",
    "CLIENT NO-TOUCH on", "CLIENT SETINFO lib-name $N", "CLIENT SETNAME $N", "COMMAND", "COMMAND COUNT",
    "COMMAND DOCS get", "COMMAND GETKEYS SET $N $V", "COMMAND HELP", "COMMAND INFO get", "COMMAND LIST",
    "CONFIG GET *", "CONFIG HELP", "CONFIG SET save $V", "ECHO $V", "HELLO 3; HELLO 2", "INFO", "PING $V", "READONLY",
    "READWRITE", "SCRIPT EXISTS $SHA", "SCRIPT HELP", "SCRIPT KILL", "SELECT 0", "TIME",
    "CLIENT LIST", "CLIENT KILL NAME $V", "ROLE", "SLOWLOG GET", "SLOWLOG HELP", "SLOWLOG LEN", "SLOWLOG RESET",
    "SENTINEL HELP", "SENTINEL MASTERS", "SENTINEL PRIMARIES", "SUBSCRIBE +sdown; UNSUBSCRIBE",
    "PSUBSCRIBE *; PUNSUBSCRIBE",
    *(f"SENTINEL {name} strata" for name in ("GET-MASTER-ADDR-BY-NAME", "GET-PRIMARY-ADDR-BY-NAME", "MASTER", "PRIMARY",
                                             "REPLICAS", "SENTINELS", "SLAVES")),
    "SCRIPT LOAD $READ; SCRIPT FLUSH; SCRIPT FLUSH ASYNC; SCRIPT FLUSH SYNC"]
REFUSED: list[str] = [
    "$N $V", "INCR $K", "INCRBYFLOAT $K 1", "RENAME $N $K", "SETRANGE $K 999999999 $V", "SET $K $V EX 0", "SCAN 12345",
    "EXEC", "MULTI; SET $K $V; $N; EXEC", "WATCH $K; APPEND $K x; MULTI; SET $K $V; EXEC",
    "SESSION 999999999 SEQ 1 SET $K $V", "EVAL $FAIL 1 $K", "EVAL $N 0", "EVAL_RO $WRITE 1 $K $V", "EVALSHA $N 0"]
FLUSHES: list[str] = [f"{name} {way}".strip() for name in ("FLUSHALL", "FLUSHDB") for way in ("", "ASYNC", "SYNC")]


def commands(line: str, key: str) -> list[Command]:
    words = {"$K": key, "$N": f"{key}-new", "$V": VALUE, "$SHA": DIGEST, **SCRIPTS}
    return [command(*(words.get(word, word) for word in part.split())) for part in line.split(";")]


def run(client: Client, line: str) -> None:
    client.resp(*commands(line, fresh()))


def run_on_key(client: Client, line: str) -> None:
    """The value is stored first: a command in the same pipeline would not have to read it."""
    key = fresh()
    client.resp(command("SET", key, VALUE))
    client.resp(*commands(f"{line}; DEL $K $N", key))


def drop(client: Client, line: str) -> None:
    sign_in = [command("AUTH", client.caller.token)] if client.caller.token else []
    client.drop("resp", encoded(sign_in + commands(line, "dropped")))


def wrong_arguments(client: Client) -> None:
    names = sorted({line.split()[0] for line in ON_KEYS + OTHERS if ";" not in line} - {"COMMAND", "INFO"})
    client.resp(*(command(name, *words) for name in names for words in ([], [VALUE, *"abcdef"])))


def session(client: Client) -> None:
    number = client.resp(command("SESSION", "OPEN"))[0].value
    run_on_key(client, f"SESSION {number} SEQ 1 GETSET $K $V; " * 2 + f"SESSION CLOSE {number}")


def reset_and_quit(client: Client) -> None:
    with client.another() as other:
        run(other, "WATCH $N; MULTI; SET $N $V; RESET; QUIT")


CASES: list[Case] = [
    *(case(line, run_on_key, line) for line in ON_KEYS + REFUSED), *(case(line, run, line) for line in OTHERS),
    *(case(line, run, f"{line}; SET {KEY} $V") for line in FLUSHES), *named(wrong_arguments, session, reset_and_quit),
    case("dropped pipeline", drop, "; ".join(["SET $K $V", *ON_KEYS, *OTHERS])),
    case("dropped transaction", drop, "WATCH $K; MULTI; SET $K $V"),
    case("malformed", Client.drop, "resp", f"*2\r\n${len(VALUE)}\r\n{VALUE}\r\n?\r\n".encode())]
