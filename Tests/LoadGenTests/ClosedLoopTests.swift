// The closed loop in simulated time: it counts and times exactly, checks values, and finds the write that a server
// lost. Unless a test says otherwise, each answer takes 10 ms.
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct ClosedLoopTests {
    private let codec = KeyValueCodec(seed: 11, valueBytes: 64)

    private func write(_ servers: SimulatedServers) throws -> KeyValueScenario.Written {
        try KeyValueScenario.write(servers.scenario, codec: codec, live: LiveCounters())
    }

    private func verify(_ written: KeyValueScenario.Written, _ servers: SimulatedServers) throws -> ReadFindings {
        try KeyValueScenario.verify(
            servers.scenario, codec: codec, ledgers: written.ledgers, seconds: 20, live: LiveCounters())[0]
    }

    private func run(_ plan: LoopPlan, on servers: SimulatedServers) throws -> LoopResult {
        var writer = KeyValueWriter(codec: codec, keys: 0..<1000, clients: 0..<plan.clients, seed: 1)
        return try LoadLoop.run(plan, &writer, to: servers.route)
    }

    private func paced(clients: Int, seconds: Double, perSecond: Double) -> LoopPlan {
        var plan = LoopPlan(
            clients: clients, windowSeconds: seconds, pace: Pace(arrivals: .uniform, perSecond: perSecond))
        plan.control = LoopControl()
        return plan
    }

    /// A write costs 208 bytes: its key, its value and the overhead.
    @Test func noWriteBeginsBeyondTheBudget() throws {
        let (servers, budget) = (try SimulatedServers(), WriteBudget())
        budget.limit(to: 1_000_000, forServer: 0)
        budget.limit(to: 10 * 208, forServer: 1)
        var plan = LoopPlan(clients: 4, windowSeconds: 0.2)
        plan.budget = budget
        #expect(try run(plan, on: servers).all.counts == OperationCounts(ok: 10))
        #expect(budget.hasDelayed && budget.sentBytes == 2080 && budget.settledBytes == 2080)
        budget.limit(to: 15 * 208, forServer: 1)
        #expect(try run(plan, on: SimulatedServers()).all.counts == OperationCounts(ok: 5))
    }

    /// Each of four clients ends 19 writes inside the window of 200 ms, and one at its end.
    @Test func writesAreAcknowledgedAndReadBack() throws {
        let servers = try SimulatedServers()
        let live = LiveCounters()
        let written = try KeyValueScenario.write(servers.scenario, codec: codec, live: live)
        #expect(written.result.counts == OperationCounts(ok: 76) && written.loop.firstError == nil)
        #expect(written.result.operationsPerSecond == 380)
        #expect(written.result.response == nil)
        #expect(written.result.service?.count == 80 && written.result.service?.maximum == 0.01)
        #expect(written.ledgers.reduce(0) { $0 + $1.written.count } == servers.keyCount)
        #expect(live.counts.ok == 80)

        let read = try KeyValueScenario.read(
            servers.scenario, scenario: "kv_read", codec: codec, ledgers: written.ledgers, live: LiveCounters())
        #expect(read.result.counts == OperationCounts(ok: 76))
        #expect(read.findings.allSatisfy { $0.lost == 0 && $0.corrupt == 0 && $0.checked == 40 })

        let verified = try verify(written, servers)
        #expect(verified.checked == UInt64(servers.keyCount) && verified.lost == 0 && verified.corrupt == 0)
    }

    /// The answers at 50, 60, … 140 ms make the rate; the one at 150 is timed too. The first belongs to the warm-up.
    @Test func onlyOperationsThatEndInTheWindowCount() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds($0.number == 1 ? 40 : 10) }))
        let outcome = try run(LoopPlan(clients: 1, warmupSeconds: 0.05, windowSeconds: 0.1), on: servers)
        #expect(
            outcome.all.window == SimulatedServers.start + milliseconds(50)..<SimulatedServers.start + milliseconds(150)
        )
        #expect(outcome.all.counts == OperationCounts(ok: 10))
        #expect(outcome.all.latencies.count == 11 && outcome.all.latencies.maximum == milliseconds(10))
        #expect(servers.elapsed == milliseconds(150))
    }

    /// The third request is sent at 20 ms, and answered long after the window of 100 ms.
    @Test func aStallAcrossTheWindowsEndIsTimed() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds($0.number == 3 ? 527 : 10) }))
        let outcome = try run(LoopPlan(clients: 1, windowSeconds: 0.1), on: servers)
        #expect(outcome.all.counts == OperationCounts(ok: 2))
        #expect(outcome.all.latencies.count == 3 && outcome.all.latencies.maximum == milliseconds(527))
        #expect(outcome.all.stallSeconds == 0.08, "from the second answer to the window's end")
    }

    @Test func aLostWriteIsFound() throws {
        let servers = try SimulatedServers { $0.number == 1 ? .lose : .honest }
        let written = try write(servers)
        #expect(written.result.counts.unknown == 0)
        let verified = try verify(written, servers)
        #expect(verified.lost == 1 && !verified.examples.isEmpty)
    }

    @Test func aDamagedValueIsFound() throws {
        let servers = try SimulatedServers {
            $0.command == "GET" && $0.number % 10 == 0 ? .text("$3\r\nabc\r\n") : .honest
        }
        let read = try KeyValueScenario.read(
            servers.scenario, scenario: "kv_read", codec: codec, ledgers: try write(servers).ledgers,
            live: LiveCounters())
        #expect(read.findings.reduce(0) { $0 + $1.corrupt } == 8)
    }

    /// The operation lasts through both attempts and the pause of 2 ms between them.
    @Test func tryAgainIsRetriedWithinTheSameOperation() throws {
        let servers = try SimulatedServers { $0.number == 1 ? .text("-TRYAGAIN no leader\r\n") : .honest }
        let outcome = try run(LoopPlan(clients: 1, windowSeconds: 0.03), on: servers)
        #expect(servers.requests.map(\.time) == [0, 12, 22].map(milliseconds))
        #expect(outcome.all.counts == OperationCounts(ok: 1, retries: 1))
        #expect(outcome.all.latencies.maximum == milliseconds(22))
    }

    @Test func refusalsAndUnknownsAreCountedApart() throws {
        let servers = try SimulatedServers { request in
            switch request.number {
            case 10: .text("-ERR no\r\n")
            case 20: .text("-UNKNOWN maybe\r\n")
            case 30: .hangUp
            case 40: .text("nonsense\r\n")
            default: .honest
            }
        }
        let written = try write(servers)
        #expect(written.result.counts.error == 1 && written.result.counts.unknown == 3)
        #expect(written.loop.firstError != nil)
        let verified = try verify(written, servers)
        #expect(verified.lost == 0 && verified.corrupt == 0, "unknown outcomes are not losses")
    }

    @Test func aDeadEndpointIsLeftForTheNext() throws {
        let servers = try SimulatedServers(count: 2, .init(deaths: [0: 0]))
        let outcome = try run(LoopPlan(clients: 1, windowSeconds: 0.03), on: servers)
        #expect(servers.requests.map(\.time) == [5, 15, 25].map(milliseconds))
        #expect(servers.requests.allSatisfy { $0.server == 1 })
        #expect(outcome.all.counts == OperationCounts(ok: 2))
    }

    /// The loop looks for old operations every 20 ms.
    @Test func anOperationWithoutAnAnswerIsGivenUp() throws {
        let servers = try SimulatedServers { $0.number == 1 ? .silence : .honest }
        var plan = LoopPlan(clients: 1, windowSeconds: 1.03)
        plan.giveUpSeconds = 1
        let outcome = try run(plan, on: servers)
        #expect(servers.requests.map(\.time) == [0, 1025].map(milliseconds))
        #expect(outcome.all.counts == OperationCounts(unknown: 1) && outcome.firstError == "no answer within 1 s")
        #expect(outcome.all.latencies.maximum == milliseconds(1020), "a threshold must see what was given up")
    }

    @Test func connectionsThatNeverOpenAreCounted() throws {
        let servers = try SimulatedServers(.init(deaths: [0: 0]))
        let outcome = try run(LoopPlan(clients: 3, windowSeconds: 0.1), on: servers)
        #expect(outcome.unconnected == 3 && outcome.firstError == "the connection to 127.0.0.1:1 failed")
    }

    @Test func aReadBackFromDeadServersEndsSoon() throws {
        let written = try write(try SimulatedServers())
        let dead = try SimulatedServers(.init(deaths: [0: 0]))
        let error = #expect(throws: LoadGenError.self) {
            try KeyValueScenario.verify(
                dead.scenario, codec: codec, ledgers: written.ledgers, seconds: 120, live: LiveCounters())
        }
        #expect(error?.description.hasSuffix("within 20 s: the connection to 127.0.0.1:1 failed") == true)
    }

    // MARK: with a pace

    /// Eight clients do 400 operations a second, and 1000 are due. Each waits for a free client.
    @Test func whatIsDueWaitsWithItsClockRunning() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds(20) }))
        let plan = paced(clients: 8, seconds: 0.5, perSecond: 1000)
        let outcome = try run(plan, on: servers)
        let expected = (0..<500).map { (number: Int) in Acknowledgement.at(number, number % 8 + 20 * (number / 8 + 1)) }
        #expect(plan.control?.acknowledgements(since: 0) == expected && outcome.all.counts == OperationCounts(ok: 500))
        #expect(outcome.all.lateness.maximum == 0)
        let point = RateTrial(offeredPerSecond: 1000, outcome.all).point()
        #expect(!point.isSustained && point.response.maximum == 0.764)
    }

    /// One client needs 100 ms for each operation, and one is due every 10 ms. None waits longer than 150 ms to begin.
    @Test func nothingThatWasDueIsLeftOut() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds(100) }))
        var plan = paced(clients: 1, seconds: 0.2, perSecond: 100)
        plan.giveUpSeconds = 0.15
        let outcome = try run(plan, on: servers)
        #expect(plan.control?.acknowledgements(since: 0) == [.at(0, 100), .at(10, 200), .at(50, 300)])
        #expect(outcome.all.counts == OperationCounts(ok: 3, error: 16, unknown: 1))
        #expect(outcome.all.latencies.count == 20 && outcome.firstError?.hasPrefix("never sent") == true)
    }

    /// Fifty million operations are due, and none of them takes memory or a step of its own.
    @Test func aRateThatNobodyReachesIsCountedInBulk() throws {
        let servers = try SimulatedServers()
        var plan = paced(clients: 1, seconds: 1, perSecond: 50e6)
        plan.giveUpSeconds = 0.1
        let counts = try run(plan, on: servers).all.counts
        #expect(counts.ok + counts.error + counts.unknown == 50_000_000 && counts.ok < 120)
    }

    @Test func aLateGeneratorIsChargedToTheResponseTime() throws {
        let servers = try SimulatedServers(.init(stall: milliseconds(100)..<milliseconds(130)))
        let plan = paced(clients: 1, seconds: 0.2, perSecond: 10)
        let outcome = try run(plan, on: servers)
        #expect(plan.control?.acknowledgements(since: 0) == [.at(0, 10), .at(100, 140)])
        #expect(outcome.all.lateness.maximum == milliseconds(30))
    }
}
