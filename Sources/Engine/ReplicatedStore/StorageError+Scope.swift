// Whether a failure of a state machine's store ends the node or only takes its group out of service.
public import Cluster
import FileIO
public import Storage

extension StorageError {
    /// The extent of the failure: a damaged or missing file or a failed read stops the group; a failed write, the node.
    public var scope: FailureScope {
        switch self {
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
