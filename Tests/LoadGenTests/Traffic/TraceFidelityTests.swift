// A replay keeps the sizes, expiries and times of its trace, or it says what it has changed.
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.exclusive) struct TraceFidelityTests {
    /// A recording with a millisecond between its commands.
    private func monitor(_ commands: [String]) throws -> TraceFile {
        let lines = commands.enumerated().map { number, command in
            let words = command.utf8.split(separator: 32).map { "\"\(String(decoding: $0, as: UTF8.self))\"" }
            return "1700000000.\(String(1000 + number).dropFirst()) [0 lua] \(words.joined(separator: " "))\n"
        }
        return try TraceFile("OK\n" + lines.joined())
    }

    private func sentences(_ file: TraceFile) throws -> String {
        defer { withExtendedLifetime(file) {} }
        return try file.plan().summary().sentences.joined(separator: " ")
    }

    @Test func aCommandThatTheServerRefusedIsLeftOut() throws {
        let file = try monitor(["MSET a 1 b", "INCR n", "SETEX c 9", "GET a"])
        #expect(try file.operations() == ["1 update n 8 0.0", "3 read a -1 0.0"])
        #expect(try sentences(file).contains("MSET that lacks an argument ×1, SETEX that lacks an argument ×1."))
    }

    @Test(arguments: ["\n0.5,get,b\n", ""]) func aHugeLineIsLeftOut(rest: String) throws {
        let file = try TraceFile("0,get,a\n0.25,set,a," + String(repeating: "x", count: 17 << 20) + rest)
        let plan = try file.plan()
        #expect(plan.survey.operations == (rest.isEmpty ? 1 : 2))
        #expect(plan.summary().skipped == [.init(name: "a line of over 16 MiB", count: 1)])
        withExtendedLifetime(file) {}
    }
}
