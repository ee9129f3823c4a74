// Why a replica is rebuilt, and where its log ended. A replica that knows this end can still vote. If the end were too
// low, its vote could cost acknowledged entries.
import SegmentedLog

struct ReplicaDamage: Sendable {
    enum LogEnd: Sendable {
        /// The files show the end. That is true only right after they were opened: the newest entries of a running log
        /// may be in the journal alone, and the durable end in its state file is seconds old.
        case inFiles
        /// The running replica knew the end.
        case known(LogFloor)
        /// Files of the log were deleted, cut or replaced.
        case unknown
    }

    let reason: String
    let logEnd: LogEnd

    init(_ reason: String, logEnd: LogEnd = .inFiles) { (self.reason, self.logEnd) = (reason, logEnd) }

    /// Damage that kept a log from opening.
    init(opening error: SegmentedLogError) {
        self.init("\(error)", logEnd: error.code == .incomplete ? .unknown : .inFiles)
    }
}
