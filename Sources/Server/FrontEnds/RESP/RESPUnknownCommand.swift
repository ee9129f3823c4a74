// The answer to a name that is not in the table of commands. For a command of Redis it says what Strata lacks. It
// begins with `unknown command` then too, because client libraries fall back to other commands on those words.

/// Refuses commands by name.
enum RESPUnknownCommand {
    /// Each family has the reason why it is missing, and its commands' names, separated by white space.
    private static let families: [(reason: String, names: String)] = [
        (
            "Strata has no hashes; it stores strings only",
            """
            hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget
            hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals
            """
        ),
        (
            "Strata has no lists; it stores strings only",
            """
            blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset
            ltrim rpop rpoplpush rpush rpushx sort sort_ro
            """
        ),
        (
            "Strata has no sets; it stores strings only",
            """
            sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop
            srandmember srem sscan sunion sunionstore
            """
        ),
        (
            "Strata has no sorted sets; it stores strings only",
            """
            bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount
            zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem
            zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan
            zscore zunion zunionstore geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
            georadiusbymember_ro geosearch geosearchstore
            """
        ),
        (
            "Strata has no Redis streams; use a topic, through Kafka's protocol or gRPC",
            """
            xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim
            """
        ),
        (
            "Strata has no bitmaps and no HyperLogLog",
            "bitcount bitfield bitfield_ro bitop bitpos getbit setbit pfadd pfcount pfdebug pfmerge pfselftest"
        ),
        ("Strata has no functions; use EVAL", "fcall fcall_ro function"),
        (
            "Strata has no pub/sub; use a topic, or watch keys over HTTP",
            "psubscribe publish pubsub spublish ssubscribe subscribe sunsubscribe"
        ),
        ("Strata can't swap databases; MOVE their keys", "swapdb"),
        (
            "Strata replicates every write to a majority before it answers; see `Server cluster`",
            "failover psync replconf replicaof slaveof sync wait waitaof"
        ),
        (
            "Strata saves its data by itself, in its own format; see `Server backup`",
            "bgrewriteaof bgsave dump lastsave migrate restore restore-asking save"
        ),
        (
            "Strata lacks this command of Redis",
            "acl commandlog debug latency lcs lolwut memory module monitor msetex object shutdown"
        ),
    ]

    private static let reasons: [String: String] = families.reduce(into: [:]) { reasons, family in
        for name in family.names.split(whereSeparator: \.isWhitespace) { reasons[String(name)] = family.reason }
    }

    /// Why a command of Redis is missing; nil for any other name.
    static func reason(for name: String) -> String? { reasons[name.lowercased()] }

    static func reply(_ parser: RESPParser) -> RESPReply {
        let name = parser.text(0)
        // Clients that detect cluster mode match this text.
        if ["cluster", "clusterscan", "asking"].contains(name.lowercased()) {
            return .error("ERR This instance has cluster support disabled")
        }
        if let reason = reason(for: name) { return .error("ERR unknown command '\(name)': \(reason)") }
        let bytesMax = 128
        var arguments = ""
        for index in 1..<parser.argumentCount {
            guard arguments.utf8.count < bytesMax else { break }
            arguments += "'\(parser.text(index, bytesMax: bytesMax - arguments.utf8.count))' "
        }
        return .error("ERR unknown command '\(name)', with args beginning with: \(arguments)")
    }
}
