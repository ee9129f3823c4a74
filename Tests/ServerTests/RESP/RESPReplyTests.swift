// The replies to Redis's commands, from a real store. The expected texts are those of Valkey 9.1.
import SuiteTraits
import Testing

@Suite(.shared) struct RESPReplyTests {
    @Test(arguments: strings + deadlines + keys + transactions)
    func aPipelineIsAnsweredAsValkeyDoes(_ sent: String, _ expected: String) throws {
        #expect(try SteppedRedis().ask(sent) == expected)
    }

    /// Each command is answered inside MULTI as it is alone.
    @Test(arguments: strings + deadlines + keys)
    func aTransactionIsAnsweredAsItsCommandsAre(_ sent: String, _ expected: String) throws {
        let count = sent.split(separator: "; ").count
        let queued = String(repeating: "+QUEUED ", count: count)
        #expect(try SteppedRedis().ask("MULTI; \(sent); EXEC") == "+OK \(queued)*\(count) \(expected)")
    }

    private static let strings: [(String, String)] = [
        ("SET k 1 NX; SET k 2 NX; SET k 3 XX; SET l 3 XX; GET k", "+OK nil +OK nil 3"),
        ("SET k 1 GET; SET k 2 NX GET; SET k 3 XX GET; GET k", "nil 1 1 3"),
        ("SET k 1 IFEQ 0; SET k 1; SET k 2 IFEQ 0; SET k 2 IFEQ 1; GET k", "nil +OK nil +OK 2"),
        ("SET k a; DELIFEQ k b; DELIFEQ k a; DELIFEQ k a", "+OK :0 :1 :0"),
        ("SET k v NX XX; SET k v IFEQ a IFEQ a; SET k v EX", "-ERR syntax error -ERR syntax error -ERR syntax error"),
        (
            "SET k v EX 1 PX 1; SET k v KEEPTTL EX 1; SET k v PERSIST",
            "-ERR syntax error -ERR syntax error -ERR syntax error"
        ),
        ("SET k v EX x NX XX; SET k v EX x EX 200 NX NX; TTL k", "-ERR syntax error +OK :200"),
        ("SETNX k 1; SETNX k 2; GETSET k 3; GETDEL k; GETDEL k", ":1 :0 1 3 nil"),
        ("MSET a 1 b 2 a 3; MGET a c b; MSETNX c 1 b 1; MSETNX c 1 d 1", "+OK *3 3 nil 2 :0 :1"),
        ("MSET a 1 b", "-ERR wrong number of arguments for 'mset' command"),
        ("APPEND k ab; APPEND k cd; STRLEN k; STRLEN l", ":2 :4 :4 :0"),
        (
            "SET k hello; GETRANGE k 1 -2; SUBSTR k 0 -100; GETRANGE k -1 -5; GETRANGE k 5 9; GETRANGE l 0 -1",
            "+OK ell h '' '' ''"
        ),
        ("SET k hello; GETRANGE k -9223372036854775808 9223372036854775807", "+OK hello"),
        ("SET k hello; SETRANGE k 4 !!; GET k; SETRANGE l 9 \"\"; EXISTS l", "+OK :6 hell!! :0 :0"),
        ("SETRANGE k -1 a", "-ERR offset is out of range"),
        ("SETRANGE k 9223372036854775807 a", "-ERR string exceeds maximum allowed size (proto-max-bulk-len)"),
        ("INCRBYFLOAT k 10.5; INCRBYFLOAT k 0.1; INCRBYFLOAT k x", "10.5 10.6 -ERR value is not a valid float"),
        ("INCRBYFLOAT k inf", "-ERR increment would produce NaN or Infinity"),
    ]

    private static let deadlines: [(String, String)] = [
        ("SET k v EX 100; TTL k; SET k w KEEPTTL; TTL k; SET k x; TTL k; TTL l", "+OK :100 +OK :100 +OK :-1 :-2"),
        ("SETEX k 100 1; INCR k; APPEND k 0; TTL k; PSETEX k 200000 v; TTL k", "+OK :2 :2 :100 +OK :200"),
        ("SET k v PXAT 9999999999500; EXPIRETIME k; PEXPIRETIME k", "+OK :10000000000 :9999999999500"),
        ("SET k v PXAT 9223372036854775807; EXPIRETIME k", "+OK :9223372036854776"),
        ("SET k v; SET k w PXAT 1 GET; EXISTS k", "+OK v :0"),
        ("SET k v EX 0", "-ERR invalid expire time in 'set' command"),
        ("PSETEX k 9223372036854775807 v", "-ERR invalid expire time in 'psetex' command"),
        ("GETEX missing EX 9223372036854776", "-ERR invalid expire time in 'getex' command"),
        (
            "SET k v; GETEX k EX 100; TTL k; GETEX k; GETEX k PERSIST; TTL k; GETEX k EXAT 1; GET k",
            "+OK v :100 v v :-1 v nil"
        ),
        (
            "SET k v; EXPIRE k 100 XX; EXPIRE k 100 GT; EXPIRE k 100 LT; EXPIRE k 50 NX; EXPIRE k 200 GT; TTL k",
            "+OK :0 :0 :1 :0 :1 :200"
        ),
        (
            "SET k v; PERSIST k; EXPIREAT k 9999999999; PERSIST k; EXPIRE k 0; EXISTS k; EXPIRE k 1",
            "+OK :0 :1 :1 :1 :0 :0"
        ),
        ("EXPIRE k x FOO", "-ERR Unsupported option FOO"),
        ("EXPIRE k 1 NX GT", "-ERR NX and XX, GT or LT options at the same time are not compatible"),
        ("EXPIRE k 1 GT LT", "-ERR GT and LT options at the same time are not compatible"),
    ]

    private static let keys: [(String, String)] = [
        ("MSET a 1 b 2; EXISTS a a c; TOUCH a c; TYPE a; TYPE c; UNLINK a c; DBSIZE", "+OK :2 :1 +string +none :1 :1"),
        (
            "SET a 1 EX 100; RENAME a b; TTL b; RENAME a b; RENAME b b; RENAMENX b b",
            "+OK +OK :100 -ERR no such key +OK :0"
        ),
        ("MSET a 1 b 2; RENAMENX a b; RENAMENX a c; MGET a b c", "+OK :0 :1 *3 nil 2 1"),
        ("MSET a 1 b 2; COPY a b; COPY a b REPLACE DB 0; COPY c d; GET b", "+OK :0 :1 :0 1"),
        ("COPY a a", "-ERR source and destination objects are the same"),
        ("COPY a b DB 16", "-ERR DB index is out of range"),
        ("RANDOMKEY; SET a 1; RANDOMKEY; FLUSHDB ASYNC; DBSIZE; FLUSHALL NOW", "nil +OK a +OK :0 -ERR syntax error"),
        ("MSET ab 1 Ab 2 a* 3; KEYS A*; KEYS a\\*; KEYS ?c; KEYS \"\"", "+OK *1 Ab *1 a* *0 *0"),
        (
            "SET a 1; SCAN 0 TYPE string; SCAN 0 TYPE hash; SCAN 0 TYPE x",
            "+OK *2 0 *1 a *2 0 *0 -ERR unknown type name 'x'"
        ),
        ("SCAN -1; SCAN 0 COUNT 0; SCAN 0 MATCH", "-ERR invalid cursor -ERR syntax error -ERR syntax error"),
    ]

    private static let transactions: [(String, String)] = [
        ("MULTI; SET k 1; INCR k; GET k; DEL k l; EXEC", "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK :2 2 :1"),
        ("MULTI; PING; ECHO a; SELECT 0; UNWATCH; EXEC", "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +PONG a +OK +OK"),
        (
            "MULTI; SET k a EX 100; INCR k; SET l 1 X; EXEC; TTL k",
            "+OK +QUEUED +QUEUED +QUEUED *3 +OK -ERR value is not an integer or out of range -ERR syntax "
                + "error :100"
        ),
        ("MULTI; SET a 1; MSETNX a 2 b 2; MGET a b; EXEC", "+OK +QUEUED +QUEUED +QUEUED *3 +OK :0 *2 1 nil"),
        ("MULTI; SET k 1; FLUSHDB; SET l 1; KEYS *; EXEC", "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK +OK +OK *1 l"),
        ("MULTI; EXEC; EXEC; DISCARD", "+OK *0 -ERR EXEC without MULTI -ERR DISCARD without MULTI"),
        ("MULTI; SET k 1; CLIENT SETNAME a; DISCARD; GET k; CLIENT GETNAME", "+OK +QUEUED +QUEUED +OK nil nil"),
        ("MULTI; SET k 1; CLIENT SETNAME a; EXEC; CLIENT GETNAME", "+OK +QUEUED +QUEUED *2 +OK +OK a"),
        (
            "MULTI; GET; SET k 1; EXEC; GET k",
            "+OK -ERR wrong number of arguments for 'get' command +QUEUED -EXECABORT Transaction discarded "
                + "because of previous errors. nil"
        ),
        (
            "MULTI; WATCH k; EXEC",
            "+OK -ERR Command 'watch' not allowed inside a transaction -EXECABORT Transaction discarded "
                + "because of previous errors."
        ),
        (
            "MULTI; SET k 1; EXEC now; GET k",
            "+OK +QUEUED -EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "
                + "command nil"
        ),
        ("WATCH k; SET k 1; MULTI; SET k 2; EXEC; MULTI; SET k 3; EXEC", "+OK +OK +OK +QUEUED *-1 +OK +QUEUED *1 +OK"),
        ("WATCH k; SET k 1; WATCH k; MULTI; EXEC", "+OK +OK +OK +OK *-1"),
        ("WATCH k; SET k 1; UNWATCH; MULTI; GET k; EXEC", "+OK +OK +OK +OK +QUEUED *1 1"),
        ("CLIENT SETNAME a; MULTI; SET k 1; RESET; GET k; CLIENT GETNAME", "+OK +OK +QUEUED +RESET nil nil"),
    ]
}
