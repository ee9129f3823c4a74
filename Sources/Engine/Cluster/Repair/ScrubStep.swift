// One step of the scrub of a replica: its state's files, then the durable entries of its log, and last its metadata.
// A pass that could not read a file must never call the replica whole.
import Base
import FileIO
import Raft
import SegmentedLog

/// The result of a pass over a replica's files.
enum ScrubVerdict: Equatable, Sendable {
    case whole
    case damagedState(String)
    /// The state's files are whole.
    case damagedLog(String)
    /// The pass has failed for a reason that says nothing about the files, such as a lack of descriptors.
    case unknown(String)
}

struct ScrubStep: Sendable {
    /// The most bytes of one step. A snapshot's chunks may wait behind it.
    static let bytesMax: Int = 1 << 20

    /// The place in the state's files; nil once they were read.
    private var state: ScrubPosition? = ScrubPosition()
    private var nextIndex: LogIndex = 1
    private let lastIndex: LogIndex
    /// The bytes that the last step has read.
    private(set) var byteCount: Int = 0
    /// Nil while the pass goes on.
    private(set) var verdict: ScrubVerdict?
    /// Whether the verdict rests on a read that has failed, and not on wrong bytes.
    private(set) var mayPass: Bool = false
    /// The files of metadata that the last step has repaired.
    private(set) var mended: Result<[String], any Error> = .success([])

    /// - Parameter lastIndex: the last entry that is written.
    init(through lastIndex: LogIndex) { self.lastIndex = lastIndex }

    /// Performs the next step of the scrub. Blocks.
    func next(_ log: SegmentedLog, _ store: any SnapshotStore, _ metadata: ReplicaMetadata?) -> ScrubStep {
        var step = self
        step.byteCount = 0
        step.readState(store)
        if step.state == nil { step.readLog(log) }
        if step.verdict != nil, let metadata { step.mended = Result(catching: metadata.mend) }
        return step
    }

    private mutating func readState(_ store: any SnapshotStore) {
        guard var position = state else { return }
        do throws(SnapshotFailure) {
            let count = try store.scrub(&position, bytesMax: Self.bytesMax)
            (state, byteCount) = (count == nil ? nil : position, count ?? 0)
        } catch {
            verdict = error.isDamage ? .damagedState(error.description) : .unknown(error.description)
            mayPass = error.mayPass || !error.isDamage
        }
    }

    private mutating func readLog(_ log: SegmentedLog) {
        nextIndex = max(nextIndex, log.firstIndex)
        do throws(SegmentedLogError) {
            (nextIndex, byteCount) = try log.scrub(from: nextIndex, through: lastIndex, bytesMax: Self.bytesMax)
            if nextIndex > lastIndex { verdict = .whole }
        } catch {
            // A trim has removed these entries, and the next step goes on behind them.
            guard nextIndex >= log.firstIndex else { return }
            verdict = error.isUnreadable ? .damagedLog("\(error)") : .unknown("\(error)")
            mayPass = !error.isDamage
        }
    }
}
