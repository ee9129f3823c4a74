// The result of a chaos run: the injected faults, their times, the unavailability they caused, and the final state. A
// bound that was exceeded, or could not be measured, is never a pass.

/// A run of many faults under load, and the state in which it ended.
public struct ChaosResult: Codable, Hashable, Sendable {
    /// One fault, in seconds since the first load.
    public struct Event: Codable, Hashable, Sendable {
        /// The kind of fault.
        public var fault: String
        /// The kind of target that the fault was aimed at.
        public var target: String
        /// The names of the affected nodes.
        public var nodes: [String]
        /// When the fault began.
        public var fromSeconds: Double
        /// When the fault ended.
        public var untilSeconds: Double
        /// When every node had caught up, or when the run stopped waiting for that.
        public var recoveredSeconds: Double
        /// Further details of the fault, if any.
        public var note: String?
        /// The longest time without an acknowledged write until the next fault; nil when it was not measured.
        public var unavailable: Unavailable?
        /// The bytes sent to a returning node; nil when they were not counted.
        public var catchUp: CatchUp?

        /// The seconds from the end of the fault until every node had caught up.
        public var recovery: Double { recoveredSeconds - untilSeconds }

        /// Creates an event whose unavailability and catch-up are not yet measured.
        public init(
            fault: String, target: String, nodes: [String], fromSeconds: Double, untilSeconds: Double,
            recoveredSeconds: Double, note: String?
        ) {
            self.fault = fault
            self.target = target
            self.nodes = nodes
            self.fromSeconds = fromSeconds
            self.untilSeconds = untilSeconds
            self.recoveredSeconds = recoveredSeconds
            self.note = note
        }
    }

    /// The unavailability that one fault caused, and its bound.
    public struct Unavailable: Codable, Hashable, Sendable {
        /// The longest time without an acknowledged write.
        public var seconds: Double
        /// The longest time allowed.
        public var boundSeconds: Double
        /// Whether `seconds` counts from the fault's end instead of its start, because the fault allowed no writes.
        public var afterFault: Bool
        /// The unavailability counted from the start of the fault; nil in results of older versions.
        public var withFaultSeconds: Double?

        /// Pairs a measured unavailability with its bound.
        public init(seconds: Double, boundSeconds: Double, afterFault: Bool, withFaultSeconds: Double? = nil) {
            self.seconds = seconds
            self.boundSeconds = boundSeconds
            self.afterFault = afterFault
            self.withFaultSeconds = withFaultSeconds
        }

        /// Whether the time exceeds the bound or is NaN.
        public var isExceeded: Bool { !(seconds <= boundSeconds) }
    }

    /// Bytes to a node that was away, from the beginning of its fault until it had caught up.
    public struct CatchUp: Codable, Hashable, Sendable {
        /// The bytes sent to the returning node.
        public var sentBytes: UInt64
        /// An estimate of the bytes that a node without the fault was sent for the same data.
        public var lackedBytes: UInt64
        /// The upper bound for `sentBytes`.
        public var boundBytes: UInt64

        /// Pairs the measured byte counts with their bound.
        public init(sentBytes: UInt64, lackedBytes: UInt64, boundBytes: UInt64) {
            self.sentBytes = sentBytes
            self.lackedBytes = lackedBytes
            self.boundBytes = boundBytes
        }

        /// Whether the node was sent more than the bound allows.
        public var isExceeded: Bool { sentBytes > boundBytes }
        /// Share of the bound that was used.
        fileprivate var excess: Double { Double(sentBytes) / Double(max(1, boundBytes)) }
    }

    /// The unavailability over all faults of one kind and target.
    public struct Unavailability: Codable, Hashable, Sendable {
        /// The kind of fault.
        public var fault: String
        /// The kind of target that the faults were aimed at.
        public var target: String
        /// The number of measured faults.
        public var times: Int
        /// The median unavailability.
        public var p50Seconds: Double
        /// The longest unavailability.
        public var maxSeconds: Double
        /// The tightest bound among the faults.
        public var boundSeconds: Double
        /// Whether times count from the end of a fault instead of its start.
        public var afterFault: Bool
        /// The longest unavailability counted from the start of a fault; nil in results of older versions.
        public var maxWithFaultSeconds: Double?
        /// How often the bound was exceeded.
        public var exceeded: Int

        /// The text for a check's detail.
        fileprivate var message: String {
            "\(fault) of \(target) stopped writes for \(NumberText.fixed(maxSeconds, 2)) s, with a bound of "
                + "\(NumberText.fixed(boundSeconds, 2)) s (exceeded \(exceeded) of \(times) times)"
        }
    }

    /// The seed of the fault schedule.
    public var seed: UInt64
    /// The injected faults. Changing them updates `unavailability`.
    public var events: [Event] = [] {
        didSet { unavailability = ChaosResult.summary(events) }
    }
    /// A summary for each kind of fault and target, derived from `events`.
    public private(set) var unavailability: [Unavailability]?
    /// The last reported state, by node and then by group: `<applied index>:<hash>`.
    public var hashes: [String: [String: String]] = [:]

    /// Creates a result without events.
    public init(seed: UInt64) {
        self.seed = seed
    }

    /// How often each kind of fault came, by name.
    public var counts: [(fault: String, count: Int)] {
        Dictionary(grouping: events, by: \.fault).map { ($0.key, $0.value.count) }.sorted { $0.0 < $1.0 }
    }

    private static func summary(_ events: [Event]) -> [Unavailability] {
        struct Kind: Hashable {
            var fault: String
            var target: String
        }
        let kinds = Dictionary(grouping: events) { Kind(fault: $0.fault, target: $0.target) }
        return kinds.compactMap { kind, events in
            let measured = events.compactMap(\.unavailable)
            guard let first = measured.first else { return nil }
            let seconds = Sample(measured.map(\.seconds).filter(\.isFinite))
            return Unavailability(
                fault: kind.fault, target: kind.target, times: measured.count, p50Seconds: seconds.median ?? 0,
                maxSeconds: seconds.maximum ?? 0, boundSeconds: measured.map(\.boundSeconds).min() ?? 0,
                afterFault: first.afterFault, maxWithFaultSeconds: measured.compactMap(\.withFaultSeconds).max(),
                exceeded: measured.count(where: \.isExceeded))
        }
        .sorted { ($0.fault, $0.target) < ($1.fault, $1.target) }
    }

    /// The checks of a chaos run. They fail if no fault was injected, if unavailability was not measured or exceeded
    /// its bound, or if a node was sent too much.
    public var checks: [Check] {
        let unmeasured = events.count { $0.unavailable == nil }
        let exceeded = (unavailability ?? []).filter { $0.exceeded > 0 }.map(\.message)
        var detail = exceeded.isEmpty ? "every kind of fault within its bound" : exceeded.joined(separator: ", ")
        if unmeasured > 0 { detail += ", \(unmeasured) faults were not measured" }
        var checks = [
            Check("faults_injected", passed: !events.isEmpty, detail: "\(events.count) faults"),
            Check("unavailability_bounded", passed: exceeded.isEmpty && unmeasured == 0, detail: detail),
        ]
        let counted = events.compactMap(\.catchUp)
        if let worst = counted.max(by: { $0.excess < $1.excess }) {
            checks.append(
                Check(
                    "catch_up_bytes_bounded", passed: !counted.contains(where: \.isExceeded),
                    detail: "at most \(NumberText.grouped(worst.sentBytes)) bytes to a node that lacked "
                        + "\(NumberText.grouped(worst.lackedBytes)), bound \(NumberText.grouped(worst.boundBytes))"))
        }
        return checks
    }
}
