// Tests that the steps that change single keys have the meaning of Redis's commands.
import Base
import Glibc
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct KeyEditTests {
    let key = "k".asKey

    @Test func aBlindPutReadsNothing() throws {
        let keys = try MemoryKeyspace(["k": "1"])
        try keys.run(.putting("k", "2", .after(milliseconds: 5)), .putting("gone", "2", .at(unixMilliseconds: 1000)))
        #expect(keys.reads == 0 && keys["k"]?.deadline == 1005)
        #expect(try keys.page().joinedKeys == "k")
    }

    @Test func aPutWritesOnlyIfItsConditionHolds() throws {
        let conditions: [KeyCondition] = [.absent, .present, .value("1".asKey), .value("2".asKey)]
        for (condition, isWritten) in zip(conditions, [false, true, true, false]) {
            let keys = try MemoryKeyspace(["k": "1"])
            let (put, previous) = (KeyPut(key: key, value: [9], condition: condition, returnsPrevious: true), keys["k"])
            #expect(try keys.run(.put(put)) == [.put(isWritten: isWritten, previous: previous)])
            #expect((keys["k"]?.value == [9]) == isWritten)
            try keys.run(.putting("new", "1", if: condition))
            #expect((keys["new"] != nil) == (condition == .absent))
        }
    }

    @Test func onlyAnExistingKeyHasAValueOrALeaseToKeep() throws {
        let keys = try MemoryKeyspace()
        let keep = TransactionStep.put(KeyPut(key: key, value: nil, expiry: .unchanged, lease: nil))
        #expect(try keys.apply(KeyTransaction(then: [keep])) == .refused(.keyNotFound))
        try keys.run(.putting("k", "1", .at(unixMilliseconds: 1001), lease: 7))
        keys.now = 1001
        try keys.run(keep)
        #expect(keys["k"]?.value == "1".asKey && keys["k"]?.lease == 7 && keys["k"]?.deadline == 1001)
    }

    @Test func editsKeepTheDeadlineAndTheLease() throws {
        let keys = try MemoryKeyspace()
        let results = try keys.run(
            .putting("k", "1", .after(milliseconds: 5), lease: 7), .increment(key: key, by: 2),
            .append(key: key, suffix: "0".asKey), .incrementDecimal(key: key, by: "0.5".asKey),
            .overwrite(key: key, offset: 5, bytes: [9]))
        #expect(Array(results[1...]) == [.number(3), .number(2), .bytes("30.5".asKey), .number(6)])
        #expect(keys["k"]?.value == "30.5".asKey + [0, 9] && keys["k"]?.lease == 7 && keys["k"]?.deadline == 1005)
    }

    @Test func anExpiredKeyIsMissingAndDoesNotReturn() throws {
        let keys = try MemoryKeyspace()
        try keys.run(.putting("k", "5", .after(milliseconds: 5)), .putting("j", "5", .after(milliseconds: 5)))
        keys.now = 1006
        #expect(try keys.run(.increment(key: key, by: 1), .getting("j")) == [.number(1), .range(RangePage())])
        keys.now = 0
        #expect(try keys.page().joinedKeys == "k")
        #expect(keys["k"]?.deadline == nil)
    }

    @Test func aStepThatFailsChangesNothingAndUndoesNothing() throws {
        let cases: [(String, TransactionStep, StepFailure)] = [
            ("01", .increment(key: key, by: 1), .notAnInteger), ("+1", .increment(key: key, by: 1), .notAnInteger),
            ("", .increment(key: key, by: 1), .notAnInteger), ("-0", .increment(key: key, by: 1), .notAnInteger),
            ("1", .increment(key: key, by: .max), .outOfRange),
            ("x", .incrementDecimal(key: key, by: "1".asKey), .notADecimal),
            ("1", .incrementDecimal(key: key, by: "inf".asKey), .notFinite),
            ("1", .overwrite(key: key, offset: .max, bytes: [1]), .valueTooLong),
            ("1", .append(key: key, suffix: Array(repeating: 0, count: KeyValueLimits.valueBytesMax)), .valueTooLong),
            ("1", .expire(key: key, .after(milliseconds: .max)), .invalidExpiry),
            ("1", .putting("k", "2", .after(milliseconds: .max)), .invalidExpiry),
            ("1", .copy(from: [1], to: key, replaces: true, deletesSource: true), .noSuchKey),
        ]
        for (value, step, failure) in cases {
            let keys = try MemoryKeyspace()
            #expect(try keys.run(.putting("k", value), step)[1] == .failed(failure))
            #expect(keys["k"]?.value == value.asKey && keys["k"]?.version == 1)
        }
    }

    @Test func anEmptyAppendCreatesAKeyAndAnEmptyOverwriteDoesNot() throws {
        let keys = try MemoryKeyspace()
        #expect(try keys.run(.overwrite(key: key, offset: .max, bytes: [])) == [.number(0)] && keys["k"] == nil)
        #expect(try keys.run(.append(key: key, suffix: [])) == [.number(0)] && keys["k"] != nil)
    }

    @Test func noDeadlineCountsAsTheLatest() throws {
        let conditions: [ExpiryConditions] = [.hasNone, .hasOne, .becomesLater, .becomesEarlier]
        let cases: [(KeyExpiry, KeyExpiry, [Bool])] = [
            (.never, .after(milliseconds: 5), [true, false, false, true]),
            (.after(milliseconds: 5), .after(milliseconds: 6), [false, true, true, false]),
            (.after(milliseconds: 5), .after(milliseconds: 5), [false, true, false, false]),
            (.after(milliseconds: 5), .after(milliseconds: 4), [false, true, false, true]),
            (.after(milliseconds: 5), .never, [false, true, true, false]),
        ]
        for (old, new, expected) in cases {
            let found = try conditions.map {
                try MemoryKeyspace().run(.putting("k", "1", old), .expire(key: key, new, if: $0))[1]
            }
            #expect(found == expected.map { StepResult.done($0) })
        }
    }

    @Test func aDeadlineThatIsNotInTheFutureDeletes() throws {
        let keys = try MemoryKeyspace(["k": "1", "j": "1"])
        let expire = TransactionStep.expire(key: key, .after(milliseconds: 0))
        #expect(try keys.run(expire, expire) == [.done(true), .done(false)])
        try keys.run(.putting("j", "2", .at(unixMilliseconds: 1), if: .present))
        #expect(keys.records.isEmpty)
    }

    @Test func aCopyBringsItsDeadline() throws {
        let keys = try MemoryKeyspace(["j": "old"])
        try keys.run(.putting("k", "1", .after(milliseconds: 5)))
        let results = try keys.run(
            .copy(from: key, to: key, replaces: true, deletesSource: true),
            .copy(from: key, to: "j".asKey, replaces: false, deletesSource: true),
            .copy(from: key, to: "j".asKey, replaces: true, deletesSource: true))
        #expect(results == [.done(true), .done(false), .done(true)])
        #expect(keys["k"] == nil && keys["j"]?.value == "1".asKey && keys["j"]?.deadline == 1005)
    }

    @Test func aDeleteComparesTheValue() throws {
        let results = try MemoryKeyspace(["k": "1"]).run(
            .delete(.key(key), ifValue: "2".asKey), .delete(.key(key), ifValue: "1".asKey))
        #expect(results == [.deleted(count: 0, previous: []), .deleted(count: 1, previous: [])])
    }
}

@Suite(.shared) struct ExtendedFloatTests {
    private func sum(_ left: String, _ right: String) -> String? {
        guard let left = ExtendedFloat(text: left.asKey), let right = ExtendedFloat(text: right.asKey) else {
            return nil
        }
        return left.adding(right).map { String(decoding: $0.text, as: UTF8.self) }
    }

    /// Valkey 9.1 on x86 gives these sums.
    @Test(arguments: [
        ("10.50", "0.1", "10.6"), ("5.0e3", "2.0E2", "5200"), ("0.1", "0.2", "0.3"), ("1.5", "-1.5", "0"),
        ("1000.1", "0.1", "1000.19999999999999996"), ("-1e-30", "0", "0"), ("0x1.8p1", "+.5", "3.5"),
        ("18446744073709551616", "1", "18446744073709551616"), ("18446744073709551616", "3", "18446744073709551620"),
        ("1e-4950", "-7.", "-7"),
    ])
    func sumsAreThoseOfRedis(left: String, right: String, expected: String) {
        #expect(sum(left, right) == expected)
    }

    @Test(arguments: ["", " 1", "1 ", ".", "-", "1e", "1e+", "e1", "1.2.3", "nan", "0x", "1e5000", "1e-5000", "1\0"])
    func whatRedisRefusesIsNoNumber(text: String) {
        #expect(ExtendedFloat(text: text.asKey) == nil)
    }

    @Test func aSumMustBeFinite() {
        #expect(sum("1e4932", "0")?.count == 4933)
        #expect(sum("1e4932", "1e4932") == nil)
        #expect(ExtendedFloat(text: "-Infinity".asKey) != nil && sum("-Infinity", "1") == nil)
    }

    #if arch(x86_64)
    @Test func randomSumsAreThoseOfTheProcessor() {
        var random = SeededRandom(seed: 40)
        func number() -> String {
            let digits = (0...random.below(24)).map { _ in String(random.below(10)) }.joined()
            return (random.chance(1, in: 3) ? "-" : "") + digits + "e\(random.below(50) - 35)"
        }
        for _ in 0..<3000 {
            let (left, right) = (number(), number())
            var buffer = [CChar](repeating: 0, count: 100)
            let count = withVaList([Float80(left)! + Float80(right)!]) { vsnprintf(&buffer, 100, "%.17Lf", $0) }
            var expected = String(decoding: buffer.prefix(Int(count)).map { UInt8($0) }, as: UTF8.self)
            while expected.last == "0" { expected.removeLast() }
            if expected.last == "." { expected.removeLast() }
            #expect(sum(left, right) == (expected == "-0" ? "0" : expected), "\(left) + \(right)")
        }
    }
    #endif
}
