// The replay of a trace in simulated time. Unless a test says otherwise, each answer takes 10 ms.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.exclusive) struct ReplayTests {
    private let codec = KeyValueCodec(seed: 3, valueBytes: 32)

    /// Each request as `milliseconds command key`, since the first operation was due.
    private func arrivals(_ servers: SimulatedServers) -> [String] {
        servers.requests.map { request in
            let key = String(decoding: request.words[1].dropFirst(9), as: UTF8.self)
            return "\(Int(request.time / 1_000_000) - 100) \(request.command) \(key)"
        }
    }

    @discardableResult
    private func replay(_ text: String, _ options: [String] = [], on servers: SimulatedServers, clients: Int = 8) throws
        -> TraceReplay.Outcome
    {
        let file = try TraceFile(text)
        defer { withExtendedLifetime(file) {} }
        return try TraceReplay(file.plan(options), codec: codec)
            .run(LoopPlan(clients: clients), by: servers.route, live: LiveCounters())
    }

    @Test(arguments: [("1", 1.0), ("4x", 4), ("0.5", 0.5)])
    func operationsArriveAtTheirScaledTimes(speed: String, factor: Double) throws {
        let times = (0..<600).map { $0 < 300 ? $0 * 40 : 20_000 + $0 * 20 }
        let servers = try SimulatedServers()
        let text = "time_ms,op,key\n" + times.map { "\($0),get,k\($0)\n" }.joined()
        let outcome = try replay(text, ["--speed", speed], on: servers)
        #expect(arrivals(servers) == times.map { "\(Int(Double($0) / factor)) GET k\($0)" })
        #expect(outcome.loop.all.counts == OperationCounts(ok: 600) && outcome.loop.all.lateness.maximum == 0)
        #expect(outcome.loop.all.course?.course(of: []).parts.count == 10)
    }

    @Test func oneKeysOperationsKeepTheirOrderAndOthersGoOn() throws {
        let text = "0,set,a,9\n0.001,get,a\n0.002,get,a\n0.003,del,a\n0.004,get,b\n0.005,get,a\n"
        let servers = try SimulatedServers()
        let outcome = try replay(text, on: servers)
        #expect(arrivals(servers) == ["0 SET a", "4 GET b", "10 GET a", "10 GET a", "20 DEL a", "30 GET a"])
        #expect(outcome.delayed == 4 && outcome.loop.all.reads.hits == 2 && outcome.loop.all.reads.misses == 2)
        #expect(outcome.loop.all.latencies.maximum == milliseconds(35), "the wait counts")
        #expect(outcome.loop.all.lateness.maximum == 0, "and it is not the generator's")
        let unordered = try SimulatedServers()
        #expect(try replay(text, ["--key-order", "off"], on: unordered).findings.lost == 0)
        #expect(arrivals(unordered).map { $0.prefix(1) } == ["0", "1", "2", "3", "4", "5"])
    }

    @Test func atTheHighestSpeedTheWindowEndsWithTheTrace() throws {
        let text = "op,key\n" + (0..<80).map { "set,k\($0 % 8)\n" }.joined()
        let all = try replay(text, ["--speed", "max"], on: SimulatedServers()).loop.all
        #expect(all.completed == 80 && abs(all.windowSeconds - 0.1) < 1e-6 && !all.isPaced)
    }

    @Test func expiriesAreScaledAndKeysGetTheirOriginalSize() throws {
        let servers = try SimulatedServers()
        try replay("0,k,20,3,1,set,45\n", ["--speed", "10"], on: servers)
        let words = try #require(servers.requests.first?.words)
        #expect(words[1] == Array("\(codec.tagText):k..........".utf8) && words[2].count == 3)
        #expect(words[3...].map { String(decoding: $0, as: UTF8.self) } == ["EX", "5"])
    }

    @Test func whatASilentServerNeverGetsIsCounted() throws {
        let text = (0..<40).map { "\($0).5,set,k\($0 % 2)\n" }.joined()
        let counts = try replay(text, ["--speed", "10"], on: SimulatedServers { _ in .silence }).loop.all.counts
        #expect(counts.ok == 0 && counts.error > 0 && counts.error + counts.unknown == 40)
    }

    @Test func keysAreWrittenFirstReadBackAndRemoved() throws {
        let file = try TraceFile("0,get,old,50\n0.1,set,new,5\n0.2,get,new\n0.3,get,old\n0.4,del,gone\n0.5,get,gone\n")
        let (servers, replay) = (try SimulatedServers(), TraceReplay(try file.plan(), codec: codec))
        try replay.preload(by: servers.route, live: LiveCounters())
        #expect(servers.requests.map { $0.words[2].count } == [50])
        let outcome = try replay.run(LoopPlan(clients: 2), by: servers.route, live: LiveCounters())
        #expect(outcome.loop.all.reads.hits == 3 && outcome.findings.examples.isEmpty)
        let found = try replay.readBack(by: servers.route, live: LiveCounters())
        #expect(found.checked == 3 && found.examples.isEmpty && servers.keyCount == 2)
        try replay.remove(by: servers.route)
        #expect(servers.keyCount == 0)
        withExtendedLifetime(file) {}
    }

    @Test(arguments: [1, 3]) func aLostWriteIsFound(number: Int) throws {
        let servers = try SimulatedServers { $0.number == number ? .lose : .honest }
        #expect(try replay("0,set,a\n0.1,get,a\n0.2,set,a\n0.3,get,a\n", on: servers).findings.lost == 1)
    }

    /// One name with two sizes is two keys, and two names that are filled up to the same bytes are one.
    @Test(arguments: [
        ("0,k,20,9,1,set,0\n1,k,21,9,1,get,0\n", 0), ("0,k,20,9,1,set,0\n1,k.,20,9,1,set,0\n2,k,20,9,1,get,0\n", 1),
    ])
    func keysAreToldApartAsTheServersDo(text: String, hits: Int) throws {
        let outcome = try replay(text, on: SimulatedServers())
        #expect(outcome.findings.examples == [] && Int(outcome.loop.all.reads.hits) == hits)
    }

    @Test func aPreloadThatEndsEarlyLeavesTheRestOfTheTraceAlone() throws {
        let file = try TraceFile("0,get,a\n1,get,b\n2,get,c\n")
        defer { withExtendedLifetime(file) {} }
        let (servers, replay) = (try SimulatedServers(), TraceReplay(try file.plan(), codec: codec))
        try "0,get,a\n1,get,b\nsoon,get,c\n".write(toFile: file.path, atomically: false, encoding: .utf8)
        #expect(throws: LoadGenError.self) { try replay.preload(by: servers.route, live: LiveCounters()) }
        try replay.remove(by: servers.route)
        #expect(servers.requests.map(\.command) == ["DEL", "DEL"])
    }

    @Test func aKilledReplayLeavesWordOfItsKeys() {
        var keys = OwnedData()
        (keys.hasNamedKeys, keys.keyBytes) = (true, 40)
        #expect(OwnedData(keys.text(heartbeats: 3), tag: "00c0ffee") == keys)
    }

    @Test(arguments: [
        ["--rate", "1k"], ["--keys", "100"], ["--workers", "2"], ["--speed", "0"], ["--speed", "nan"],
        ["--preload", "x"],
        ["--warmup", "9"], ["--speed", "max", "--warmup", "1"], ["--page-cache", "cold"], ["--protocol", "kafka"],
    ])
    func optionsThatDoNotFitAreRefused(options: [String]) throws {
        let file = try TraceFile("0,get,a\n1,get,a\n")
        func plan(_ more: [String]) throws -> SuitePlan {
            let command = try RunCommand.parse(["replay", "--trace", file.path] + more)
            var plan = try command.options.plan(command.kind, command: [])
            try command.adjust(&plan)
            return plan
        }
        #expect(throws: LoadGenError.self) { try plan(options) }
        let usual = try plan([])
        #expect(usual.warmupSeconds == 0 && usual.workload?.text(in: usual).contains("It takes 2 s.") == true)
    }
}
