// `Server storage`: inspects the files of stores that are not running. Verification and dumps change nothing; salvage
// writes into a new folder only. The other repairs change the data folder in place.
package import ArgumentParser
import Base
import Cluster
import CommandOptions
import FileIO
import PosixIO
import SegmentedLog
import ServerConfig
import Storage
import StrataNode
import UserInput

/// Verifies, dumps and repairs storage files.
package struct StorageCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "storage", abstract: "Checks, shows and repairs the files of a store that is not running.",
        subcommands: [StorageVerifyCommand.self, StorageDumpCommand.self, StorageRepairCommand.self])

    /// Runs an engine call and converts its error to a `CommandError`.
    static func attempt<Result>(_ call: () throws(StorageError) -> Result) throws(CommandError) -> Result {
        do throws(StorageError) {
            return try call()
        } catch {
            throw .failed(error.description)
        }
    }

    package init() {}
}

/// Shows what one file holds.
struct StorageDumpCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dump", abstract: "Prints what a storage file holds, as a table.",
        discussion: "A damaged file is shown up to the damage, and the exit status is then 1.")

    enum FileKind: String, ExpressibleByArgument, CaseIterable {
        case sst, manifest, log, wal

        init?(argument: String) { self.init(typed: argument) }
    }

    @Argument(
        help: """
            sst, manifest, log (a segment NNNN.log, or a NNNNNN.data of the hash log engine), or wal (a wal-NNNNNN.log \
            of a stand-alone store that has not been migrated).
            """)
    var kind: FileKind

    @Argument(help: "The file.")
    var path: String

    @Option(help: "Rows to print.", typed: TypedOption.count)
    var limit: Int = 1000

    func validate() throws {
        guard limit >= 0 else { throw ValidationError("--limit is 0 or more.") }
    }

    func run() throws {
        if kind == .log, path.hasSuffix(".log") { return try showSegment() }
        let dump = try StorageCommand.attempt { () throws(StorageError) in
            let disk = PosixFileSystem()
            return switch kind {
            case .sst: try StorageInspection.dumpTable(path, fileSystem: disk, limit: limit)
            case .manifest: try StorageInspection.dumpManifest(path, fileSystem: disk, limit: limit)
            case .wal: try StorageInspection.dumpWAL(path, fileSystem: disk, limit: limit)
            case .log: try StorageInspection.dumpDataFile(path, fileSystem: disk, limit: limit)
            }
        }
        var table = TextTable(dump.columns)
        for row in dump.rows { table.add(row) }
        try show(dump.header, table, omitted: dump.omitted, fault: dump.fault)
    }

    private func showSegment() throws {
        let dump: SegmentedLog.SegmentDump
        do throws(SegmentedLogError) {
            dump = try SegmentedLog.dump(segment: path, fileSystem: PosixFileSystem(), limit: limit)
        } catch {
            throw CommandError.failed(error.description)
        }
        var table = TextTable(
            ["byte", "frame", "index", "term", "offset", "records", "payload bytes"], rightAligned: [0, 2, 3, 4, 5, 6])
        for frame in dump.frames {
            let header = frame.header
            // A sync marker stores its own position in the count field.
            let records = header.kind == .syncMarker ? "-" : String(header.recordCount)
            table.add([
                String(frame.position), "\(header.kind)", String(header.index), String(header.term),
                String(header.baseOffset), records, String(header.payloadCount),
            ])
        }
        let header = [
            ("frames end at byte", String(dump.end)), ("file size in bytes", String(dump.fileBytes)),
            ("frames", String(dump.frames.count + dump.omitted)),
        ]
        try show(header, table, omitted: dump.omitted, fault: dump.fault)
    }

    private func show(
        _ header: [(name: String, value: String)], _ table: TextTable, omitted: Int, fault: String?
    ) throws {
        let width = header.map(\.name.count).max() ?? 0
        for (name, value) in header { StandardOutput.write(TextTable.pad(name, width) + "  " + value) }
        StandardOutput.write("")
        StandardOutput.write(table)
        if omitted > 0 { StandardOutput.write("… and \(omitted) more; --limit shows them") }
        if let fault { throw CommandError.failed(fault) }
    }
}

/// Salvages a store into a new folder, accepts a replica's loss in place, or rebuilds the registry.
struct StorageRepairCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair", abstract: "Repairs the files of a stopped node, or salvages a damaged store.",
        discussion: """
            --accept-loss puts a replica back into service when no other node can rebuild it. A group's only replica \
            keeps all that is readable in its store and its log, and the command lists the rest. The damaged files \
            are kept next to the replica. A replica that is being rebuilt from peers gets its vote back. If the files \
            that it has set aside have more than its new ones, they are put back, as far as they are whole.

            --rebuild sets a replica's files aside, also if they can't be opened. At its next start, the node fetches \
            the replica from its peers.

            --salvage copies the readable data of a damaged store to a new store, and leaves the damaged one \
            unchanged. It is for a store that no node runs with. For a node's keys, use --accept-loss keyvalue.

            --registry writes the list of the node's groups again.
            """)

    @Option(help: "The damaged store's folder.", transform: TypedOption.path)
    var salvage: String?

    @Option(help: "The new store's folder; it must be empty or missing.", transform: TypedOption.path)
    var to: String?

    @Option(
        name: .customLong("accept-loss"),
        help: "The replica whose data loss you accept, as the node's log names it, such as events-0 or controller.")
    var acceptLoss: String?

    @Option(help: "The replica to rebuild from its peers, as the node's log names it, such as events-0 or keyvalue.")
    var rebuild: String?

    @Option(
        help: "The engine that the node runs with, lsm or hashlog; for --accept-loss keyvalue when its store is gone.",
        transform: TypedValue.word)
    var engine: String?

    @Flag(help: "Rebuild node/raft/registry from the existing state files.")
    var registry = false

    @Flag(help: "Replay the journal of a crashed node into its logs, as its next start would.")
    var journal: Bool = false

    @Option(
        help: "The node's data folder, for all repairs but --salvage; the node must not be running.",
        transform: TypedOption.path)
    var data: String?

    func validate() throws {
        let orders = [salvage != nil, acceptLoss != nil, rebuild != nil, registry, journal].count { $0 }
        guard orders == 1 else {
            throw ValidationError("give one of --salvage, --accept-loss, --rebuild, --registry and --journal.")
        }
        guard (salvage == nil) == (to == nil) else { throw ValidationError("give --salvage and --to together.") }
        guard (salvage == nil) == (data != nil) else {
            throw ValidationError(
                "--accept-loss, --rebuild, --registry and --journal need --data; --salvage takes none.")
        }
        guard engine == nil || acceptLoss == "keyvalue" else {
            throw ValidationError("--engine is only for --accept-loss keyvalue.")
        }
        guard engine == nil || engine.flatMap(StorageEngineKind.init(rawValue:)) != nil else {
            throw ValidationError("--engine is lsm or hashlog.")
        }
    }

    func run() throws {
        if let salvage, let to { return try save(salvage, to) }
        guard let data else { return }
        let disk = PosixFileSystem()
        do {
            let lock = try disk.lock(data + "/node")
            defer { lock.release() }
            if !registry, acceptLoss != JournalRepair.name {
                try JournalRepair.settle(data, fileSystem: disk) { StandardOutput.write($0) }
            }
            if journal {
                StandardOutput.write("the logs now hold all writes of the journal")
            } else if acceptLoss == JournalRepair.name {
                let damage = try JournalRepair.acceptLoss(in: data, fileSystem: disk) { StandardOutput.write($0) }
                StandardOutput.write(
                    damage.map { "LOST: the entries that only the journal's lost part held (\($0)); start the node" }
                        ?? "the journal was intact, and nothing is lost")
            } else if let acceptLoss {
                try accept(acceptLoss, data, disk)
            } else if let rebuild {
                try giveUp(rebuild, data, disk)
            } else {
                let names = try GroupRegistry.rebuild(directory: data, fileSystem: disk)
                StandardOutput.write("the registry names \(names.count) groups: " + names.joined(separator: ", "))
            }
        } catch let error as NodeError {
            throw CommandError.failed(error.description)
        } catch let error as FileIOError {
            throw CommandError.failed(error.description)
        } catch let error as ServerError {
            throw CommandError.failed(error.description)
        }
    }

    private func giveUp(_ name: String, _ data: String, _ disk: PosixFileSystem) throws {
        guard let (member, cluster) = try DataFolder.storedMember(in: data, fileSystem: disk) else {
            throw CommandError.failed("\(data) belongs to no cluster; give the data folder of a member")
        }
        for kept in try GroupRepair.giveUp(name, of: cluster, on: member.id, in: data, fileSystem: disk) {
            StandardOutput.write("the old files are now \(kept); the node deletes them if it needs the space")
        }
        StandardOutput.write("start this node, and \(name) is rebuilt from its peers")
    }

    private func accept(_ name: String, _ data: String, _ disk: PosixFileSystem) throws {
        let stored = try DataFolder.storedMember(in: data, fileSystem: disk)
        guard try stored != nil || DataFolder.storedVoters(in: data, fileSystem: disk) <= 1 else {
            throw CommandError.failed("this node was removed from its cluster, so its replicas are not used again")
        }
        let report = try GroupRepair.acceptLoss(
            of: name, on: stored, in: data, engine: engine.flatMap(StorageEngineKind.init(rawValue:)), fileSystem: disk)
        for line in report.lines(about: name, in: data) { StandardOutput.write(line) }
    }

    private func save(_ salvage: String, _ to: String) throws {
        let report = try StorageCommand.attempt { () throws(StorageError) in
            try StorageSalvage.salvage(salvage, to: to, fileSystem: PosixFileSystem())
        }
        for loss in report.losses { StandardOutput.write("lost: \(loss)") }
        if !report.losses.isEmpty {
            StandardOutput.write(
                "if the damaged store holds a node's keys, leave it in place and run \(ProgramName.server) storage "
                    + "repair --accept-loss keyvalue instead, so that no revision is given out twice")
        }
        let losses = report.losses.isEmpty ? "nothing was unreadable" : "\(report.losses.count) places were unreadable"
        StandardOutput.write(
            "saved \(report.keys) keys (\(report.entries) versions read, engine \(report.engine)) to \(to); \(losses)")
    }
}
