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

    private func run(_ plan: ClosedLoopPlan) throws -> ClosedLoopOutcome<KeyValueWriter> {
        let writer = KeyValueWriter(codec: codec, keys: 0..<1000, clients: plan.clients, seed: 1)
        return try ClosedLoop.run(plan, writer, live: LiveCounters())
    }

    /// Each of four clients ends 19 writes inside the window of 200 ms, and one at its end.
    @Test func writesAreAcknowledgedAndReadBack() throws {
        let servers = try SimulatedServers()
        let live = LiveCounters()
        let written = try KeyValueScenario.write(servers.scenario, codec: codec, live: live)
        #expect(written.result.counts == OperationCounts(ok: 76) && written.firstError == nil)
        #expect(written.result.operationsPerSecond == 380)
        #expect(written.result.response == nil)
        #expect(written.result.service?.count == 80 && written.result.service?.maximum == 0.01)
        #expect(written.ledgers.reduce(0) { $0 + $1.written.count } == servers.keyCount)
        #expect(live.snapshot.counts.ok == 80)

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
        let outcome = try run(servers.closedLoop(clients: 1, warmupSeconds: 0.05, windowSeconds: 0.1))
        #expect(
            outcome.window == SimulatedServers.start + milliseconds(50)..<SimulatedServers.start + milliseconds(150))
        #expect(outcome.counts == OperationCounts(ok: 10))
        #expect(outcome.service.count == 11 && outcome.service.maximum == milliseconds(10))
        #expect(servers.elapsed == milliseconds(150))
    }

    /// The third request is sent at 20 ms, and answered long after the window of 100 ms.
    @Test func aStallAcrossTheWindowsEndIsTimed() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds($0.number == 3 ? 527 : 10) }))
        let outcome = try run(servers.closedLoop(clients: 1, windowSeconds: 0.1))
        #expect(outcome.counts == OperationCounts(ok: 2))
        #expect(outcome.service.count == 3 && outcome.service.maximum == milliseconds(527))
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

    /// The operation lasts through both attempts and the pause of 5 ms between them.
    @Test func tryAgainIsRetriedWithinTheSameOperation() throws {
        let servers = try SimulatedServers { $0.number == 1 ? .text("-TRYAGAIN no leader\r\n") : .honest }
        let outcome = try run(servers.closedLoop(clients: 1, windowSeconds: 0.03))
        #expect(servers.requests.map(\.time) == [0, 15, 25].map(milliseconds))
        #expect(outcome.counts == OperationCounts(ok: 1, retries: 1))
        #expect(outcome.service.maximum == milliseconds(25))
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
        #expect(written.firstError != nil)
        let verified = try verify(written, servers)
        #expect(verified.lost == 0 && verified.corrupt == 0, "unknown outcomes are not losses")
    }

    @Test func aDeadEndpointIsLeftForTheNext() throws {
        let servers = try SimulatedServers(count: 2, .init(deaths: [0: 0]))
        let outcome = try run(servers.closedLoop(clients: 1, windowSeconds: 0.03))
        #expect(servers.requests.map(\.time) == [5, 15, 25].map(milliseconds))
        #expect(servers.requests.allSatisfy { $0.server == 1 })
        #expect(outcome.counts == OperationCounts(ok: 2))
    }

    /// The loop looks for old operations every 50 ms.
    @Test func anOperationWithoutAnAnswerIsGivenUp() throws {
        let servers = try SimulatedServers { $0.number == 1 ? .silence : .honest }
        var plan = servers.closedLoop(clients: 1, windowSeconds: 1.055)
        plan.giveUpSeconds = 1
        let outcome = try run(plan)
        #expect(servers.requests.map(\.time) == [0, 1050].map(milliseconds))
        #expect(outcome.counts == OperationCounts(unknown: 1) && outcome.firstError == "no answer within 1 s")
    }

    // MARK: with a pace

    /// Eight clients do 400 operations a second, and 1000 are due. Each waits for a free client.
    @Test func whatIsDueWaitsWithItsClockRunning() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds(20) }))
        var plan = servers.closedLoop(clients: 8, windowSeconds: 0.5)
        plan.pace = Pace(arrivals: .uniform, perSecond: 1000)
        let outcome = try run(plan)
        let expected = (0..<500).map { (number: Int) in Acknowledgement.at(number, number % 8 + 20 * (number / 8 + 1)) }
        #expect(outcome.done == expected && outcome.failed.isEmpty)
        #expect(outcome.service.maximum == milliseconds(20) && outcome.lateness.maximum == 0)
        let point = RateTrial(1000, [outcome]).point()
        #expect(!point.isSustained && point.response.maximum == 0.764)
    }

    /// One client needs 100 ms for each operation, and one is due every 10 ms. None waits longer than 150 ms to begin.
    @Test func nothingThatWasDueIsLeftOut() throws {
        let servers = try SimulatedServers(.init(answerTime: { $0.time + milliseconds(100) }))
        var plan = servers.closedLoop(clients: 1, windowSeconds: 0.2)
        plan.pace = Pace(arrivals: .uniform, perSecond: 100)
        plan.giveUpSeconds = 0.15
        let outcome = try run(plan)
        #expect(outcome.done == [.at(0, 100), .at(10, 200), .at(50, 300)])
        let ends: [(dues: ClosedRange<Int>, time: Int)] = [(2...4, 200), (6...14, 300), (15...19, 350)]
        #expect(outcome.failed == ends.flatMap { end in end.dues.map { Acknowledgement.at($0 * 10, end.time) } })
        #expect(outcome.counts == OperationCounts(ok: 1, error: 16, unknown: 1))
    }

    @Test func aLateGeneratorIsChargedToTheResponseTime() throws {
        let servers = try SimulatedServers(.init(stall: milliseconds(100)..<milliseconds(130)))
        var plan = servers.closedLoop(clients: 1, windowSeconds: 0.2)
        plan.pace = Pace(arrivals: .uniform, perSecond: 10)
        let outcome = try run(plan)
        #expect(outcome.done == [.at(0, 10), .at(100, 140)])
        #expect(outcome.lateness.maximum == milliseconds(30) && outcome.service.maximum == milliseconds(10))
    }
}
