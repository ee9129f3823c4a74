// The open loop in simulated time: writes are timed from their due time, failed ones move to the next node, and the gap
// of an outage is measured. Unless a test says otherwise, each answer takes 10 ms.
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.exclusive) struct OpenLoopTests {
    private let codec = KeyValueCodec(seed: 12, valueBytes: 32)
    private let control = OpenLoopControl()
    private static let tryAgain = SimulatedServers.Answer.text("-TRYAGAIN no leader\r\n")

    private var acknowledged: [Acknowledgement] { control.acknowledgements(since: 0).sorted { $0.due < $1.due } }

    private func run(_ plan: OpenLoopPlan) throws -> OpenLoopOutcome {
        try OpenLoop.run(plan, codec: codec, control: control, live: LiveCounters())
    }

    @Test func plannedWritesAreAllAcknowledged() throws {
        let servers = try SimulatedServers(count: 3)
        let outcome = try run(servers.openLoop(writes: 90, perSecond: 500, connections: 4))
        #expect(acknowledged == (0..<90).map { Acknowledgement.at(2 * $0, 2 * $0 + 10) })
        #expect(outcome.counts == OperationCounts(ok: 90) && outcome.lateness.maximum == 0)
        #expect(outcome.response.count == 90 && outcome.response.maximum == milliseconds(10))
        #expect(outcome.ledger.written.count == 90 && servers.keyCount == 90)
        #expect(servers.requests.map(\.server) == (0..<90).map { $0 % 3 }, "writes go to every node in turn")
    }

    @Test func randomArrivalsAreSentWhenTheyAreDue() throws {
        let servers = try SimulatedServers()
        var plan = servers.openLoop(writes: 100, perSecond: 500)
        plan.arrivals = .poisson(seed: 4)
        _ = try run(plan)
        var schedule = ArrivalSchedule(.poisson(seed: 4), perSecond: 500, start: 0)
        let dues = (0..<100).map { _ -> UInt64 in
            defer { schedule.advance() }
            return schedule.due
        }
        #expect(servers.requests.map(\.time) == dues)
    }

    @Test func aStoppedLoopFinishesWhatItHasBegun() throws {
        let servers = try SimulatedServers { [control] request in
            if request.number == 10 { control.stop() }
            return .honest
        }
        let outcome = try run(servers.openLoop(writes: 1000, perSecond: 500))
        #expect(outcome.counts == OperationCounts(ok: 10) && servers.elapsed == milliseconds(28))
    }

    /// The first server has the writes of 42 and 48 ms when it dies. They are sent again after a pause of 2 ms.
    @Test func writesMoveOnWhenAServerDies() throws {
        let servers = try SimulatedServers(count: 3, .init(deaths: [0: milliseconds(50)]))
        let outcome = try run(servers.openLoop(writes: 100, perSecond: 500))
        #expect(outcome.counts == OperationCounts(ok: 100, retries: 2))
        #expect(acknowledged.filter { $0.waited != milliseconds(10) } == [.at(42, 62), .at(48, 62)])
    }

    /// No server accepts writes from 300 to 600 ms. The timeline shows the gap, and response times include the wait.
    @Test func anOutageIsSeenAndWaitingCounts() throws {
        let outage = milliseconds(300)..<milliseconds(600)
        let script = SimulatedServers.Script(
            answer: { outage.contains($0.time) ? Self.tryAgain : .honest }, answerTime: { $0.time + milliseconds(1) })
        let servers = try SimulatedServers(count: 2, script)
        let outcome = try run(servers.openLoop(writes: 90, perSecond: 100, connections: 8))
        #expect(outcome.counts.ok == 90 && outcome.counts.error == 0 && outcome.counts.unknown == 0)
        let gap = AcknowledgementTimeline(control.acknowledgements(since: 0).map(\.completed)).gap(
            afterFaultAt: SimulatedServers.start + outage.lowerBound, observedUntil: servers.now())
        #expect(gap.seconds == 0.31 && !gap.isCensored, "from the answer at 291 ms to the one at 601 ms")
        // The first write of the outage is tried at 598 ms, and again 33 ms later.
        #expect(acknowledged[30] == .at(300, 632) && outcome.response.maximum == milliseconds(332))
    }

    /// The pause doubles from 2 to 32 ms. The loop looks for old writes every 20 ms.
    @Test func whatIsAlwaysRefusedIsGivenUp() throws {
        let script = SimulatedServers.Script(answer: { _ in Self.tryAgain }, answerTime: { $0.time + milliseconds(1) })
        let servers = try SimulatedServers(count: 2, script)
        var plan = servers.openLoop(writes: 1, perSecond: 1)
        plan.giveUpSeconds = 0.1
        let outcome = try run(plan)
        #expect(servers.requests.map(\.time) == [0, 3, 8, 17, 34, 67, 100].map(milliseconds))
        #expect(servers.requests.map(\.server) == [0, 1, 0, 1, 0, 1, 0])
        #expect(control.failed == [.at(0, 120)])
        #expect(outcome.counts == OperationCounts(error: 1, retries: 6), "the servers said that nothing was done")
    }

    @Test func aSilentServerIsLeftAfterOneAttempt() throws {
        let servers = try SimulatedServers(count: 2, .init(answer: { $0.server == 0 ? .silence : .honest }))
        var plan = servers.openLoop(writes: 1, perSecond: 1)
        plan.attemptSeconds = 0.1
        #expect(try run(plan).counts == OperationCounts(ok: 1, retries: 1))
        #expect(acknowledged == [.at(0, 132)])
    }

    @Test func whatIsNeverAnsweredIsUnknown() throws {
        let servers = try SimulatedServers { _ in .silence }
        var plan = servers.openLoop(writes: 1, perSecond: 1)
        (plan.attemptSeconds, plan.giveUpSeconds) = (0.1, 0.1)
        #expect(try run(plan).counts == OperationCounts(unknown: 1))
        #expect(control.failed == [.at(0, 120)])
    }

    @Test func aLateGeneratorIsChargedToTheResponseTime() throws {
        let servers = try SimulatedServers(.init(stall: milliseconds(100)..<milliseconds(130)))
        let outcome = try run(servers.openLoop(writes: 3, perSecond: 10))
        #expect(acknowledged == [.at(0, 10), .at(100, 140), .at(200, 210)])
        #expect(outcome.lateness.maximum == milliseconds(30) && outcome.response.maximum == milliseconds(40))
    }

    /// Both loops on the real clock and over TCP. They end with their keys, not with a time.
    @Test func writesOverTCPAreReadBack() throws {
        let server = try ScriptedServer(ServerScript())
        defer { server.stop() }
        var plan = OpenLoopPlan(
            endpoints: [server.address], connectionsPerEndpoint: 4, writesPerSecond: 5000, keys: 0..<200)
        (plan.attemptSeconds, plan.giveUpSeconds) = (100, 100)
        let load = OpenLoopThread(plan, codec: codec, control: control, live: LiveCounters())
        let waited = Result { try eventually("all writes are acknowledged") { acknowledged.count == 200 } }
        let outcome = try load.finish()
        try waited.get()
        let reads = KeyValuePlan(
            endpoints: [server.address], target: "a test", clients: 4, threads: 1, warmupSeconds: 0, windowSeconds: 1,
            seed: 5)
        let found = try KeyValueScenario.verify(
            reads, codec: codec, ledgers: [outcome.ledger], seconds: 100, live: LiveCounters())[0]
        #expect(found.checked == 200 && found.lost == 0 && found.corrupt == 0)
    }
}
