// Begins reads of several logs with one I/O batch, so that a consumer of many partitions waits for the disk once.
import FileIO
import Synchronization

/// The first bytes of a read by offset, which were read before it began.
package struct ReadWindow: Sendable {
    let path: String
    let start: UInt64
    /// The log's count of truncations before the bytes were read. The bytes are invalid once the count has changed.
    let truncations: UInt64
    var bytes: [UInt8] = []
}

extension SegmentedLog {
    /// The arguments that a caller is about to pass to ``readOffsets(from:belowOffset:maxBytes:)``.
    package struct OffsetRead {
        let log: SegmentedLog
        let offset: UInt64
        let maxBytes: Int

        package init(_ log: SegmentedLog, from offset: UInt64, maxBytes: Int) {
            (self.log, self.offset, self.maxBytes) = (log, offset, maxBytes)
        }
    }

    private struct PlannedWindow {
        let place: Int
        let file: any File
        let count: Int
    }

    /// The most reads in one batch, because each holds a descriptor and some stack until the batch ends. Further
    /// partitions are read one by one.
    private static let windowsMax: Int = 32

    /// Returns a window for each of the first reads, until they have `bytesMax` together, and nil for the others.
    ///
    /// All are nil if the backend gains nothing from batches. It reports no error: the read itself does.
    package static func windows(for reads: [OffsetRead], bytesMax: Int) -> [ReadWindow?] {
        var windows = [ReadWindow?](repeating: nil, count: reads.count)
        guard reads.count > 1, let fileSystem = reads.first?.log.fileSystem, fileSystem.batchesGain else {
            return windows
        }
        var planned: [PlannedWindow] = []
        var bytes = 0
        for (place, read) in reads.enumerated() where bytes < bytesMax && planned.count < windowsMax {
            let (log, maxBytes) = (read.log, min(read.maxBytes, bytesMax - bytes))
            let (plan, truncations) = log.state.withLock { state in
                let plan = try? log.planOffsets(
                    state, from: read.offset, belowOffset: .max, segment: 0, maxBytes: maxBytes)
                return (plan, state.truncations)
            }
            guard let plan, let wanted = plan.windowBytes, let file = try? plan.file?.flushed() ?? log.openFile(plan)
            else { continue }
            let count = Int(min(plan.end - plan.start, UInt64(wanted)))
            planned.append(PlannedWindow(place: place, file: file, count: count))
            windows[place] = ReadWindow(path: plan.path, start: plan.start, truncations: truncations)
            bytes += count
        }
        var operations: [FileOperation] = []
        fill(&windows, planned[...], &operations, fileSystem)
        return windows
    }

    /// Recurses, so that every array's memory is valid while the innermost call reads into them all.
    private static func fill(
        _ windows: inout [ReadWindow?], _ planned: ArraySlice<PlannedWindow>, _ operations: inout [FileOperation],
        _ fileSystem: any FileSystem
    ) {
        guard let first = planned.first else { return fileSystem.perform(&operations) }
        let start = windows[first.place]?.start ?? 0
        let bytes = [UInt8](unsafeUninitializedCapacity: first.count) { buffer, count in
            let position = operations.count
            let memory = UnsafeMutableRawBufferPointer(rebasing: UnsafeMutableRawBufferPointer(buffer)[..<first.count])
            operations.append(FileOperation(first.file, .read(into: memory, at: start)))
            fill(&windows, planned.dropFirst(), &operations, fileSystem)
            count = (try? operations[position].get()) ?? 0
        }
        windows[first.place]?.bytes = bytes
    }
}
