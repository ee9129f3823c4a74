// One step of the scrub of a replica: its state's files, then the committed entries of its log, and last its metadata.
import Base
import FileIO
import Raft
import SegmentedLog

struct ScrubStep: Sendable {
    /// The most bytes of one step. A snapshot's chunks may wait behind it.
    static let bytesMax: Int = 1 << 20

    /// The place in the state's files; nil once they were read.
    private var state: ScrubPosition? = ScrubPosition()
    private var nextIndex: LogIndex = 1
    private let lastIndex: LogIndex
    /// The bytes that the last step has read.
    private(set) var byteCount: Int = 0
    private(set) var finding: (part: ReplicaPart, reason: String)?
    /// The files of metadata that the last step has repaired.
    private(set) var mended: Result<[String], any Error> = .success([])

    /// - Parameter lastIndex: an entry that is committed and written, so that it can't be replaced.
    init(through lastIndex: LogIndex) { self.lastIndex = lastIndex }

    var isLast: Bool { finding != nil || state == nil && nextIndex > lastIndex }

    /// Performs the next step of the scrub. Blocks.
    func next(_ log: SegmentedLog, _ store: any SnapshotStore, _ metadata: ReplicaMetadata?) -> ScrubStep {
        // A trim or a snapshot may replace a file in the middle of a read. Damage is still there the second time.
        var step = attempt(log, store)
        if step.finding != nil { step = attempt(log, store) }
        if step.isLast, let metadata { step.mended = Result(catching: metadata.mend) }
        return step
    }

    private func attempt(_ log: SegmentedLog, _ store: any SnapshotStore) -> ScrubStep {
        var step = self
        step.byteCount = 0
        if var position = state {
            do throws(SnapshotFailure) {
                let count = try (store as? any ScrubbedSnapshotStore)?.scrub(&position, bytesMax: Self.bytesMax)
                (step.state, step.byteCount) = (count == nil ? nil : position, count ?? 0)
            } catch {
                step.finding = (.state, error.description)
            }
            if step.state != nil { return step }
        }
        step.nextIndex = max(nextIndex, log.firstIndex)
        do throws(SegmentedLogError) {
            (step.nextIndex, step.byteCount) = try log.scrub(
                from: step.nextIndex, through: lastIndex, bytesMax: Self.bytesMax)
        } catch {
            guard step.nextIndex >= log.firstIndex else { return step }
            // Any other failure, such as a lack of descriptors, leaves the rest to the next pass.
            if error.isDamage || error.cause?.reason == .device { step.finding = (.log, "\(error)") }
            step.nextIndex = lastIndex + 1
        }
        return step
    }
}
