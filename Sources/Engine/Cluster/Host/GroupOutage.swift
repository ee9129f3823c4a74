// Group outages and the scope of failures. A group's failure leaves other groups running; a disk failure stops the
// node. A failed write or sync of a running group's log counts as a disk failure.
package import FileIO
package import SegmentedLog

/// A group that this node can't serve, and why.
package struct GroupOutage: Hashable, Sendable {
    /// The group that is out of service.
    package var group: GroupID
    /// The group's display name, such as `events-3` or `keyvalue`.
    package var name: String
    /// What happened and what to do.
    package var reason: String
    /// Whether the node tries to reopen the group by itself.
    package var isRetried: Bool
}

/// The part of a node that a failure affects.
package enum FailureScope: Hashable, Sendable {
    /// The group goes out of service. `passes` means that the cause may be temporary (no free descriptor, a full disk).
    case group(passes: Bool)
    /// The group's log or store may be damaged. Its files are checked, and it is rebuilt from its peers if they are.
    case damagedLog
    /// The disk may have lost written data, so the node must stop.
    case node

    /// Whether the files may be damaged, or the error may pass.
    package var isFailedRead: Bool { self == .damagedLog || self == .group(passes: true) }

    /// Classifies an error from the files of a running group.
    package init(running error: any Error) {
        guard let error = error as? SegmentedLogError else {
            self = .node
            return
        }
        switch error.code {
        case .corruption, .incomplete:
            self = .damagedLog
        case .invalidFrames, .notContiguous, .tooLarge, .outOfRange, .unsupported:
            self = .group(passes: false)
        case .poisoned: self = .node
        case .disk:
            // A file that could not be opened was not written to: nothing is lost with it.
            guard let cause = error.cause else {
                self = .node
                return
            }
            self = cause.reason == .tooManyOpenFiles ? .group(passes: true) : .node
        }
    }

    /// Classifies an error from reading a log. Such an error never stops the node.
    package init(reading error: SegmentedLogError) {
        self = error.isDamage ? .damagedLog : .group(passes: error.code == .disk)
    }

    /// Classifies an error from opening a group's files, before anything was acknowledged from them.
    package init(opening error: SegmentedLogError) {
        guard error.code == .disk else {
            self = .group(passes: false)
            return
        }
        self = error.cause.map { FailureScope(opening: $0) } ?? .group(passes: true)
    }

    /// Classifies a file system error from opening a group's files.
    package init(opening error: FileIOError) {
        let isRead: Bool =
            switch error.operation {
            case .open, .read, .map, .size, .list, .exists: true
            default: false
            }
        self = error.reason == .device && !isRead ? .node : .group(passes: true)
    }
}
