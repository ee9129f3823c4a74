// Decides whether a history could have come from one copy of the store that runs one operation at a time (Herlihy and
// Wing 1990). Uses the search of Wing and Gong (1993) with Lowe's cache of visited configurations (2017).
// Linearizability is local, so each key is checked alone. Every key starts with a small budget that doubles each round,
// so a hard key can't hide another key's violation. A search that runs out of steps or time answers "unknown", which
// must never count as a pass.
import Base

/// The verdict on a history.
public enum Linearizability: Hashable, Sendable {
    /// Every key has an order of its operations that explains the answers.
    case linearizable
    /// No order of this key's operations explains the answers. `prefix` is the longest order that was found, as
    /// positions in the history.
    case violated(key: String, prefix: [Int])
    /// The search for this key was given up, and no other key is violated as far as is known.
    case unknown(key: String)
}

/// Checks histories for linearizability. The verdict is the same on every machine unless `secondsMax` is reached.
public struct LinearizabilityChecker: Sendable {
    /// The maximum number of search steps per key and round; a step tries one operation or backtracks. Unlike a time
    /// limit, it gives the same verdict on every machine.
    public var stepsMax = 20_000_000
    /// The time limit for all keys together, meant for live clusters. If nil, only the step limit applies.
    public var secondsMax: Double?
    /// Creates a checker with the default step limit and no time limit.
    public init() {}

    /// Each key's step budget in the first round. It doubles every round.
    private static let stepsFirst = 4096
    /// The step budget for each trial of `witness(of:in:)`.
    private static let witnessSteps = 20_000

    /// Checks a history and stops at the first violation.
    ///
    /// It first checks for values that nobody wrote, which needs no search. Then it searches all keys in rounds,
    /// shortest history first. A violation takes precedence over undecided keys.
    /// - Complexity: O(n²) for n sequential operations on one key; at worst exponential in the number that overlap.
    public func check(_ history: [KeyOperation]) -> Linearizability {
        let keys = KeyHistory.all(of: history)
        let deadline = secondsMax.map { MonotonicClock.now() + UInt64(max(0, $0) * 1e9) } ?? .max
        if let key = keys.first(where: { $0.impossible != nil }) {
            var search = KeySearch(key)
            _ = search.run(stepsMax: min(Self.stepsFirst, stepsMax), deadline: .max)
            return .violated(key: key.key, prefix: search.longest)
        }
        var open = keys
        var steps = min(Self.stepsFirst, max(0, stepsMax))
        while !open.isEmpty {
            var undecided: [KeyHistory] = []
            for key in open {
                var search = KeySearch(key)
                switch search.run(stepsMax: steps, deadline: deadline) {
                case true?: break
                case false?: return .violated(key: key.key, prefix: search.longest)
                case nil: undecided.append(key)
                }
            }
            open = undecided
            if steps >= stepsMax || (deadline != .max && MonotonicClock.now() >= deadline) { break }
            steps = min(stepsMax, steps * 2)
        }
        return open.map(\.key).min().map { .unknown(key: $0) } ?? .linearizable
    }

    /// Finds a small set of operations that contradict each other.
    ///
    /// A greedy search weakens the history: it drops reads and removes the answers of other operations, which may then
    /// take effect at any later time or never. Weakening keeps a correct history correct, so the remaining answers
    /// prove the violation. The result holds their operations and the writes whose values they saw.
    /// - Returns: positions in the history, ordered by start time; empty if a short search finds no violation.
    /// - Complexity: one bounded search per trial; an operation may be part of several trials.
    public func witness(of key: String, in history: [KeyOperation]) -> [Int] {
        guard let whole = KeyHistory.all(of: history).first(where: { $0.key == key }) else { return [] }
        if let impossible = whole.impossible { return [whole.positions[impossible]] }
        func isViolated(_ weakened: Set<Int>) -> Bool {
            let rest = whole.weakened(weakened)
            if rest.impossible != nil { return true }
            var search = KeySearch(rest)
            return search.run(stepsMax: min(stepsMax, Self.witnessSteps), deadline: .max) == false
        }
        guard isViolated([]) else { return [] }
        var weakened: Set<Int> = []
        // Reads first: without them most writes are seen by nobody, which makes the further trials short.
        let all = whole.operations.indices.filter { whole.operations[$0].effectiveEnd != nil }
        for part in [all.filter { whole.operations[$0].isRead }, all.filter { !whole.operations[$0].isRead }] {
            weakened = Self.shrink(part, weakened, isViolated)
        }
        let answered = all.filter { !weakened.contains($0) }
        let seen = Set(answered.compactMap { whole.operations[$0].valueSeen })
        let writers = whole.operations.indices.filter { index in
            !answered.contains(index) && whole.operations[index].valueWritten.map { seen.contains($0) } == true
        }
        return (answered + writers).sorted { whole.operations[$0].start < whole.operations[$1].start }
            .map { whole.positions[$0] }
    }

    /// Adds as many of `candidates` to `weakened` as leave the rest violated: large parts first, then one by one.
    private static func shrink(
        _ candidates: [Int], _ weakened: Set<Int>, _ isViolated: (Set<Int>) -> Bool
    ) -> Set<Int> {
        var weakened = weakened
        var left = candidates
        var chunk = max(1, left.count / 2)
        while true {
            var position = 0
            let before = left.count
            while position < left.count {
                let part = left[position..<min(position + chunk, left.count)]
                if isViolated(weakened.union(part)) {
                    weakened.formUnion(part)
                    left.removeSubrange(position..<position + part.count)
                } else {
                    position += chunk
                }
            }
            if chunk == 1, left.count == before { return weakened }
            chunk = max(1, chunk / 2)
        }
    }
}
