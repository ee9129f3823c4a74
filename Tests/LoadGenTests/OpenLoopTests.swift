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
    private static let tryAgain = SimulatedServers.Answer.text("-TRYAGAIN no leader\r\n")

    @Test func plannedWritesAreAllAcknowledged() throws {
        let servers = try SimulatedServers(count: 3)
        let load = servers.openLoop(writes: 90, perSecond: 500, connections: 4)
        let outcome = try load.run()
        #expect(load.acknowledged == (0..<90).map { Acknowledgement.at(2 * $0, 2 * $0 + 10) })
        #expect(outcome.result.all.counts == OperationCounts(ok: 90) && outcome.result.all.lateness.maximum == 0)
        #expect(outcome.result.all.latencies.count == 90 && outcome.result.all.latencies.maximum == milliseconds(10))
        #expect(outcome.ledger.written.count == 90 && servers.keyCount == 90)
        #expect(servers.requests.map(\.server) == (0..<90).map { $0 % 3 }, "writes go to every node in turn")
    }

    @Test func randomArrivalsAreSentWhenTheyAreDue() throws {
        let servers = try SimulatedServers()
        var load = servers.openLoop(writes: 100, perSecond: 500)
        load.loop.pace = Pace(arrivals: .poisson(seed: 4), perSecond: 500)
        _ = try load.run()
        var schedule = ArrivalSchedule(.poisson(seed: 4), perSecond: 500, start: 0)
        let dues = (0..<100).map { _ -> UInt64 in
            defer { schedule.advance() }
            return schedule.due
        }
        #expect(servers.requests.map(\.time) == dues)
    }

    @Test func aStoppedLoopFinishesWhatItHasBegun() throws {
        let control = LoopControl()
        let servers = try SimulatedServers { request in
            if request.number == 10 { control.stop() }
            return .honest
        }
        var load = servers.openLoop(writes: 1000, perSecond: 500)
        load.loop.control = control
        let outcome = try load.run()
        #expect(outcome.result.all.counts == OperationCounts(ok: 10) && servers.elapsed == milliseconds(28))
    }

    /// The first server has the writes of 42 and 48 ms when it dies. They are sent again after a pause of 2 ms.
    @Test func writesMoveOnWhenAServerDies() throws {
        let servers = try SimulatedServers(count: 3, .init(deaths: [0: milliseconds(50)]))
        let load = servers.openLoop(writes: 100, perSecond: 500)
        let outcome = try load.run()
        #expect(outcome.result.all.counts == OperationCounts(ok: 100, retries: 2))
        #expect(load.acknowledged.filter { $0.waited != milliseconds(10) } == [.at(42, 62), .at(48, 62)])
    }

    /// No server accepts writes from 300 to 600 ms. The timeline shows the gap, and response times include the wait.
    @Test func anOutageIsSeenAndWaitingCounts() throws {
        let outage = milliseconds(300)..<milliseconds(600)
        let script = SimulatedServers.Script(
            answer: { outage.contains($0.time) ? Self.tryAgain : .honest }, answerTime: { $0.time + milliseconds(1) })
        let servers = try SimulatedServers(count: 2, script)
        let load = servers.openLoop(writes: 90, perSecond: 100)
        let outcome = try load.run()
        #expect(
            outcome.result.all.counts.ok == 90 && outcome.result.all.counts.error == 0
                && outcome.result.all.counts.unknown == 0)
        let gap = AcknowledgementTimeline(load.control.acknowledgements(since: 0).map(\.completed)).gap(
            afterFaultAt: SimulatedServers.start + outage.lowerBound, observedUntil: servers.now())
        #expect(gap.seconds == 0.31 && !gap.isCensored, "from the answer at 291 ms to the one at 601 ms")
        // The first write of the outage is tried at 598 ms, and again 33 ms later.
        #expect(load.acknowledged[30] == .at(300, 632) && outcome.result.all.latencies.maximum == milliseconds(332))
    }

    /// The pause doubles from 2 to 32 ms. The loop looks for old writes every 20 ms.
    @Test func whatIsAlwaysRefusedIsGivenUp() throws {
        let script = SimulatedServers.Script(answer: { _ in Self.tryAgain }, answerTime: { $0.time + milliseconds(1) })
        let servers = try SimulatedServers(count: 2, script)
        var load = servers.openLoop(writes: 1, perSecond: 1)
        load.loop.giveUpSeconds = 0.1
        let outcome = try load.run()
        #expect(servers.requests.map(\.time) == [0, 3, 8, 17, 34, 67, 100].map(milliseconds))
        #expect(servers.requests.map(\.server) == [0, 1, 0, 1, 0, 1, 0])
        #expect(outcome.result.all.latencies.maximum == milliseconds(120))
        #expect(
            outcome.result.all.counts == OperationCounts(error: 1, retries: 6), "the servers said that nothing was done"
        )
    }

    @Test func aSilentServerIsLeftAfterOneAttempt() throws {
        let servers = try SimulatedServers(count: 2, .init(answer: { $0.server == 0 ? .silence : .honest }))
        var load = servers.openLoop(writes: 1, perSecond: 1)
        load.loop.attemptSeconds = 0.1
        #expect(try load.run().result.all.counts == OperationCounts(ok: 1, retries: 1))
        #expect(load.acknowledged == [.at(0, 132)])
    }

    @Test func whatIsNeverAnsweredIsUnknown() throws {
        let servers = try SimulatedServers { _ in .silence }
        var load = servers.openLoop(writes: 1, perSecond: 1)
        (load.loop.attemptSeconds, load.loop.giveUpSeconds) = (0.1, 0.1)
        #expect(try load.run().result.all.counts == OperationCounts(unknown: 1))
        #expect(servers.elapsed == milliseconds(120))
    }

    @Test func aLateGeneratorIsChargedToTheResponseTime() throws {
        let servers = try SimulatedServers(.init(stall: milliseconds(100)..<milliseconds(130)))
        let load = servers.openLoop(writes: 3, perSecond: 10)
        let outcome = try load.run()
        #expect(load.acknowledged == [.at(0, 10), .at(100, 140), .at(200, 210)])
        #expect(
            outcome.result.all.lateness.maximum == milliseconds(30)
                && outcome.result.all.latencies.maximum == milliseconds(40))
    }

    /// 600 writes a second, for two seconds.
    private func clientCheck(clients: Int, _ script: SimulatedServers.Script) throws -> Check? {
        let servers = try SimulatedServers(script)
        var load = servers.openLoop(writes: 2000, perSecond: 600, connections: clients)
        load.loop.windowSeconds = 2
        return try load.run().result.clientCheck(rate: 600)
    }

    @Test func tooFewClientsAreNamedAsTheLimit() throws {
        let distant = SimulatedServers.Script(answerTime: { $0.time + milliseconds(50) })
        let check = try #require(try clientCheck(clients: 16, distant))
        #expect(check.voidsRun && check.detail.hasSuffix("not the server's; give --clients 90"))
        #expect(try clientCheck(clients: 32, distant) == nil)
    }

    @Test func aSaturatedServerIsOnlyAWarningAndAStallIsNone() throws {
        let saturated = SimulatedServers.Script(answerTime: { max($0.time, $0.previousAnswer) + milliseconds(2) })
        #expect(try clientCheck(clients: 16, saturated)?.voidsRun == false)
        let stall = milliseconds(500)..<milliseconds(800)
        let stalling = SimulatedServers.Script(
            answerTime: { (stall.contains($0.time) ? stall.upperBound : $0.time) + milliseconds(1) })
        #expect(try clientCheck(clients: 16, stalling) == nil)
    }

    /// Both schedules on the real clock and over TCP. They end with their keys, not with a time.
    @Test func writesOverTCPAreReadBack() throws {
        let server = try ScriptedServer(ServerScript())
        defer { server.stop() }
        var load = OfferedWrites([server.address], connections: 4, perSecond: 5000, keys: 0..<200, codec: codec)
        (load.loop.attemptSeconds, load.loop.giveUpSeconds) = (100, 100)
        let thread = load.start()
        let waited = Result { try eventually("all writes are acknowledged") { load.acknowledged.count == 200 } }
        let outcome = try thread.finish()
        try waited.get()
        let reads = KeyValuePlan(
            route: Route(.resp, [server.address]), target: "a test", clients: 4, threads: 1, warmupSeconds: 0,
            windowSeconds: 1, seed: 5)
        let found = try KeyValueScenario.verify(
            reads, codec: codec, ledgers: [outcome.ledger], seconds: 100, live: LiveCounters())[0]
        #expect(found.checked == 200 && found.lost == 0 && found.corrupt == 0)
    }
}
