// The workloads `append` and `command`, whose clients repeat one kind of request. Any error fails their check of
// outcomes, but their data is not read back.
import ArgumentParser
import LabKit
import LoadCore
import UserInput

enum RequestPlan: Hashable, Sendable {
    /// - Parameter stream: another system's stream or subject; nil for a new topic of Strata.
    case append(recordBytes: Int, stream: String?)
    /// - Parameter keys: the number of values that the placeholder takes.
    case command(words: [String], keys: Int)

    static let placeholder: String = RequestTemplate.placeholder

    /// Commands that change a key. Scripts and others may do so too.
    private static let writingCommands: Set<String> = [
        "SET", "SETEX", "PSETEX", "MSET", "GETSET", "APPEND", "SETRANGE", "INCR", "INCRBY", "INCRBYFLOAT", "DECR",
        "DECRBY", "DEL", "UNLINK", "HSET", "HMSET", "HINCRBY", "HINCRBYFLOAT", "LPUSH", "RPUSH", "SADD", "ZADD",
        "ZINCRBY", "XADD",
    ]

    /// Commands that need no space, so that even a full server may get them.
    private static let readingCommands: Set<String> = [
        "GET", "MGET", "GETRANGE", "STRLEN", "EXISTS", "TTL", "PTTL", "TYPE", "SCAN", "HGET", "HMGET", "HGETALL",
        "LRANGE", "SISMEMBER", "SMEMBERS", "ZRANGE", "ZSCORE", "XRANGE", "PING", "ECHO",
    ]

    /// Whether each request is known to store nothing.
    var isRead: Bool {
        guard case .command(let words, _) = self else { return false }
        return words.first.map { Self.readingCommands.contains($0.uppercased()) } ?? false
    }

    /// Whether each request is known to write.
    var isWrite: Bool {
        guard case .command(let words, _) = self else { return true }
        return words.first.map { Self.writingCommands.contains($0.uppercased()) } ?? false
    }

    /// The options that `--dry-run` prints.
    var values: [(String, String?)] {
        switch self {
        case .append(let bytes, let stream): [("record-size", "\(bytes)"), ("stream", stream)]
        case .command(let words, let keys): [("command", words.joined(separator: " ")), ("keys", "\(keys)")]
        }
    }

    /// Refuses servers that can't take these requests.
    /// - Parameter system: nil for Strata.
    func check(on system: ForeignSystem?) throws(LoadGenError) {
        switch (self, system) {
        case (.command, nil), (.command, .redis), (.append(_, nil), nil): return
        case (.append(_, .some), .redis), (.append(_, .some), .nats): return
        case (.command, _): throw .usage("command needs Strata or redis://")
        case (.append, nil): throw .usage("on Strata, append makes a topic of its own: leave --stream out")
        case (.append, .redis), (.append, .nats):
            throw .usage("append needs --stream: the Redis stream, or the subject of a NATS stream, that gets records")
        case (.append, _): throw .usage("append needs Strata, redis:// or nats://")
        }
    }
}

struct RequestOptions: ParsableArguments {
    @Option(help: "For command: its words, in quotes. Each \(RequestPlan.placeholder) is a random number below --keys.")
    var command: String?

    @Option(
        help: """
            With --endpoints, where the records go and stay: for produce an existing topic, for append a Redis stream \
            or a NATS subject.
            """)
    var stream: String?

    /// Lets `produce` write to a topic that exists.
    func describeTopic(_ plan: inout WorkloadPlan, _ options: LabOptions) throws(LoadGenError) {
        guard let stream else { return }
        guard plan.readers == 0 else { throw .usage("--readers need a new topic: leave them or --stream out") }
        guard options.endpoints != nil else { throw .usage("--stream names a topic of the cluster behind --endpoints") }
        guard plan.topics == 1, plan.replicas == nil, plan.settings.isEmpty, plan.generators == 1 else {
            throw .usage(
                "--stream is one topic that exists: leave --topics, --replicas, --topic-setting, --workers out")
        }
        plan.existingTopic = stream
    }

    func describe(
        _ plan: inout WorkloadPlan, _ suite: SuitePlan, _ options: LabOptions, keys: UInt32?,
        recordSize: ClosedRange<Int>?, connections: Int?
    ) throws(LoadGenError) {
        try OptionValue.check("connections", connections, 1...suite.clients)
        plan.connections = connections
        if plan.workload == .command {
            let words = try ShellWords.split(command ?? "", of: "--command")
            guard !words.isEmpty else {
                throw .usage("command needs --command, such as 'INCR counter:\(RequestPlan.placeholder)'")
            }
            try OptionValue.check("keys", Int(keys ?? plan.keys), 1...Int(WorkloadPlan.keysMax))
            plan.requests = .command(words: words, keys: Int(keys ?? plan.keys))
            return
        }
        let sizes = recordSize ?? plan.shape.recordBytes
        guard sizes.count == 1 else { throw .usage("append takes one --record-size, not a range") }
        try OptionValue.check("record-size", sizes.lowerBound, 1...WorkloadPlan.recordBytesMax)
        if let stream, stream.wholeMatch(of: /[!-~]{1,255}/) == nil {
            throw .usage("--stream \(TypedValue.quoted(stream)) is not a name of at most 255 characters without spaces")
        }
        plan.requests = .append(recordBytes: sizes.lowerBound, stream: stream)
        if options.endpoints == nil { try plan.requests?.check(on: nil) }
    }
}
