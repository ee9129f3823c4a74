// Measures how long the disk takes to make a 4 KiB append durable. A run whose median durable write is faster than
// the disk's fastest sync fails the check `above_disk_floor`.
import Base
internal import Foundation
internal import Glibc

/// Times of `write 4 KiB + fdatasync`, appended to one file, one after the other.
public struct DiskFloor: Codable, Hashable, Sendable {
    /// The number of writes that were timed.
    public var writes: Int
    /// The fastest write. It shows the disk alone; on a busy machine the percentiles include waits for a CPU.
    public var minimumSeconds: Double
    /// The median write time.
    public var p50Seconds: Double
    /// The 99th percentile of the write times.
    public var p99Seconds: Double
    /// The rate of large durable writes; nil if there was no space for them, and in runs of older versions.
    package var bytesPerSecond: Double?

    /// The size of each write.
    public static let writeBytes = 4096

    /// Times `writes` writes to a temporary file in `folder`. On a fast disk, 200 take about 30 ms.
    public static func probe(folder: String, writes: Int = 200) throws(LabError) -> DiskFloor {
        precondition(writes > 0, "a probe needs at least one write")
        let path = folder + "/fdatasync-probe.tmp"
        let file = try create(path)
        defer { remove(file, at: path) }
        let sample = Sample(try times(of: file, at: path, count: writes, appends: true))
        var floor = DiskFloor(
            writes: writes, minimumSeconds: sample.minimum ?? 0, p50Seconds: sample.quantile(0.5) ?? 0,
            p99Seconds: sample.quantile(0.99) ?? 0)
        // These writes go to one place, so that no fresh pages of the cache are timed.
        let large = try? times(of: file, at: path, bytes: largeBytes, count: 9, seconds: 0.5)
        floor.bytesPerSecond = Sample((large ?? []).map { Double(largeBytes) / $0 }).median
        return floor
    }

    /// The fastest of some durable writes to one block. They change no size, so they can be faster than any append.
    /// The probe ends after a second on a slow disk.
    package static func fastestOverwrite(folder: String) throws(LabError) -> Double {
        let path = folder + "/overwrite-probe.tmp"
        let file = try create(path)
        defer { remove(file, at: path) }
        return try times(of: file, at: path, count: 50, seconds: 1).reduce(.infinity, min)
    }

    /// Times `count` durable writes, or as many as begin within `seconds`.
    private static func times(
        of file: Int32, at path: String, bytes: Int = writeBytes, count: Int, seconds: Double = .infinity,
        appends: Bool = false
    ) throws(LabError) -> [Double] {
        let (block, began) = ([UInt8](repeating: 0x5A, count: bytes), MonotonicClock.now())
        var times: [Double] = []
        repeat {
            let (start, offset) = (MonotonicClock.now(), appends ? times.count * bytes : 0)
            guard pwrite(file, block, bytes, offset) == bytes else { throw LabError("write", path, errno: errno) }
            guard fdatasync(file) == 0 else { throw LabError("fdatasync", path, errno: errno) }
            times.append(MonotonicClock.seconds(from: start, to: MonotonicClock.now()))
        } while times.count < count && MonotonicClock.seconds(from: began, to: MonotonicClock.now()) < seconds
        return times
    }

    private static let largeBytes: Int = 4 << 20

    /// Creates the empty file of a probe.
    private static func create(_ path: String) throws(LabError) -> Int32 {
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw LabError("open", path, errno: errno) }
        return file
    }

    private static func remove(_ file: Int32, at path: String) {
        close(file)
        unlink(path)
    }
}
