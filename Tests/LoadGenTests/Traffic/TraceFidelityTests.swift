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

    @Test func aKeyIsPreloadedWithTheSizeThatTheTraceShowsLater() throws {
        let file = try monitor(["GET a", "GET b", "DEL a", "SET a 12345", "SET a 1"])
        let servers = try SimulatedServers()
        try TraceReplay(file.plan(), codec: KeyValueCodec(seed: 3, valueBytes: 32))
            .preload(by: servers.route, live: LiveCounters())
        #expect(servers.requests.map { $0.words[2].count } == [5, 32])
        #expect(try sentences(file).contains("Preloaded keys whose size is guessed, from --value-size: 1."))
        let table = try TraceFile("0,set,a\n0,set,a,9\n0,get,b,7\n")
        #expect(try sentences(table).contains("writes them: 1. The times") && sentences(table).hasSuffix("-size: 1."))
    }

    @Test func anExpiryJoinsItsWriteAndSplitCommandsAreNamed() throws {
        let file = try monitor([
            "MSET a 1 b 22", "EXPIRE a 60", "PEXPIRE b 1500", "MGET a b", "EXPIRE a 5", "EXPIRE c 5", "MGET a",
        ])
        #expect(try file.operations().prefix(2) == ["0 update a 1 60.0", "0 update b 2 1.5"])
        let said = try sentences(file)
        #expect(said.hasPrefix("Not replayed: EXPIRE ×2. Split into one request for each key: MGET ×1, MSET ×1."))
        #expect(said.contains("TTL of the write before them: 2."))
    }

    @Test(arguments: [
        ("46053.5", "46053.50078125", "serial dates"),
        ("1/31/2026 12:00:01", "", ":2: '1/31/2026 12:00:01' is not a date"),
        ("31.01.2026 12:00", "", "format the column as"), ("12:00:01", "", "format the column as"),
        ("9:00:01 PM", "", "format the column as"),
    ])
    func aSpreadsheetsTimesAreRefusedWithTheCause(first: String, second: String, cause: String) throws {
        let file = try TraceFile("time,op,key\n\(first),get,a\n\(second),get,a\n")
        #expect(#expect(throws: LoadGenError.self) { try file.plan() }?.description.contains(cause) == true)
    }

    @Test(arguments: [
        ("time_days", "46053.5", "46053.50078125"), ("time_s", "46053.5", "46121"), ("time", "46053.5", "46121"),
        ("time", "2026-01-31 12:00:00.000", "2026-01-31 12:01:07.500"),
    ])
    func theAdviceForTimesWorks(column: String, first: String, second: String) throws {
        let file = try TraceFile("\(column),op,key\n\(first),get,a\n\(second),get,a\n")
        #expect(try file.operations().last == "67500 read a -1 0.0")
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
