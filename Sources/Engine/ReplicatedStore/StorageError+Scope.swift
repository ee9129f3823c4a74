// Whether a failure of a state machine's store ends the node or only takes its group out of service.
public import Cluster
import FileIO
public import Storage

extension StorageError {
    /// The extent of the failure: damage has the replica rebuilt, and a failed write stops the node. Anything else
    /// stops the group.
    public var scope: FailureScope {
        if isDamage { return .damagedLog }
        return switch self {
        case .io(let error):
            switch error.operation {
            case .read, .map, .size, .list, .exists: .group(passes: false)
            case .open where error.reason == .tooManyOpenFiles || error.reason == .notFound: .group(passes: false)
            default: .node
            }
        case .readOnly, .outOfMemory: .node
        case .corruption, .missingFile, .unsupportedVersion, .keyTooLong, .valueTooLong, .invalidBatch, .staleEntry,
            .exhausted:
            .group(passes: false)
        }
    }
}

extension HostInbox {
    /// Has a replica repaired if a read of its store has met damage. The replica goes on meanwhile.
    package func noteReadFailure(_ error: StorageError, of group: GroupID) {
        if error.isDamage { post(.run { $0.noteDamage(of: group, in: .state, "\(error)") }, lane: .control) }
    }

    /// Takes a replica out of service, or stops the node, because its store can't flush or compact.
    package func noteMaintenanceFailure(_ error: StorageError, of group: GroupID) {
        post(.run { $0.fail(group, "the store's background work failed: \(error)", error.scope) }, lane: .control)
    }
}
