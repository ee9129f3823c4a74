// Searches for the highest sustained rate: doubles until a rate fails, bisects, then confirms with a longer trial. The
// caller runs the trials. A probe must fail twice, because a flush or a noisy neighbour may cause one failure.

struct RateSearch: Hashable, Sendable {
    enum Step: Hashable, Sendable {
        /// A short trial at this rate, per second.
        case probe(Double)
        /// A longer one, at the rate that would be the answer.
        case confirm(Double)
        /// The end; nil when no rate was confirmed.
        case done(Double?)
    }

    private(set) var next: Step
    private var highestGood: Double?
    private var lowestBad: Double?
    private var isSuspect = false
    private var refutations = 0

    static let rateMin = 10.0
    static let rateMax = 50e6
    /// Bisection ends when the lowest failed rate exceeds the highest sustained rate by at most this fraction.
    static let precision = 0.05

    /// - Parameter first: the first rate to try, per second.
    init(from first: Double) {
        next = .probe(first)
    }

    /// Records the outcome of the trial in `next` and chooses the following step.
    mutating func record(isSustained: Bool) {
        switch next {
        case .done: return
        case .probe(let rate):
            if !isSustained, !isSuspect {
                isSuspect = true
                return
            }
            isSuspect = false
            if isSustained { highestGood = rate } else { lowestBad = rate }
            next = narrow()
        case .confirm(let rate):
            guard !isSustained else {
                next = .done(rate)
                return
            }
            // The short trials were too optimistic. Lower the rate by 5 %, then 10 %, then 15 %, and so on.
            refutations += 1
            let lower = Self.rounded(rate * (1 - Self.precision * Double(refutations)))
            next = lower < Self.rateMin ? .done(nil) : .confirm(lower)
        }
    }

    private func narrow() -> Step {
        guard let good = highestGood else {
            let lower = Self.rounded((lowestBad ?? 0) / 4)
            return lower < Self.rateMin ? .done(nil) : .probe(lower)
        }
        guard let bad = lowestBad else {
            return good * 2 > Self.rateMax ? .confirm(good) : .probe(good * 2)
        }
        let middle = Self.rounded((good * bad).squareRoot())
        guard bad / good > 1 + Self.precision, middle > good, middle < bad else { return .confirm(good) }
        return .probe(middle)
    }

    /// To three digits: more would promise a precision that no trial has.
    static func rounded(_ rate: Double) -> Double {
        var scale = 1.0
        while rate / scale >= 1000 { scale *= 10 }
        return (rate / scale).rounded() * scale
    }
}
