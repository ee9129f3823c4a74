// Seeded properties of the parsers of rates, thresholds and traces.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabKit
@testable import LabScenarios
@testable import LoadCore

extension SeededRandom {
    fileprivate mutating func pick<Element>(_ elements: [Element]) -> Element { elements[below(elements.count)] }

    /// One of the examples after a few edits, which use the letters of all examples.
    fileprivate mutating func variation(of examples: [String]) -> String {
        let letters = Array(examples.joined().unicodeScalars)
        var text = Array(pick(examples).unicodeScalars)
        for _ in 0...below(4) {
            let start = below(text.count + 1)
            let inserted = Array(repeating: pick(letters), count: pick([0, 1, 1, 1, 2, 20]))
            text.replaceSubrange(start..<min(text.count, start + below(3)), with: inserted)
        }
        return String(String.UnicodeScalarView(text))
    }
}

@Suite(.shared) struct RatePropertyTests {
    private func profile(_ text: String, duration: Double? = nil) throws(LoadGenError) -> RateProfile {
        try RateProfile(parsing: text, duration: duration, usualSeconds: 5)
    }

    private func anyProfile(_ random: inout SeededRandom) -> RateProfile {
        RateProfile(
            phases: (0...random.below(4)).map { _ in
                let (from, to) = (Double(1000 + random.below(1 << 20)) / 8, Double(random.below(50_000)))
                let seconds = Double(60_000 + random.below(600_000)) / 1000
                return RatePhase(seconds: seconds, from: from, to: random.pick([from, to]))
            })
    }

    /// Each of several generators gets its share of a profile as text.
    @Test func aShareOfAProfileParsesBack() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<200 {
            let share = anyProfile(&random).scaled(by: 1 / Double(1 + random.below(64)))
            #expect(try profile(share.argument) == share)
        }
    }

    @Test func phasesFillAnyDuration() throws {
        var random = SeededRandom(seed: 2)
        for _ in 0..<200 {
            let text = anyProfile(&random).argument
            let duration = random.pick([0.1, RateProfile.secondsMax, Double(1 + random.below(3600))])
            let filled = try profile(text, duration: duration)
            #expect(abs(filled.seconds - duration) < RateProfile.phaseSecondsMin, "\(text) for \(duration) s")
            #expect(try profile(filled.argument) == filled)
        }
    }

    @Test func anyTextIsRefusedOrParsesBack() throws {
        let examples = [
            "1k..20k:30s", "1k:5s,20k:1s,0:10ms", "0.5..1.5m/s:1m30s", "20_000...1e-3", "9 : 1h", "inf:nan",
        ]
        var (random, accepted) = (SeededRandom(seed: 3), 0)
        for _ in 0..<1000 {
            let (text, duration) = (random.variation(of: examples), random.pick([nil, nil, 0.7, 65]))
            switch Result(catching: { () throws(LoadGenError) in try profile(text, duration: duration) }) {
            case .success(let parsed):
                accepted += 1
                #expect(try profile(parsed.argument) == parsed && !parsed.text.isEmpty, "\(text)")
            case .failure(let error): #expect(error.exitCode == .usage && error.description.contains("--rate"))
            }
        }
        #expect(accepted > 50)
    }
}

@Suite(.shared) struct ThresholdPropertyTests {
    @Test func aConditionMeansTheSameHoweverItIsTyped() throws {
        var random = SeededRandom(seed: 4)
        for _ in 0..<300 {
            let (permille, micros) = (1 + random.below(999), 1 + random.below(60_000_000))
            let percent = Double(permille) / 10
            let name = random.pick(["p\(percent)", "P\(percent)", "p(\(percent))"])
            let time = random.pick([
                "\(micros)us", "\(micros) µs", "\(Double(micros) / 1e3)MS", "\(Double(micros) / 1e6)s",
            ])
            let text = name + random.pick(["<", " < ", "<="]) + time
            let condition = try #require(try Objective(parsing: text).conditions.first)
            #expect(condition.quantity == .response(quantile: Double(permille) / 1000), "\(text)")
            #expect(abs(condition.limit * 1e6 - Double(micros)) < 1e-3, "\(text)")
            #expect(condition.allowsEqual == text.contains("="))
        }
    }

    @Test func anyTextIsRefusedOrParsesBack() throws {
        let examples = ["p99.9<10ms,errors<0.1%", "p(95) <= 1e3µs", "rate>20_000/s", "avg<2s,max<1s", "rate>=1.5k"]
        var (random, accepted) = (SeededRandom(seed: 5), 0)
        for _ in 0..<3000 {
            let text = random.variation(of: examples)
            switch Result(catching: { () throws(LabError) in try Objective(parsing: text) }) {
            case .success(let parsed):
                accepted += 1
                #expect(try Objective(parsing: parsed.description) == parsed, "\(text)")
                #expect(parsed.conditions.allSatisfy { $0.limit.isFinite && $0.limit >= 0 }, "\(text)")
            case .failure(let error): #expect(error.description.contains("is not a condition"))
            }
        }
        #expect(accepted > 50)
    }
}

@Suite(.shared) struct TracePropertyTests {
    private func read(_ text: String) throws -> [TraceOperation] {
        let file = try TraceFile(text)
        defer { withExtendedLifetime(file) {} }
        let reader = try TraceReader(path: file.path)
        var operations: [TraceOperation] = []
        while let operation = try reader.next() { operations.append(operation) }
        return operations
    }

    /// Reads, writes and deletions that every format can hold. The first has the time 0.
    private func anyOperations(_ random: inout SeededRandom, count: Int, letters: String) -> [TraceOperation] {
        var time: UInt64 = 0
        return (0..<count).map { _ in
            let key = "k" + (0..<random.below(12)).map { _ in random.pick(Array(letters)) }
            var operation = TraceOperation(random.pick([.read, .update, .delete]), key: Array(key.utf8))
            if operation.kind == .update {
                (operation.valueBytes, operation.expirySeconds) = (random.below(40), Double(random.below(3) * 60))
            }
            operation.nanoseconds = time
            time += UInt64(random.below(2_000_000)) * 1000
            return operation
        }
    }

    private func verb(_ operation: TraceOperation) -> String {
        operation.kind == .read ? "get" : operation.kind == .update ? "set" : "del"
    }

    private func seconds(_ nanoseconds: UInt64) -> String {
        "\(nanoseconds / 1_000_000_000)." + String(1_000_000_000 + nanoseconds % 1_000_000_000).dropFirst()
    }

    /// The lines of a CSV with any separator; with a header, also with any order of columns.
    private func table(_ operations: [TraceOperation], _ random: inout SeededRandom) -> [String] {
        let (separator, hasHeader) = (random.pick([",", ";", ", "]), random.chance(1, in: 2))
        let inNanoseconds = hasHeader && random.chance(1, in: 2)
        let header = [inNanoseconds ? "time_ns" : "Time", "op", "KEY", "size", "ttl"]
        let rows = operations.map { operation in
            let key = String(decoding: operation.key, as: UTF8.self).replacing("\"", with: "\"\"")
            return [
                inNanoseconds ? "\(operation.nanoseconds)" : seconds(operation.nanoseconds), verb(operation),
                "\"\(key)\"", operation.valueBytes.map(String.init) ?? "", "\(Int(operation.expirySeconds))",
            ]
        }
        let order = hasHeader ? header.indices.shuffled(using: &random) : Array(header.indices)
        return ((hasHeader ? [header] : []) + rows).map { row in order.map { row[$0] }.joined(separator: separator) }
    }

    private func monitorLine(_ operation: TraceOperation) -> String {
        var words = [
            verb(operation), operation.key.map { "\\x" + String(256 + Int($0), radix: 16).dropFirst() }.joined(),
        ]
        if let size = operation.valueBytes { words.append(String(repeating: "v", count: size)) }
        if operation.expirySeconds > 0 { words += ["EX", "\(Int(operation.expirySeconds))"] }
        let time = seconds(1_700_000_000_000_000_000 + operation.nanoseconds)
        return "\(time) [0 10.0.0.1:5000] " + words.map { "\"\($0)\"" }.joined(separator: " ")
    }

    private func saved(_ lines: [String], _ random: inout SeededRandom) -> String {
        let end = random.pick(["\n", "\r\n", "\r"])
        return random.pick(["", "\u{feff}"]) + lines.joined(separator: end) + random.pick(["", end, end + end])
    }

    @Test func operationsComeBackHoweverTheyAreSaved() throws {
        var random = SeededRandom(seed: 6)
        for _ in 0..<100 {
            let operations = anyOperations(&random, count: 1 + random.below(8), letters: "a7,;\" #\\é\t")
            for lines in [table(operations, &random), operations.map(monitorLine)] {
                let text = saved(lines, &random)
                #expect(try read(text) == operations, "\(text)")
            }
        }
    }

    @Test func twittersKeysComeBackWithoutQuotes() throws {
        var random = SeededRandom(seed: 7)
        for _ in 0..<100 {
            let operations = anyOperations(&random, count: 1 + random.below(8), letters: "a7,;:\"")
            let lines = operations.map {
                "\(seconds($0.nanoseconds)),\(String(decoding: $0.key, as: UTF8.self)),0,\($0.valueBytes ?? 0),7,"
                    + "\(verb($0)),\(Int($0.expirySeconds))"
            }
            var expected = operations
            for index in expected.indices { expected[index].wasMiss = expected[index].kind == .read }
            #expect(try read(saved(lines, &random)) == expected, "\(lines)")
        }
    }

    /// The file is read in chunks of 64 KiB. A comment moves the end of the first chunk to each byte of the trace.
    @Test(arguments: ["\n", "\r\n", "\r"]) func aChunkMayEndAnywhere(end: String) throws {
        var random = SeededRandom(seed: 8)
        let operations = anyOperations(&random, count: 2, letters: "é\"")
        let trace = end + table(operations, &random).joined(separator: end) + end
        for cut in 0...trace.utf8.count {
            #expect(try read(String(repeating: "#", count: (64 << 10) - cut) + trace) == operations, "\(cut)")
        }
    }

    @Test func anyTextIsRefusedWithItsLineOrCanBeSavedAgain() throws {
        let examples = [
            "0,set,a,10,60\n0.25,get,a\n1.5,del,\"b,c\"\n", "key;op;time_ms;value\r\na;set;7,5;xy\r\na;get;1e3\r\n",
            "time,op,key\n1970-01-01T00:00:00Z,get,a\n1970-01-01T00:00:01.5+00:00,get,b\n",
            "5,a:1,30,80,7,add,600\n5,b,c,9,40,8,gets,0\n",
            "OK\n1.5 [2 lua] \"set\" \"a\\x41\" \"\\n\" \"PXAT\" \"1900\"\n1.6 [0 lua] \"MSET\" \"d\" \"1\"\n",
        ]
        var (random, accepted) = (SeededRandom(seed: 9), 0)
        for _ in 0..<500 {
            let text = random.variation(of: examples)
            let operations: [TraceOperation]
            do {
                operations = try read(text)
            } catch let error as LoadGenError {
                #expect(error.exitCode == .usage && error.description.contains(/trace:[0-9]+: \S/), "\(text)")
                continue
            }
            accepted += 1
            let lines = operations.map {
                var operation = TraceOperation($0.kind, key: $0.key, valueBytes: $0.kind == .update ? 1 : nil)
                operation.nanoseconds = min($0.nanoseconds, 1 << 62)
                return monitorLine(operation)
            }
            let again = try read(lines.joined(separator: "\n"))
            #expect(again.map(\.key) == operations.map(\.key) && again.map(\.kind) == operations.map(\.kind), "\(text)")
            #expect(operations.map(\.nanoseconds) == operations.map(\.nanoseconds).sorted(), "\(text)")
        }
        #expect(accepted > 50)
    }
}
