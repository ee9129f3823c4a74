// Brings a data folder's logs up to its journal before anything opens them, and decides what follows if the journal
// is lost: any log may then lack acknowledged entries. Blocks; no node may run in the folder.
import Base
import Cluster
package import FileIO
package import SegmentedLog

package enum JournalRepair {
    /// The name that `storage repair --accept-loss` knows the journal by. No replica has it.
    package static let name: String = "journal"

    /// Replays and removes the journal, if there is one. A tool must call this before it changes a log.
    /// - Parameter reportTorn: gets a message if the last batch is dropped as a torn write.
    /// - Throws: ``NodeError/refused(replica:why:)`` if the journal is missing or damaged.
    package static func settle(
        _ directory: String, fileSystem: any FileSystem, ends: ReplayedEnds? = nil,
        reportTorn: (String) -> Void = { _ in }
    ) throws(NodeError) {
        guard let damage = try damage(settling: directory, fileSystem, ends, reportTorn) else { return }
        throw .refused(
            replica: "this node",
            why:
                "\(damage); any log may lack acknowledged entries: restore the node from a backup, or accept the loss "
                + "with: Server storage repair --accept-loss \(name) --data \(directory.shellWord)")
    }

    /// Replays the journal, or what is left of it if it is damaged. Each replica that has peers then has no vote until
    /// it has caught up, and the others continue with what they have.
    /// - Returns: the damage, if there was any.
    package static func acceptLoss(
        in directory: String, fileSystem: any FileSystem, ends: ReplayedEnds? = nil,
        reportTorn: (String) -> Void = { _ in }
    ) throws(NodeError) -> String? {
        guard let damage = try damage(settling: directory, fileSystem, ends, reportTorn) else { return nil }
        let raft = directory + "/node/raft"
        let names = try onDisk { () throws(FileIOError) in try fileSystem.list(raft) }
        do throws(SegmentedLogError) {
            for name in names where name.hasSuffix(".state") { try noteLostWrites("\(raft)/\(name)", fileSystem) }
            try LogJournal.salvage(directory: directory, fileSystem: fileSystem, reportTorn: reportTorn)
        } catch {
            throw .log(error)
        }
        return damage
    }

    private static func damage(
        settling directory: String, _ fileSystem: any FileSystem, _ ends: ReplayedEnds?, _ reportTorn: (String) -> Void
    ) throws(NodeError) -> String? {
        do throws(SegmentedLogError) {
            try LogJournal.settle(directory: directory, fileSystem: fileSystem, ends: ends, reportTorn: reportTorn)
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
        ends: ReplayedEnds, on threads: any BlockingExecutor
    ) throws(NodeError) -> LogJournal? {
        let directory = options.directory
        func report(torn: String) { inbox.diagnostics.report(.tornTail, torn) }
        if !hasPeers {
            do throws(NodeError) {
                try JournalRepair.settle(directory, fileSystem: fileSystem, ends: ends, reportTorn: report)
            } catch {
                let advice = Advice(replica: JournalRepair.name, remedy: .acceptLoss)
                if case .refused = error { inbox.diagnostics.note(advice) }
                throw error
            }
        } else if let damage = try JournalRepair.acceptLoss(
            in: directory, fileSystem: fileSystem, ends: ends, reportTorn: report)
        {
            inbox.diagnostics.report(
                .damagedReplica,
                "\(damage); any log of this node may lack its newest entries, so it has no vote until it has caught "
                    + "up; if most nodes report this, none becomes the leader: then restore a backup, or stop all "
                    + "nodes and make one of them a new cluster with: Server recover --data \(directory.shellWord)")
        }
        guard var journal = options.journal else { return nil }
        journal.schedule = { delay, body in inbox.post(.run { $0.after(delay, body) }, lane: .control) }
        return LogJournal(
            directory: directory, id: SeededRandom.mix(options.seed), fileSystem: fileSystem, options: journal,
            isAllowed: { inbox.allows(FeatureLevel.oldest) }, background: { threads.run($0) })
    }
}
