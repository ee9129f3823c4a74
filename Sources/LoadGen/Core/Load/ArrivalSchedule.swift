// When the operations of an open loop are due. The schedule knows nothing of answers: an operation is due whether the
// earlier ones have ended or not.
import Base
import Glibc
import LabKit

/// How operations are spread over time.
package enum Arrivals: Hashable, Sendable {
    /// At equal intervals.
    case uniform
    /// At exponential intervals (a Poisson process), as from independent users. This causes bursts.
    case poisson(seed: UInt64)
    /// At the times that the workload gives, as a trace has them.
    case recorded
}

/// When the operations of an open loop are due, one after the other.
package struct ArrivalSchedule: Sendable {
    /// When the next operation is due, in nanoseconds of the clock that gave `start`.
    package private(set) var due: UInt64
    private let start: UInt64
    private let spacing: Double
    /// When the next operation would be due at the mean rate, in nanoseconds since `start`.
    private var offset = 0.0
    private var random: SeededRandom?
    /// Nil at a steady rate.
    private var cursor: PhaseCursor?

    /// - Parameter perSecond: above zero.
    package init(_ arrivals: Arrivals, perSecond: Double, start: UInt64) {
        self.init(Pace(arrivals: arrivals, perSecond: perSecond), warmupSeconds: 0, start: start)
    }

    /// If the rate changes, its phases begin after the warm-up. The warm-up runs at the first phase's starting rate.
    package init(_ pace: Pace, warmupSeconds: Double, start: UInt64) {
        precondition(pace.perSecond > 0, "a schedule needs a rate")
        (self.start, due) = (start, start)
        spacing = 1e9 / pace.perSecond
        if let profile = pace.profile {
            let own = profile.scaled(by: pace.perSecond / profile.meanPerSecond)
            let warmup = RatePhase(seconds: warmupSeconds, from: own.firstPerSecond, to: own.firstPerSecond)
            cursor = PhaseCursor(phases: [warmup] + own.phases)
        }
        if case .poisson(let seed) = pace.arrivals {
            random = SeededRandom(seed: seed, stream: 41)
            advance()
        } else {
            move(by: 0)
        }
    }

    /// Skips the next operation. At a high rate, also skips the others that are due within a millisecond and before
    /// `limit`.
    /// - Returns: the number of operations skipped.
    package mutating func skip(before limit: UInt64) -> Int {
        let nanoseconds = min(Double(limit - min(due, limit)), 1e6)
        let count = Int(cursor?.operations(within: nanoseconds / 1e9) ?? nanoseconds / spacing)
        if count > 1 { move(by: Double(count) * spacing) } else { advance() }
        return max(count, 1)
    }

    package mutating func advance() {
        guard let word = random?.next() else { return move(by: spacing) }
        // 53 random bits, never zero.
        move(by: -log((Double(word >> 11) + 1) / 0x1p53) * spacing)
    }

    /// Sets the due time to that of a recorded arrival.
    /// - Parameter nanoseconds: since the start; nil if no operation can begin.
    mutating func follow(_ nanoseconds: UInt64?) { due = nanoseconds.map { start + $0 } ?? .max }

    /// The nanoseconds from the start until `time`.
    func elapsed(at time: UInt64) -> UInt64 { time - min(start, time) }

    private mutating func move(by nanoseconds: Double) {
        offset += nanoseconds
        let operations = offset / spacing
        let time = (cursor?.seconds(after: operations)).map { $0 * 1e9 } ?? offset
        due = time < 0x1p62 ? start + UInt64(time) : .max
    }
}

/// Maps a growing number of operations to the time by which that many are due. The mapping preserves the kind of
/// arrivals: random arrivals become a Poisson process with a changing rate.
private struct PhaseCursor {
    let phases: [RatePhase]
    var index: Int = 0
    /// The totals of the phases before the current one.
    var passed: (operations: Double, seconds: Double) = (0, 0)
    /// The current rate, and the operations that are left in the current phase.
    var current: (perSecond: Double, left: Double) = (0, 0)

    /// Returns the time by which this many operations are due; infinity after the last phase.
    mutating func seconds(after operations: Double) -> Double {
        while index < phases.count {
            let phase = phases[index]
            let (from, to) = (phase.fromPerSecond, phase.toPerSecond)
            let (all, own) = ((from + to) / 2 * phase.seconds, max(0, operations - passed.operations))
            if own < all {
                // On a ramp, the square of the rate grows evenly with the operations.
                let rate = (from * from + (to * to - from * from) * own / all).squareRoot()
                current = (rate, all - own)
                return passed.seconds + (own > 0 ? 2 * own / (from + rate) : 0)
            }
            passed = (passed.operations + all, passed.seconds + phase.seconds)
            index += 1
        }
        current = (0, 0)
        return .infinity
    }

    /// Estimates how many operations of the current phase are due in the next `seconds`, which must be a short time.
    func operations(within seconds: Double) -> Double { min(current.perSecond * seconds, current.left) }
}
