// Tests the model of deletes and counters with hand-written anomalies, with histories that are correct by
// construction, and with corrupted copies of those. Small histories are compared with a brute-force checker.

import Base
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

private func operation(
    _ action: KeyOperation.Action, _ start: UInt64, _ end: UInt64?, key: String = "a"
) -> KeyOperation {
    KeyOperation(key: key, action: action, start: start, end: end)
}

/// Tries every order and every choice of the operations without an answer. For a handful of operations.
private func isExplained(_ history: [KeyOperation]) -> Bool {
    func search(_ left: [KeyOperation], _ state: KeyState) -> Bool {
        if left.allSatisfy({ $0.effectiveEnd == nil }) { return true }
        return left.indices.contains { index in
            let next = left[index]
            // It may come next when no other one had ended before it started.
            if left.contains(where: { $0.effectiveEnd.map { $0 < next.start } == true }) { return false }
            guard let after = next.apply(to: state) else { return false }
            var rest = left
            rest.remove(at: index)
            return search(rest, after)
        }
    }
    return search(history.filter { !$0.tellsNothing }, .absent)
}

/// Generates calls of every kind on a sequential object. Each call's interval is stretched around its effect.
private func objectHistory(seed: UInt64, count: Int, stretch: Int) -> [KeyOperation] {
    var random = SeededRandom(seed: seed)
    var states: [String: KeyState] = [:]
    var history: [KeyOperation] = []
    for number in 1...count {
        // Pick one of two keys: a register or a counter.
        let kind = random.below(2)
        let key = ["register", "counter"][kind]
        let state = states[key] ?? .absent
        let value = UInt64(number)
        var action: KeyOperation.Action
        switch (kind, random.below(4)) {
        case (_, 0): action = .write(0)
        case (0, 1): action = .write(value)
        case (0, _): action = .read(UInt64(state.counter))
        case (_, 3): action = .readNumber(state == .absent ? nil : state.counter)
        default:
            let amount = Int64(random.below(7)) - 3
            action = .increment(by: amount, result: state.counter + amount)
        }
        let moment = value * 10
        let start = moment - min(moment, UInt64(random.below(stretch)))
        let isLost = random.below(12) == 0
        let call = KeyOperation(
            key: key, action: action, start: start, end: isLost ? nil : moment + UInt64(random.below(stretch)))
        if !isLost || random.below(2) == 0 { states[key] = call.apply(to: state) ?? state }
        history.append(call)
    }
    return history
}

@Suite(.shared) struct LinearizabilityModelTests {
    private let checker = LinearizabilityChecker()

    private func isViolated(_ history: [KeyOperation]) -> Bool {
        if case .violated = checker.check(history) { return true }
        return false
    }

    @Test func aWriteOfZeroRemovesTheKey() {
        let write = operation(.write(1), 0, 1)
        #expect(checker.check([write, operation(.write(0), 2, 3), operation(.readNumber(nil), 4, 5)]) == .linearizable)
        #expect(isViolated([write, operation(.write(0), 2, 3), operation(.read(1), 4, 5)]))
        let lost = [write, operation(.write(0), 2, nil), operation(.read(0), 4, 5)]
        #expect(checker.check(lost) == .linearizable, "the one without an answer may have removed it")
        #expect(isViolated(lost + [operation(.read(1), 6, 7)]))
    }

    @Test func incrementsNeverAnswerTheSameNumberTwice() {
        func increment(_ result: Int64, _ start: UInt64, _ end: UInt64?) -> KeyOperation {
            operation(.increment(by: 1, result: result), start, end)
        }
        #expect(checker.check([increment(2, 0, 9), increment(1, 0, 9), increment(3, 0, 9)]) == .linearizable)
        #expect(isViolated([increment(1, 0, 9), increment(1, 0, 9)]))
        #expect(isViolated([increment(2, 0, 1), increment(1, 2, 3)]), "in the wrong order")
        #expect(isViolated([increment(1, 0, 1), increment(3, 2, 3)]), "one is missing")
        #expect(checker.check([increment(1, 0, 1), increment(0, 0, nil), increment(3, 2, 3)]) == .linearizable)
        #expect(checker.check([operation(.write(41), 0, 1), increment(42, 2, 3)]) == .linearizable)
        let zero = [increment(1, 0, 1), operation(.increment(by: -1, result: 0), 2, 3)]
        #expect(checker.check(zero + [operation(.readNumber(0), 4, 5)]) == .linearizable)
        #expect(isViolated(zero + [operation(.readNumber(nil), 4, 5)]))
        let large = [operation(.increment(by: .max, result: .max), 0, 1), increment(.min, 2, 3)]
        #expect(isViolated(large), "a counter does not wrap")
    }

    @Test(arguments: 0..<40 as Range<UInt64>)
    func whatOneObjectAnsweredIsLinearizable(seed: UInt64) {
        let history = objectHistory(seed: seed, count: 300, stretch: 40)
        #expect(checker.check(history) == .linearizable, "seed \(seed)")
        var random = SeededRandom(seed: seed, stream: 1)
        #expect(checker.check(history.shuffled(using: &random)) == .linearizable, "order of recording, seed \(seed)")
    }

    /// Calls that follow each other, so that every answer is known: any other answer is wrong.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func oneChangedAnswerIsFound(seed: UInt64) {
        var history = objectHistory(seed: seed, count: 120, stretch: 1).map { call in
            var call = call
            call.end = call.end ?? call.start
            call.outcome = .answered
            return call
        }
        // The answers of a run in which nothing was lost.
        var states: [String: KeyState] = [:]
        history = history.map { call in
            let answered = Self.answered(call, from: states[call.key] ?? .absent)
            states[call.key] = answered.apply(to: states[call.key] ?? .absent)
            return answered
        }
        #expect(checker.check(history) == .linearizable, "seed \(seed)")
        var random = SeededRandom(seed: seed, stream: 2)
        let position = random.below(history.count)
        guard let wrong = Self.changed(history[position].action) else { return }
        history[position].action = wrong
        #expect(isViolated(history), "seed \(seed): \(wrong) at \(position)")
    }

    /// The call with the answer that `state` gives.
    private static func answered(_ call: KeyOperation, from state: KeyState) -> KeyOperation {
        var call = call
        switch call.action {
        case .read: call.action = .read(UInt64(state.counter))
        case .readNumber: call.action = .readNumber(state == .absent ? nil : state.counter)
        case .increment(let amount, _): call.action = .increment(by: amount, result: state.counter + amount)
        case .write: break
        }
        return call
    }

    private static func changed(_ action: KeyOperation.Action) -> KeyOperation.Action? {
        switch action {
        case .read(let value): .read(value + 1)
        case .readNumber(let value): .readNumber(value.map { $0 + 1 } ?? 0)
        case .increment(let amount, let result): .increment(by: amount, result: result + 1)
        case .write: nil
        }
    }

    /// Random answers, most of them wrong: both checkers must agree on each history.
    @Test(arguments: 0..<20 as Range<UInt64>)
    func agreesWithTryingEveryOrder(seed: UInt64) {
        var random = SeededRandom(seed: seed, stream: 3)
        var verdicts: [Bool: Int] = [:]
        for round in 0..<200 {
            let history = (0..<(2 + random.below(5))).map { _ in Self.anyCall(&random) }
            let expected = isExplained(history)
            verdicts[expected, default: 0] += 1
            let verdict = checker.check(history)
            #expect(
                expected ? verdict == .linearizable : isViolated(history), "seed \(seed) round \(round): \(history)")
            guard !expected else { continue }
            let witness = checker.witness(of: "a", in: history)
            #expect(!witness.isEmpty && Set(witness).count == witness.count, "seed \(seed) round \(round)")
        }
        #expect((verdicts[true] ?? 0) > 20 && (verdicts[false] ?? 0) > 20, "\(verdicts)")
    }

    private static func anyCall(_ random: inout SeededRandom) -> KeyOperation {
        let small = UInt64(random.below(3))
        let flag = random.below(2) == 0
        let action: KeyOperation.Action
        switch random.below(7) {
        case 0, 1: action = .write(1 + small)
        case 2, 3: action = .read(small)
        case 4: action = .write(0)
        case 5: action = .increment(by: 1, result: Int64(1 + small))
        default: action = .readNumber(flag ? Int64(small) : nil)
        }
        let start = UInt64(random.below(12))
        let choice = random.below(8)
        let end = choice == 0 ? nil : start + UInt64(random.below(8))
        return KeyOperation(
            key: "a", action: action, start: start, end: end, outcome: choice == 1 ? .notApplied : nil)
    }
}
