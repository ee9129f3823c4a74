// Whether a failure of a state machine's store ends the node or only takes its group out of service.
package import Cluster
import FileIO
package import Storage

extension StorageError {
    /// The extent of the failure: a failed read has the replica's files checked, and a failed write stops the node.
    /// Anything else stops the group.
    package var scope: FailureScope {
        if isDamage { return .damagedLog }
        return switch self {
        case .io(let error):
            switch error.operation {
            case .read, .map, .size, .list, .exists: .group(passes: true)
            case .open where error.reason == .tooManyOpenFiles || error.reason == .notFound: .group(passes: true)
            default: .node
            }
        case .readOnly, .outOfMemory: .node
        case .corruption, .missingFile, .unsupportedVersion, .keyTooLong, .valueTooLong, .invalidBatch, .staleEntry,
            .exhausted:
            .group(passes: false)
        }
    }

    /// Whether the store may be damaged, or the error may pass. Only a pass of the scrub can tell.
    package var isFailedRead: Bool { scope.isFailedRead }
}

extension HostInbox {
    /// Has a replica's files checked if a read of its store has failed. The replica goes on meanwhile.
    package func noteReadFailure(_ error: StorageError, of group: GroupID) {
        if error.isFailedRead { post(.run { $0.noteDamage(of: group, "\(error)") }, lane: .control) }
    }

    /// Handles a store that can't flush or compact. Unless a read has failed, that stops the replica or the node.
    package func noteMaintenanceFailure(_ error: StorageError, of group: GroupID) {
        let reason = "the store's background work failed: \(error)"
        post(
            .run { error.isFailedRead ? $0.noteDamage(of: group, reason) : $0.fail(group, reason, error.scope) },
            lane: .control)
    }
}
