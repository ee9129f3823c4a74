// Decides which slow syncs disturbed a measured window. A disk that is busy with the run's own writes is part of the
// result. A disk that stalls, or that works for another program, is a disturbance.

/// The probes of one window.
struct DiskWindow: Sendable {
    /// For each slow write: its time, and the bytes that the device moved meanwhile.
    private var stalls: [(seconds: Double, bytes: Double)] = []
    private var writtenBytes: Double = 0

    /// The most stalls that are kept. Further ones are added to the last entry.
    private static let stallsMax: Int = 4096
    /// The file system's journal makes a device write more than programs do, but not by this factor.
    private static let amplificationMax: Double = 1.5

    mutating func add(_ point: DiskPoint) {
        writtenBytes += Double(point.writtenBytes ?? 0)
        guard point.slowestSeconds > DiskWatch.slowSeconds else { return }
        let before = stalls.count < Self.stallsMax ? (seconds: 0, bytes: 0) : stalls.removeLast()
        let bytes = Double(point.writtenBytes ?? 0) + Double(point.discardedBytes ?? 0)
        stalls.append((before.seconds + point.slowestSeconds, before.bytes + bytes))
    }

    func stalledShare(seconds: Double, ownBytes: Double) -> Double {
        guard seconds > 0 else { return 0 }
        let isShared = writtenBytes > Self.amplificationMax * ownBytes + DiskWatch.busyBytesPerSecond * seconds
        // A device that moves much less than in the rest of the window is stalled, not busy.
        let busy = max(DiskWatch.busyBytesPerSecond, writtenBytes / seconds / 2)
        let counted = stalls.filter { isShared || $0.bytes < busy * ($0.seconds + DiskWatch.pauseSeconds) }
        return min(1, counted.reduce(0) { $0 + $1.seconds } / seconds)
    }
}
