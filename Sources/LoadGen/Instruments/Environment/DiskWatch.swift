// Times small durable writes during a run. If such a probe is slow, the servers' syncs on that disk were slow too. The
// device's byte counters tell a slow disk from one that the run has saturated.
import Base
internal import Foundation
internal import Glibc
internal import Synchronization

/// The disk during one interval of a run.
package struct DiskPoint: Codable, Hashable, Sendable {
    /// The end of the slowest write, since the watch began.
    package var atSeconds: Double
    /// The slowest durable write of 4 KiB.
    package var slowestSeconds: Double
    /// The bytes that the device wrote and discarded for all programs, during and just before that write; nil if
    /// unknown.
    package var writtenBytes: UInt64?
    package var discardedBytes: UInt64?
}

/// Probes the disk of a folder on a thread of its own, until it is stopped.
package final class DiskWatch: Sendable {
    private struct State {
        var times: LatencyHistogram = LatencyHistogram()
        var points: [DiskPoint] = []
        var stepSeconds: Double = 1
        var isStopped: Bool = false
        var window: DiskWindow = DiskWindow()
        var windowBegan: UInt64 = MonotonicClock.now()
        /// Set while a write is under way.
        var writeBegan: UInt64?
    }

    /// A slower write is a stall.
    static let slowSeconds: Double = 0.05
    /// A device that writes and discards less than this in a second is not busy.
    static let busyBytesPerSecond: Double = 20e6
    /// The most points that are kept. The series of a run have the same limit.
    package static let pointsMax: Int = 600
    static let pauseSeconds: Double = 0.05

    private let state: Mutex<State> = Mutex(State())
    /// False on file systems such as overlayfs and btrfs, whose files name no device with counters.
    package let knowsDevice: Bool

    /// Nil if no file can be made in the folder.
    package init?(folder: String) {
        let path = folder + "/disk-probe.tmp"
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard file >= 0 else { return nil }
        unlink(path)
        knowsDevice = Self.deviceBytes(at: Self.counterPath(of: file)) != nil
        WorkerThread(name: "disk-probe") { [self] in
            probe(file)
            close(file)
        }
    }

    /// Leaves earlier stalls out of the next window.
    package func beginWindow() {
        state.withLock { ($0.window, $0.windowBegan) = (DiskWindow(), MonotonicClock.now()) }
    }

    /// The share of the time since ``beginWindow()`` in which the disk stalled, unless the run's writes caused it.
    /// - Parameter ownBytes: the bytes that the run has written in that time.
    package func stalledShare(ownBytes: Double) -> Double {
        state.withLock { state in
            let now = MonotonicClock.now()
            var window = state.window
            if let began = state.writeBegan {
                let seconds = MonotonicClock.seconds(from: max(began, state.windowBegan), to: now)
                window.add(DiskPoint(atSeconds: 0, slowestSeconds: seconds))
            }
            let seconds = MonotonicClock.seconds(from: state.windowBegan, to: now)
            return window.stalledShare(seconds: seconds, ownBytes: ownBytes)
        }
    }

    /// Ends the probing.
    /// - Returns: the slowest write of each interval, and a summary of all writes; nil if there was no write yet.
    package func stop() -> (points: [DiskPoint], text: String)? {
        state.withLock { state in
            state.isStopped = true
            guard let slowest = state.points.max(by: { $0.slowestSeconds < $1.slowestSeconds }) else { return nil }
            return (state.points, Self.text(p99Seconds: Double(state.times.value(at: 0.99)) / 1e9, slowest))
        }
    }

    static func text(p99Seconds: Double, _ slowest: DiskPoint) -> String {
        var detail =
            "LoadGen's test syncs took p99 \(NumberText.milliseconds(p99Seconds)) ms and at most "
            + "\(NumberText.milliseconds(slowest.slowestSeconds)) ms"
        let isSteady = slowest.slowestSeconds <= slowSeconds
        if !isSteady, let written = slowest.writtenBytes, let discarded = slowest.discardedBytes {
            let isBusy =
                Double(written) + Double(discarded) >= busyBytesPerSecond * (slowest.slowestSeconds + pauseSeconds)
            detail +=
                ", while the device wrote \(NumberText.fixed(Double(written) / 1e6, 1)) MB and discarded "
                + "\(NumberText.fixed(Double(discarded) / 1e6, 1)) MB: "
                + (isBusy ? "the disk was busy" : "the disk was slow, not busy")
        }
        return detail
    }

    private func probe(_ file: Int32) {
        let block = [UInt8](repeating: 0x5A, count: DiskFloor.writeBytes)
        let (device, began) = (Self.counterPath(of: file), MonotonicClock.now())
        var before = Self.deviceBytes(at: device)
        while !state.withLock({ $0.isStopped }) {
            let start = MonotonicClock.now()
            state.withLock { $0.writeBegan = start }
            let isWritten = pwrite(file, block, block.count, 0) == block.count && fdatasync(file) == 0
            guard isWritten else { return state.withLock { $0.writeBegan = nil } }
            let (end, after) = (MonotonicClock.now(), Self.deviceBytes(at: device))
            var point = DiskPoint(
                atSeconds: MonotonicClock.seconds(from: began, to: end),
                slowestSeconds: MonotonicClock.seconds(from: start, to: end))
            if let before, let after {
                (point.writtenBytes, point.discardedBytes) = (
                    after.written &- before.written, after.discarded &- before.discarded
                )
            }
            before = after
            state.withLock { [point] in Self.add(point, nanoseconds: end - start, to: &$0) }
            MonotonicClock.sleep(seconds: Self.pauseSeconds)
        }
    }

    private static func add(_ point: DiskPoint, nanoseconds: UInt64, to state: inout State) {
        state.times.record(nanoseconds)
        var inWindow = point
        let sinceBeginning = MonotonicClock.seconds(from: state.windowBegan, to: MonotonicClock.now())
        inWindow.slowestSeconds = min(point.slowestSeconds, sinceBeginning)
        state.window.add(inWindow)
        state.writeBegan = nil
        keep(point, in: &state.points, step: state.stepSeconds)
        guard state.points.count > pointsMax else { return }
        state.stepSeconds *= 2
        for point in exchange(&state.points, with: []) { keep(point, in: &state.points, step: state.stepSeconds) }
    }

    /// Keeps the slowest point of each step.
    private static func keep(_ point: DiskPoint, in points: inout [DiskPoint], step: Double) {
        guard let last = points.last, Int(last.atSeconds / step) == Int(point.atSeconds / step) else {
            return points.append(point)
        }
        if point.slowestSeconds > last.slowestSeconds { points[points.count - 1] = point }
    }

    /// Where Linux counts the I/O of the file's device. The numbers are split as in sys/sysmacros.h.
    private static func counterPath(of file: Int32) -> String {
        var status = stat()
        fstat(file, &status)
        let device = UInt64(status.st_dev)
        return "/sys/dev/block/\(device >> 8 & 0xfff):\(device & 0xff | device >> 12 & 0xffff_ff00)/stat"
    }

    /// The seventh and the fourteenth field count sectors of 512 bytes.
    private static func deviceBytes(at path: String) -> (written: UInt64, discarded: UInt64)? {
        let fields = SystemFiles.text(path).split(separator: " ").map { UInt64($0) }
        guard fields.count > 14, let written = fields[6], let discarded = fields[13] else { return nil }
        return (written &* 512, discarded &* 512)
    }
}
