// The workloads of `run`, `search`, `sweep` and `compare run`, and the protocols that can carry them.
import ArgumentParser
package import LoadCore
import UserInput

/// Letters are those of YCSB's core workloads.
package enum Workload: String, ExpressibleByArgument, CaseIterable, Sendable {
    case produce, ingest, compact, transact, consume, backlog, deliver, fanout
    case keyWrite = "kv_write"
    case keyRead = "kv_read"
    case keysA = "kv-a"
    case keysB = "kv-b"
    case keysC = "kv-c"
    case keysD = "kv-d"
    case keysE = "kv-e"
    case keysF = "kv-f"
    case replay, skiplist, append, command

    /// What `suite full` runs. `suite main` has ingest and the skip list, scans need servers with history, compact
    /// waits for the cleaning, and transact needs servers with transactions.
    package static let distinct: [Workload] = allCases.filter {
        ![.keysE, .ingest, .skiplist, .compact, .transact, .replay].contains($0) && !$0.isSingleRequests
    }

    package static var allValueStrings: [String] { allCases.map(\.row) }

    /// The part of a command's help that explains the names.
    package static var help: String {
        allCases.map { "\($0.row): \($0.summary)\n" }.joined()
            + "A file such as Workloads/ycsb-a.yaml can stand for a workload and its options."
    }

    /// Nil for workloads without keys.
    package var mix: KeyValueMix? {
        switch self {
        case .produce, .ingest, .compact, .transact, .consume, .deliver, .backlog, .fanout, .skiplist: nil
        case .append, .command: nil
        // A replay's own mix is that of its trace.
        case .keysA, .replay: KeyValueMix(read: 50, update: 50)
        case .keysB: KeyValueMix(read: 95, update: 5)
        case .keysC, .keyRead: KeyValueMix(read: 100)
        case .keysD: KeyValueMix(read: 95, insert: 5)
        case .keysE: KeyValueMix(insert: 5, scan: 95)
        case .keysF: KeyValueMix(read: 50, modify: 50)
        case .keyWrite: KeyValueMix(update: 100)
        }
    }

    var distribution: KeyDistribution {
        switch self {
        case .keyWrite, .keyRead: .uniform
        case .keysD: .latest(skew: KeyDistribution.usualSkew)
        default: .zipf(skew: KeyDistribution.usualSkew)
        }
    }

    /// Whether a batch is done only when readers have it. Such a workload always runs at a given rate, because a closed
    /// loop would only measure queueing time.
    package var needsRate: Bool { self == .deliver || self == .fanout }
    /// Whether a topic is filled first and then read as fast as it comes.
    package var reads: Bool { self == .consume || self == .backlog }
    package var takesRate: Bool { !reads && ![.skiplist, .transact, .replay].contains(self) && !isSingleRequests }
    var isAboutTopics: Bool { mix == nil && self != .skiplist && !isSingleRequests }
    /// Whether its clients repeat one kind of request, whose data is not read back.
    var isSingleRequests: Bool { self == .append || self == .command }

    /// The workload's name in results.
    package var row: String { rawValue.replacing("-", with: "_") }

    /// One line for people.
    package var summary: String {
        switch self {
        case .produce: "batches of records to the partitions of a topic"
        case .ingest: "as produce, with batches of 1000 and six in flight for each partition"
        case .compact: "updates and tombstones of keys to a compacted topic; the last value of each key is read back"
        case .transact: "transactions over the partitions of a topic; only whole, committed ones may be read back"
        case .consume: "a filled topic, read record by record by one reader"
        case .deliver: "from when a batch is due until a reader that follows its partition has it"
        case .backlog: "a filled topic, read to its end in batches by a reader for each partition"
        case .fanout: "as deliver, until each of several readers has it"
        case .skiplist: "random puts and gets on the server's memtable, in this process"
        case .append: "single records to one log: a partition, a Redis stream or a NATS subject"
        case .command: "your own command of Redis's protocol, with random keys"
        case .replay: "the reads, writes and deletions of a --trace, at its own or another --speed"
        default: (mix?.text ?? "") + "; keys: " + distribution.text
        }
    }

    /// Also takes `delivery`, as a suite calls its row.
    package init?(argument: String) { self.init(typed: argument == "delivery" ? "deliver" : argument) }
}

/// The values of `--protocol`.
package enum WireProtocol: String, TypedArgument, Sendable {
    case resp, http, grpc, etcd, kafka
}

extension ProducerAcks: ExpressibleByArgument {
    /// Also takes Kafka's `all`, `1` and `0`.
    package init?(argument: String) {
        self.init(
            typed: ["all": "quorum", "-1": "quorum", "1": "leader", "0": "none"][TypedValue.word(argument)] ?? argument)
    }
}
