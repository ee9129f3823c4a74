// Checks a running log as the device holds it. It reads without a lock, beside the writer. It must never report a file
// as damaged that a trim, a truncation or a reset has changed, and never pass over an entry that it has not read.
import FileIO
import Synchronization

extension SegmentedLog {
    /// Checks about `bytesMax` bytes from an entry on. Unlike a read, it also checks the sync markers around the
    /// entries, which a start needs. Only the newest bytes, which the device need not have yet, come from memory.
    /// - Returns: the entry to go on with, which is above `through` at the end; and the bytes of the checked entries.
    /// - Throws: `outOfRange` if the log ends before `through`, as it may after a truncation.
    package func scrub(from index: UInt64, through: UInt64, bytesMax: Int) throws(SegmentedLogError) -> (
        next: UInt64, byteCount: Int
    ) {
        var (next, byteCount) = (index, 0)
        try consistently { () throws(SegmentedLogError) in
            let (plan, synced) = try state.withLock { state throws(SegmentedLogError) in
                (try planScrub(state, from: index, through: through), state.durablePosition)
            }
            let tail = plan.file.map { DeviceFile.Tail(of: $0, synced: synced, written: $0.written(of: plan.end)) }
            let file = try openOnDevice(plan.path, tail: tail)
            // `collect` throws for any damage as long as it has taken nothing.
            var nothing: [StoredFrame] = []
            (next, byteCount) = (max(index, plan.before + 1), 0)
            _ = try collect(plan, into: &nothing, maxBytes: bytesMax, from: file) { header in
                guard header.index >= index else { return .skip }
                guard header.index <= through, byteCount < max(bytesMax, 1) else { return .stop }
                (next, byteCount) = (header.index + 1, byteCount + header.frameByteCount)
                return .skip
            }
            guard byteCount > 0 || next > through else {
                throw SegmentedLogError(.corruption, "entry \(next) is not in its segment", path: plan.path)
            }
        }
        return (next, byteCount)
    }

    private func planScrub(_ state: SegmentList, from index: UInt64, through: UInt64) throws(SegmentedLogError)
        -> ReadPlan
    {
        try state.checkHealth()
        guard through <= state.end.lastIndex else {
            throw SegmentedLogError(
                .outOfRange, "the log ends at entry \(state.end.lastIndex), before entry \(through)", path: directory)
        }
        let position = state.segmentPosition(index: index)
        let isFirst = index <= state.segments[position].head.lastIndex + 1
        return ReadPlan(state, position, isFirst ? nil : state.segments[position].index.lastEntry(upToIndex: index))
    }

    private func openOnDevice(_ path: String, tail: DeviceFile.Tail?) throws(SegmentedLogError) -> any File {
        do throws(FileIOError) {
            return try DeviceFile(path, on: fileSystem, tail: tail)
        } catch {
            guard error.reason == .notFound else { throw SegmentedLogError(.disk, "", path: path, cause: error) }
            // A reset removes the last segment before it changes the state. Wait for it, so that the change is seen.
            removal.withLock { _ in }
            try state.withLock { state throws(SegmentedLogError) in try state.checkHealth() }
            throw SegmentedLogError(.incomplete, "this segment is missing", path: path)
        }
    }

    /// Writes the first marker of an active segment without entries again if it is damaged, because no trim can remove
    /// that segment. Returns its path if it did.
    package func mendEmptySegment() throws(SegmentedLogError) -> String? {
        let emptySegment = { (state: borrowing SegmentList) -> (head: LogEnd, file: SegmentFile)? in
            state.active.end.lastIndex == state.active.head.lastIndex ? (state.active.head, state.activeFile) : nil
        }
        guard let (head, file) = state.withLock({ emptySegment($0) }) else { return nil }
        let marker = Self.marker(end: head, durableIndex: head.lastIndex, position: 0).encoded
        // The read is made without the writer's lock: it must not hold the writer up, nor poison the log if it fails.
        do throws(FileIOError) {
            if try DeviceFile(file.path, on: fileSystem).read(count: marker.count, at: 0) == marker { return nil }
        } catch {
            // The write also repairs a sector that can't be read.
            guard error.operation == .read, error.reason == .device else {
                throw SegmentedLogError(.disk, "", path: file.path, cause: error)
            }
        }
        return try mutate { _ throws(SegmentedLogError) in
            let isUnchanged = try state.withLock { state throws(SegmentedLogError) in
                try state.checkHealth()
                return emptySegment(state)?.file === file
            }
            guard isUnchanged else { return nil }
            try onDisk { () throws(FileIOError) in try file.write(bytes: marker, at: 0, durability: .power) }
            return file.path
        }
    }
}
