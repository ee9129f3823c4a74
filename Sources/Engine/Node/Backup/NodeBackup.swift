// Backs up a running node's groups one at a time, without blocking writers. On any replica, a backup covers all writes
// that were acknowledged before it was requested.
import Broker
package import Cluster
import FileIO
import Raft
import SegmentedLog

/// Copies the groups of a running node.
package final class NodeBackup: Sendable {
    private let inbox: HostInbox
    private let blocking: any BlockingExecutor

    /// Creates the service. Checkpoints are written on `blocking`.
    package init(inbox: HostInbox, blocking: any BlockingExecutor) {
        self.inbox = inbox
        self.blocking = blocking
    }

    /// Waits until this replica has applied all acknowledged writes, then starts a backup of it.
    /// - Parameters:
    ///   - id: a group that has a replica on this node.
    ///   - cut: a partition's copy ends before the first commit that follows this cut; 0 for none.
    ///   - completion: must not block.
    package func backup(
        _ id: GroupID, before cut: UInt64, completion: @escaping @Sendable (Result<GroupBackup, RequestError>) -> Void
    ) {
        let read = ReadRequest { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            inbox.post(
                .ask(orFail: completion) { [self] host in
                    guard let log = host.log(of: id), let store = host.snapshotStore(of: id) else {
                        return completion(.failure(.unavailable("\(id) is not on this node")))
                    }
                    blocking.run { [self] in begin(id, store, log, before: cut, completion) }
                })
        }
        inbox.post(.read(id, read))
    }

    private func begin(
        _ id: GroupID, _ store: any SnapshotStore, _ log: SegmentedLog, before cut: UInt64,
        _ completion: @escaping @Sendable (Result<GroupBackup, RequestError>) -> Void
    ) {
        let partition = store as? PartitionSnapshots
        let hold = partition.map { GroupBackup.LogHold(release: $0.holdLog()) }
        let checkpoint: SnapshotCheckpoint?
        do throws(SnapshotFailure) {
            // A partition with a complete log needs no checkpoint.
            checkpoint = partition?.isLogWhole == true ? nil : try store.checkpoint(.random(in: 1 ... .max))
        } catch {
            return completion(.failure(.unavailable("\(id) can't be copied: \(error)")))
        }
        let finish: @Sendable (Result<LogIndex, RequestError>) -> Void = { applied in
            let result = applied.flatMap { applied in
                Result { () throws(SnapshotFailure) in
                    let last = cut == 0 ? nil : try partition?.lastIndex(before: cut)
                    return GroupBackup(
                        of: store, checkpoint, log: log, hold: hold, applied: min(applied, last ?? .max),
                        fileSystem: store.fileSystem)
                }.mapError { RequestError.unavailable("\(id) can't be copied: \($0)") }
            }
            if case .failure = result, let folder = checkpoint?.folder {
                // If this fails, the node's next start removes the folder.
                try? store.fileSystem.removeTree(folder)
            }
            completion(result)
        }
        // If the host is closed, the node's next start removes the checkpoint.
        inbox.post(
            .ask(orFail: completion) { [blocking] host in
                host.atApplied(nil, of: id) { applied in blocking.run { finish(applied) } }
            })
    }
}
