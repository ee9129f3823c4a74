// When the operations of an open loop are due. The schedule knows nothing of answers: an operation is due whether the
// earlier ones have ended or not.
import Base
import Glibc

/// How operations of a steady rate are spread over time.
package enum Arrivals: Hashable, Sendable {
    /// At equal intervals.
    case uniform
    /// At exponential intervals (a Poisson process), as from independent users. This causes bursts.
    case poisson(seed: UInt64)
}

/// When the operations of an open loop are due, one after the other.
package struct ArrivalSchedule: Sendable {
    /// When the next operation is due, in nanoseconds of the clock that gave `start`.
    package var due: UInt64 { start + UInt64(offset) }
    private let start: UInt64
    private let spacing: Double
    private var offset = 0.0
    private var random: SeededRandom?

    /// - Parameter perSecond: above zero.
    package init(_ arrivals: Arrivals, perSecond: Double, start: UInt64) {
        precondition(perSecond > 0, "a schedule needs a rate")
        self.start = start
        spacing = 1e9 / perSecond
        if case .poisson(let seed) = arrivals {
            random = SeededRandom(seed: seed, stream: 41)
            advance()
        }
    }

    /// Passes the next operation, and at a high rate all that are due with it within a millisecond and before `limit`.
    /// - Returns: how many it has passed.
    package mutating func skip(before limit: UInt64) -> Int {
        let count = Int(min(Double(limit - min(due, limit)), 1e6) / spacing)
        if count > 1 { offset += Double(count) * spacing } else { advance() }
        return max(count, 1)
    }

    package mutating func advance() {
        guard let word = random?.next() else {
            offset += spacing
            return
        }
        // 53 random bits, never zero.
        offset -= log((Double(word >> 11) + 1) / 0x1p53) * spacing
    }
}
