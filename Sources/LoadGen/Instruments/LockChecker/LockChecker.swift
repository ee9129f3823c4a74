// Judges the holders of one lock: their fencing tokens, their times, and their guarded writes. A client may learn late
// that it holds the lock, even after it has lost it. So the order in which clients learn it proves nothing by itself.

/// Compares each holding with all that have a higher token, in one pass from the highest token down.
package struct LockChecker {
    /// About the most holdings of the lock in one run. A long run takes the lock less often to stay near it.
    package static let holdingsMax: Int = 200_000
    /// For the rounding of the cluster's clock, as in the ``KeyspaceChecker``.
    private static let slackNanoseconds: UInt64 = 20_000_000

    private let leaseNanoseconds: UInt64
    private var verdict: LockVerdict = LockVerdict()
    /// Among the holdings with a higher token, the one that was acquired first and the write that was applied first.
    private var successor: LockHolding?
    private var nextWrite: (token: UInt64, revision: UInt64)?

    /// - Parameter leaseNanoseconds: the time to live of each holder's lease.
    package static func check(_ holdings: [LockHolding], leaseNanoseconds: UInt64) -> LockVerdict {
        var checker = LockChecker(leaseNanoseconds: leaseNanoseconds)
        var previous: UInt64?
        for holding in holdings.sorted(by: { $0.token > $1.token }) {
            checker.verdict.holdings += 1
            guard holding.token != previous else {
                checker.verdict.note(.repeatedToken, "two holders had token \(holding.token)")
                continue
            }
            previous = holding.token
            checker.judgeTimes(of: holding)
            if let write = holding.write { checker.judge(write, of: holding) }
            if holding.acquired < checker.successor?.acquired ?? .max { checker.successor = holding }
        }
        return checker.verdict
    }

    /// Whether the holding can't have ended yet. Only recorded grants and renewals of its lease count.
    private func lasts(_ holding: LockHolding, at time: UInt64) -> Bool {
        let end: UInt64 = (holding.renewed ?? holding.requested) + leaseNanoseconds
        return time < holding.released ?? .max && time + Self.slackNanoseconds < end
    }

    private mutating func judgeTimes(of holding: LockHolding) {
        guard let successor else { return }
        if successor.acquired < holding.requested {
            verdict.note(.fallingToken, "token \(holding.token) was given out after token \(successor.token)")
        } else if lasts(holding, at: successor.acquired) {
            verdict.note(.twoHolders, "token \(successor.token) got the lock while token \(holding.token) held it")
        }
    }

    private mutating func judge(_ write: LockHolding.Write, of holding: LockHolding) {
        let isStale = write.start > successor?.acquired ?? .max
        switch write.outcome {
        case .unknown: break
        case .refused:
            if isStale { verdict.staleRefusals += 1 }
            if lasts(holding, at: write.end) { verdict.note(.refusedHolder, "token \(holding.token) could not write") }
        case .accepted(let revision):
            verdict.acceptedWrites += 1
            if isStale, let successor {
                verdict.note(.staleWrite, "token \(holding.token) wrote after token \(successor.token) got the lock")
            } else if let nextWrite, nextWrite.revision <= revision {
                verdict.note(.fallingToken, "the register got token \(holding.token) after token \(nextWrite.token)")
            }
            if revision < nextWrite?.revision ?? .max { nextWrite = (holding.token, revision) }
        }
    }
}
