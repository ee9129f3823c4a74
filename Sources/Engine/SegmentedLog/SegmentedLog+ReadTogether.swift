// Reads the windows with which consumers' reads begin. Those of several logs share one I/O batch, so that a consumer of
// many partitions waits for the disk once. A large window that is not cached is read past the page cache: the device
// then fills the very buffer in which the frames are verified.
import FileIO
import Synchronization

/// The first bytes of a read by offset, which were read before it began. They are not verified yet.
package struct ReadWindow: Sendable {
    /// A rebuilt replica has the same paths, but other positions.
    let log: SegmentedLog
    let path: String
    let start: UInt64
    /// The log's count of truncations before the bytes were read. The bytes are invalid once the count has changed.
    let truncations: UInt64
    var bytes: ArraySlice<UInt8> = []

    package var byteCount: Int { bytes.count }
}

extension SegmentedLog {
    /// The arguments that a caller is about to pass to ``readOffsets(from:belowOffset:maxBytes:)``.
    package struct OffsetRead: Sendable {
        let log: SegmentedLog
        let offset: UInt64
        package let maxBytes: Int

        package init(_ log: SegmentedLog, from offset: UInt64, maxBytes: Int) {
            (self.log, self.offset, self.maxBytes) = (log, offset, maxBytes)
        }
    }

    private struct PlannedWindow {
        let place: Int
        let file: any File
        let range: Range<UInt64>
        let isDirect: Bool
    }

    /// The most reads in one batch, because each holds a descriptor and some stack until the batch ends. Further
    /// partitions are read one by one.
    private static let windowsMax: Int = 32
    /// A smaller read of uncached bytes gains more from the kernel's read-ahead than from a direct read.
    package static let directReadBytesMin: Int = 128 << 10
    /// On ext4 and XFS, a write waits for a direct read of its file. So a larger window of the active segment is read
    /// through the cache. This size holds what Kafka's consumers ask of a partition by default.
    private static let sharedDirectReadBytesMax: Int = (1 << 20) + (64 << 10)

    /// Whether the windows of several logs cost less together than one after another.
    package var gainsFromBatches: Bool { fileSystem.batchesGain }

    /// Returns a window for each of the first reads, until they have `bytesMax` together, and nil for the others.
    ///
    /// It reports no error: a read that lacks bytes asks the file again.
    package static func windows(for reads: [OffsetRead], bytesMax: Int) -> [ReadWindow?] {
        var windows = [ReadWindow?](repeating: nil, count: reads.count)
        var planned: [PlannedWindow] = []
        var bytes = 0
        for (place, read) in reads.enumerated() where bytes < bytesMax && planned.count < windowsMax {
            let (log, maxBytes) = (read.log, min(read.maxBytes, bytesMax - bytes))
            let (plan, truncations) = log.state.withLock { state in
                let plan = try? log.planOffsets(
                    state, from: read.offset, belowOffset: .max, segment: 0, maxBytes: maxBytes)
                return (plan, state.truncations)
            }
            guard let plan, let window = log.planWindow(plan, place: place) else { continue }
            planned.append(window)
            windows[place] = ReadWindow(log: log, path: plan.path, start: plan.start, truncations: truncations)
            bytes += window.range.count
        }
        var operations: [FileOperation] = []
        if let first = reads.first { fill(&windows, planned[...], &operations, first.log.fileSystem) }
        return windows
    }

    private func planWindow(_ plan: ReadPlan, place: Int) -> PlannedWindow? {
        guard let wanted = plan.windowBytes, let file = try? plan.file?.file ?? openFile(plan) else { return nil }
        let end = min(plan.file?.written(of: plan.end) ?? plan.end, plan.start + UInt64(wanted))
        guard plan.start < end else { return nil }
        let range = plan.start..<end
        let isLarge = range.count >= Self.directReadBytesMin
        let mayBypass = isLarge && (plan.file == nil || range.count <= Self.sharedDirectReadBytesMax)
        let direct = mayBypass && !file.isCached(range) ? file.bypassingCache() : nil
        return PlannedWindow(place: place, file: direct ?? file, range: range, isDirect: direct != nil)
    }

    /// Recurses, so that every array's memory is valid while the innermost call reads into them all.
    private static func fill(
        _ windows: inout [ReadWindow?], _ planned: ArraySlice<PlannedWindow>, _ operations: inout [FileOperation],
        _ fileSystem: any FileSystem
    ) {
        guard let first = planned.first else { return fileSystem.perform(&operations) }
        let range = first.isDirect ? FileCaching.blocks(of: first.range) : first.range
        let alignment = first.isDirect ? FileCaching.alignmentBytes : 1
        var found = 0..<0
        // Unsafe: the slice covers only bytes that the read has filled.
        let bytes = [UInt8](unsafeUninitializedCapacity: range.count + alignment - 1) { buffer, count in
            let lead = -Int(bitPattern: buffer.baseAddress) & (alignment - 1)
            let memory = UnsafeMutableRawBufferPointer(buffer)[lead..<lead + range.count]
            let position = operations.count
            operations.append(
                FileOperation(
                    first.file, .read(into: UnsafeMutableRawBufferPointer(rebasing: memory), at: range.lowerBound)))
            fill(&windows, planned.dropFirst(), &operations, fileSystem)
            count = lead + ((try? operations[position].get()) ?? 0)
            let start = lead + Int(first.range.lowerBound - range.lowerBound)
            found = (start..<start + first.range.count).clamped(to: 0..<count)
        }
        windows[first.place]?.bytes = bytes[found]
        if first.isDirect { DirectTransfers.read.add(UInt64(found.count), ordering: .relaxed) }
    }
}
