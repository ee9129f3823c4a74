// `LoadGen list`: lists commands, suites, scenarios, faults, options and drivers. Where possible, names come from the
// types that parse them, so that the list stays correct.
import ArgumentParser
import Base
import LabCluster
import LabComparison
import LabScenarios
import LoadCore
import StorageLab

struct ListCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Lists suites, scenarios, faults, options and drivers, one line each.",
        shouldDisplay: false)

    enum Topic: String, TypedArgument {
        case commands, suites, scenarios, faults, options, drivers
    }

    @Argument(help: "What to list (default: everything).")
    var topics: [Topic] = []

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        for topic in topics.isEmpty ? Topic.allCases : topics {
            var table = TextTable([topic.rawValue, ""])
            for row in Self.rows(topic) { table.add([row.name, row.text]) }
            StandardOutput.write(table.lines.map { $0 + "\n" }.joined() + "\n")
        }
        return .success
    }

    typealias Row = (name: String, text: String)

    static func rows(_ topic: Topic) -> [Row] {
        switch topic {
        case .commands: commands
        case .suites: SuiteCommand.Name.allCases.map { Row("suite " + $0.rawValue, $0.summary) }
        case .scenarios: scenarios
        case .faults:
            LeaderFault.allCases.map { Row("failover --fault \($0.rawValue)", "\($0.victim) is \($0.deed)") }
                + ChaosFault.allCases.map { Row("chaos --faults \($0.rawValue)", $0.summary) }
        case .options: [ComparisonKind.backends, .allocators, .engines, .transports, .security].map(optionRow)
        case .drivers:
            [
                Row("Strata, RESP", "keys: suite, run, search, sweep, failover, chaos"),
                Row(
                    "Strata, gRPC",
                    "the Swift client: records, consumer groups, and keys if a running cluster has no RESP"),
                Row("Strata, HTTP", "keys: --protocol http"),
                Row("etcd's API", "--protocol etcd, kubernetes, peers etcd: the same requests to Strata and to etcd"),
                Row("Kafka's protocol", "--protocol kafka, kafka: the same requests to Strata and to Kafka"),
            ]
                + PeerProgram.allCases.map { program in
                    let missing = "not installed (Debian: \(program.package))"
                    return Row(program.rawValue, "for peers: \(program.path ?? missing)")
                }
        }
    }

    private static var commands: [Row] {
        let all = LoadGenCommand.configuration.subcommands.filter { $0 != GroupMemberCommand.self }
        let ofReport = ReportCommands.configuration.subcommands.filter { $0 != ReportCommand.self }
        let rows =
            all.map { Row($0._commandName, $0.configuration.abstract) }
            + ofReport.map { Row("report " + $0._commandName, $0.configuration.abstract) }
        return rows.sorted { $0.name < $1.name }
    }

    /// Returns the row for the option that a comparison varies.
    private static func optionRow(_ kind: ComparisonKind) -> Row {
        let changes = kind.sides(executable: "").flatMap(\.changed)
        let (name, positions) = (changes.first?.key ?? .io, changes.map(\.value))
        return Row("--" + name.rawValue, positions.joined(separator: ", ") + "; measure with compare " + kind.rawValue)
    }

    /// The rows of the suites, named as in the result tables; then the workloads.
    private static let scenarios: [Row] =
        [
            Row("skiplist_*", "suite: one thread on the memtable's skip list, in this process"),
            Row("ingest", "suite, broker: batches of 1000 records to several partitions, acknowledged by a quorum"),
            Row("ingest_100k", "suite: records at a steady rate, each timed from its scheduled start"),
            Row(
                "consume_records, consume_batches",
                "suite, broker: reads the records of ingest, one by one or in batches"),
            Row("delivery", "suite, broker: the time from a batch's scheduled send until a consumer has it"),
            Row(
                "produce_record_*, produce_request_*",
                "suite, broker: many senders of single records, with shared batches or one request each"),
            Row("kv_write, kv_read, kv_read_follower", "suite: SET and linearizable GET, closed loop"),
            Row("failover", "suite, failover: writes at a steady rate during faults of the leader"),
            Row("chaos", "chaos: writes at a steady rate during random faults"),
            Row("group_settle, group_commit", "groups: members join and leave, offsets are committed"),
            Row("kubernetes_*", "kubernetes: updates by compare-and-set, paged lists, and events of watchers"),
            Row("storage_*", "storage: " + StorageVerb.allCases.map(\.rawValue).joined(separator: " ")),
            Row("disk", "disk randread, disk append: one pattern of I/O through a backend"),
        ]
        + Workload.allCases.map { Row("run " + $0.row, $0.summary) }
}

extension ChaosFault {
    /// The fault's description, in one line.
    var summary: String {
        switch self {
        case .kill: "SIGKILL; unsynced data is lost"
        case .graceful: "SIGTERM"
        case .pause: "SIGSTOP, and SIGCONT later"
        case .partition: "a node and its peers don't reach each other"
        case .partitionIn: "a node receives nothing from its peers"
        case .partitionOut: "a node can't send to its peers"
        case .partitionClosed: "a node's connections close, and new ones are refused"
        case .bridge: "two nodes don't reach each other, and both reach the rest"
        case .longCut: "a node is cut off for a long time; soon after its return, another node is cut off"
        case .slowLinks: "a node's traffic is delayed in both directions"
        case .lossyLinks: "all traffic between nodes has delay, jitter and packet loss"
        case .resets: "connections of a node break again and again"
        case .clockBack: "the wall clock is set back by an hour"
        case .clockForth: "the wall clock is set forward by an hour"
        case .diskStall: "writes and syncs hang"
        case .diskFull: "writes fail because the disk is full"
        case .diskLow: "the disk has no free space except the node's reserve"
        case .bitFlip: "a bit of a file flips while the node is down"
        case .replace: "a node loses its folder and comes back as a new member"
        }
    }
}
