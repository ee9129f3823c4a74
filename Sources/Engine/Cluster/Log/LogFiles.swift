// The files that all storage requests of a group use, behind one reference. Its methods block, so only a log writer
// calls them.
import FileIO
import Raft
import SegmentedLog
import Synchronization

/// A group's log, and the file with its hard state.
final class LogFiles: Sendable {
    let log: SegmentedLog
    let hardStateFile: HardStateFile
    let expectation: ReceiptExpectation

    init(_ log: SegmentedLog, _ hardStateFile: HardStateFile, _ expectation: ReceiptExpectation = .init()) {
        (self.log, self.hardStateFile, self.expectation) = (log, hardStateFile, expectation)
    }

    /// Records a new segment after an append, before its entries are acknowledged.
    @inline(never)  // the caller then retains only this object, and not each of its files
    func recordNewSegment(after durability: WriteDurability) throws(SegmentedLogError) {
        // A synced append also makes all earlier entries durable.
        if durability == .power { try hardStateFile.noteSynced() }
        if log.sealedIndex > hardStateFile.record.floor.head { try store(nil, floor: log.durableEnd) }
    }

    /// Stores the hard state and the log's durable position, if either has changed.
    func store(_ hardState: HardState?, floor: LogFloor) throws(SegmentedLogError) {
        let record = record(hardState, floor: floor)
        if record != hardStateFile.record { try hardStateFile.store(record) }
    }

    func record(_ hardState: HardState?, floor: LogFloor) -> HardStateRecord {
        var record = hardStateFile.record
        record.floor = floor
        if let hardState {
            record.term = hardState.term
            record.vote = hardState.vote?.rawValue ?? 0
            record.commit = hardState.commit
            record.isRecovering = hardState.isRecovering
        }
        return record
    }
}

/// Whether a group's receipts must wake a sleeping host. If not, the host handles them in its next turn. The host
/// writes the flag; log writers read it.
final class ReceiptExpectation: Sendable {
    let isUrgent = Atomic<Bool>(true)
}
