// The noise during one measured window, and the limits by which it is judged.

/// Each value is a share: of the processors, of the window, or of a speed.
package struct WindowNoise: Codable, Hashable, Sendable {
    /// Nil if the servers' processes are unknown, and so would look like other programs.
    package var otherLoad: Double?
    package var steal: Double?
    package var memoryStall: Double?
    /// How much slower the processor was than at its best in the run.
    package var slowdown: Double?
    /// The time in which a control group's quota stopped the run's threads; nil if none did.
    package var throttled: Double?
    /// Nil if the load does not wait for the disk, or if LoadGen does not probe it.
    package var diskStall: Double?
    /// True if Linux has no counters for the disk, so that `diskStall` includes stalls from the run's own writes.
    package var isDeviceUnknown: Bool?
    /// A message for each earlier window of this figure that was disturbed and measured again.
    package var discarded: [String]?

    /// The worst of each kind, for a figure that rests on several windows; nil without any.
    package static func worst(of all: [WindowNoise]) -> WindowNoise? {
        guard !all.isEmpty else { return nil }
        var worst = WindowNoise(
            otherLoad: all.compactMap(\.otherLoad).max(), steal: all.compactMap(\.steal).max(),
            memoryStall: all.compactMap(\.memoryStall).max(), slowdown: all.compactMap(\.slowdown).max(),
            throttled: all.compactMap(\.throttled).max(), diskStall: all.compactMap(\.diskStall).max())
        worst.isDeviceUnknown = all.max { $0.diskStall ?? 0 < $1.diskStall ?? 0 }?.isDeviceUnknown
        worst.discarded = all.lazy.compactMap(\.discarded).first
        return worst
    }
}

/// One kind of noise. Above `flagged` it makes a figure less certain, and above `voiding` it disturbs the figure.
package struct NoiseLimit: Hashable, Sendable {
    package let check: String
    package let flagged: Double
    package let voiding: Double
    private let what: String

    package static let otherLoad = NoiseLimit(
        check: "no_other_load", flagged: 0.03, voiding: 0.1, what: "of the processor time went to other programs")
    package static let steal = NoiseLimit(
        check: "no_steal", flagged: 0.02, voiding: 0.1, what: "of the processor time went to other virtual machines")
    package static let memory = NoiseLimit(
        check: "no_memory_pressure", flagged: 0.01, voiding: 0.1, what: "of the time a process waited for memory")
    package static let processor = NoiseLimit(
        check: "steady_processor", flagged: 0.05, voiding: 0.25, what: "slowdown of the processor was measured")
    /// It never disturbs a figure, because a second try would meet the same quota.
    package static let quota = NoiseLimit(
        check: "no_throttling", flagged: 0.02, voiding: 1, what: "of the time a processor quota stopped the run")
    package static let disk = NoiseLimit(
        check: "steady_disk", flagged: 0.02, voiding: 0.05, what: "of the time the disk stalled")

    /// `12.0 % of the processor time went to other programs`.
    package func text(_ share: Double) -> String { "\(NumberText.fixed(share * 100, 1)) % \(what)" }
}
