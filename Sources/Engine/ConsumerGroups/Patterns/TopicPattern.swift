// Matches names of topics against a pattern in RE2's syntax, as Kafka's brokers do. Clients choose the pattern, and
// Swift's `Regex` backtracks, which can take exponential time. This follows all states of an automaton at once
// (Thompson's construction), so its time is the name's length times the pattern's at worst.

/// A pattern that must match a whole name.
package struct TopicPattern: Sendable {
    /// The longest pattern, in bytes. A longer one is refused as invalid.
    package static let bytesMax: Int = 16 << 10
    /// The most parts of a pattern, with its repetitions written out. A larger pattern is refused as invalid.
    package static let statesMax: Int = 20_000

    private enum State {
        case accept
        case take(ASCIISet, next: Int)
        case fork(Int, Int)
        case require(PatternNode.Anchor, next: Int)
    }

    private var states: [State] = [.accept]
    private var start: Int = 0
    /// Also counts the parts that make no state, such as `(){1000}`.
    private var partCount: Int = 0

    package init(_ text: String) throws(GroupError) {
        guard text.utf8.count <= Self.bytesMax else { throw .invalidPattern("it has over \(Self.bytesMax) bytes") }
        start = try add(PatternParser.parse(text), before: 0)
    }

    /// Returns the state in which the node begins.
    private mutating func add(_ node: PatternNode, before next: Int) throws(GroupError) -> Int {
        partCount += 1
        guard max(partCount, states.count) <= Self.statesMax else {
            throw .invalidPattern("it is too large when its repetitions are expanded")
        }
        var first = next
        switch node {
        case .one(let set): first = add(.take(set, next: next))
        case .anchor(let anchor): first = add(.require(anchor, next: next))
        case .sequence(let parts): for part in parts.reversed() { first = try add(part, before: first) }
        case .choice(let options):
            first = try add(options[0], before: next)
            for option in options.dropFirst() { first = add(.fork(try add(option, before: next), first)) }
        case .repeated(let part, let least, let most):
            if let most {
                for _ in least..<most { first = add(.fork(try add(part, before: first), next)) }
            } else {
                first = add(.accept)
                let body = try add(part, before: first)
                states[first] = .fork(body, next)
            }
            for _ in 0..<least { first = try add(part, before: first) }
        }
        return first
    }

    private mutating func add(_ state: State) -> Int {
        states.append(state)
        return states.count - 1
    }

    /// - Parameter stepsLeft: is lowered by the work done, so that a caller can bound the work for many names.
    package func matches(_ name: String, stepsLeft: inout Int) -> Bool {
        let name = Array(name.utf8)
        var visitedAt = [UInt16](repeating: .max, count: states.count)
        var (pending, following): ([Int], [Int]) = ([start], [])
        stepsLeft -= states.count / 32
        for position in 0...min(name.count, Int(UInt16.max) - 1) where !pending.isEmpty {
            while let state = pending.popLast() {
                stepsLeft -= 1
                guard exchange(&visitedAt[state], with: UInt16(position)) != position else { continue }
                switch states[state] {
                case .accept: if position == name.count { return true }
                case .take(let set, let next):
                    if position < name.count, set.has(name[position]) { following.append(next) }
                case .fork(let one, let other): pending += [one, other]
                case .require(let anchor, let next): if anchor.holds(at: position, in: name) { pending.append(next) }
                }
            }
            swap(&pending, &following)
        }
        return false
    }
}

extension PatternNode.Anchor {
    fileprivate func holds(at position: Int, in name: [UInt8]) -> Bool {
        func isWord(_ place: Int) -> Bool { name.indices.contains(place) && ASCIISet.word.has(name[place]) }
        return switch self {
        case .start: position == 0
        case .end: position == name.count
        case .boundary(let isWanted): (isWord(position - 1) != isWord(position)) == isWanted
        }
    }
}
