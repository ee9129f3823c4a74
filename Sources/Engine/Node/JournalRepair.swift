// Brings a data folder's logs up to its journal before anything opens them, and decides what follows if the journal
// is lost: any log may then lack acknowledged entries. Blocks; no node may run in the folder.
import Base
import Cluster
package import FileIO
import SegmentedLog

package enum JournalRepair {
    /// The name that `storage repair --accept-loss` knows the journal by. No replica has it.
    package static let name: String = "journal"

    /// Replays and removes the journal, if there is one. A tool must call this before it changes a log.
    /// - Throws: ``NodeError/refused(replica:why:)`` if the journal is missing or damaged.
    package static func settle(_ directory: String, fileSystem: any FileSystem) throws(NodeError) {
        guard let damage = try damage(settling: directory, fileSystem) else { return }
        throw .refused(
            replica: "this node",
            why:
                "\(damage); any log may lack acknowledged entries: restore the node from a backup, or accept the loss "
                + "with: Server storage repair --accept-loss \(name) --data \(directory.shellWord)")
    }

    /// Replays the journal, or gives it up if it is missing or damaged. Each replica that has peers then has no vote
    /// until it has caught up, and the others continue with what they have.
    /// - Returns: the damage, if there was any.
    package static func acceptLoss(in directory: String, fileSystem: any FileSystem) throws(NodeError) -> String? {
        guard let damage = try damage(settling: directory, fileSystem) else { return nil }
        let raft = directory + "/node/raft"
        let names = try onDisk { () throws(FileIOError) in try fileSystem.list(raft) }
        do throws(SegmentedLogError) {
            for name in names where name.hasSuffix(".state") { try noteLostWrites("\(raft)/\(name)", fileSystem) }
            try LogJournal.discard(directory: directory, fileSystem: fileSystem)
        } catch {
            throw .log(error)
        }
        return damage
    }

    private static func damage(settling directory: String, _ fileSystem: any FileSystem) throws(NodeError) -> String? {
        do throws(SegmentedLogError) {
            try LogJournal.settle(directory: directory, fileSystem: fileSystem)
            return nil
        } catch {
            guard error.isDamage else { throw .log(error) }
            return "\(error)"
        }
    }

    private static func noteLostWrites(_ path: String, _ fileSystem: any FileSystem) throws(SegmentedLogError) {
        do throws(SegmentedLogError) {
            try HardStateFile.open(path: path, fileSystem: fileSystem).noteLostWrites()
        } catch {
            // The replica is refused when it is opened.
            guard error.isDamage else { throw error }
        }
    }
}

extension Node {
    /// Settles the journal of the last run, and returns this run's. A lost journal stops only a node without peers.
    static func openJournal(
        _ options: Options, hasPeers: Bool, _ fileSystem: any FileSystem, _ inbox: HostInbox,
        on threads: any BlockingExecutor
    ) throws(NodeError) -> LogJournal? {
        if !hasPeers {
            try JournalRepair.settle(options.directory, fileSystem: fileSystem)
        } else if let damage = try JournalRepair.acceptLoss(in: options.directory, fileSystem: fileSystem) {
            inbox.diagnostics.report(.damagedReplica, "\(damage); any log of this node may lack its newest entries")
        }
        return options.journal.map { journal in
            LogJournal(
                directory: options.directory, id: SeededRandom.mix(options.seed), fileSystem: fileSystem,
                options: journal, isAllowed: { inbox.allows(FeatureLevel.journal) }, background: { threads.run($0) })
        }
    }
}
