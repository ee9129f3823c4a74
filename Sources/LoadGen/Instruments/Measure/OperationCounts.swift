// How the operations of a load ended.

/// The outcomes of operations. Each operation counts in exactly one of `ok`, `error` and `unknown`.
public struct OperationCounts: Codable, Hashable, Sendable {
    /// Operations that succeeded.
    public var ok: UInt64
    /// Operations that failed. They had no effect, unless the scenario counts unknown outcomes here too.
    public var error: UInt64
    /// Operations that may or may not have taken effect: no answer came, or the connection broke.
    public var unknown: UInt64
    /// Further attempts; they belong to an operation that is counted once above.
    public var retries: UInt64

    /// Creates counts that default to zero.
    public init(ok: UInt64 = 0, error: UInt64 = 0, unknown: UInt64 = 0, retries: UInt64 = 0) {
        self.ok = ok
        self.error = error
        self.unknown = unknown
        self.retries = retries
    }

    /// Adds two sets of counts, field by field.
    public static func + (left: OperationCounts, right: OperationCounts) -> OperationCounts {
        OperationCounts(
            ok: left.ok + right.ok, error: left.error + right.error, unknown: left.unknown + right.unknown,
            retries: left.retries + right.retries)
    }
}

/// What the reads of single keys found. A miss is cheaper than a hit, and moves no value.
package struct ReadCounts: Codable, Hashable, Sendable {
    package var hits: UInt64 = 0
    package var misses: UInt64 = 0

    package init() {}

    /// `82 % of 600 reads found no key`
    package var text: String {
        "\(NumberText.fixed(100 * missedShare, missedShare < 0.1 ? 1 : 0)) % of \(NumberText.grouped(hits &+ misses)) "
            + "reads found no key"
    }

    package var missedShare: Double { Double(misses) / max(1, Double(hits) + Double(misses)) }

    package static func + (left: ReadCounts, right: ReadCounts) -> ReadCounts {
        var sum = left
        (sum.hits, sum.misses) = (left.hits &+ right.hits, left.misses &+ right.misses)
        return sum
    }
}
