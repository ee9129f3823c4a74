// What the self-test checks within 5 % in real time, checked exactly in simulated time: the loops report the
// response times and rates that follow from a server's script.
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct ScriptedLatencyTests {
    /// Answers take 60 ms. Those that are due in the first 200 ms of a second come at 200 ms.
    private let stalling = ServerScript(serviceSeconds: 0.06, pauseSeconds: 0.2, cycleSeconds: 1)
    private let codec = KeyValueCodec(seed: 21, valueBytes: 32)

    /// Offers equally spaced writes for 1.25 s. The window is the last second.
    private func load(_ script: ServerScript, perSecond: Double, connections: Int) throws -> OfferedWrites {
        var load = try SimulatedServers(following: script).openLoop(
            writes: UInt32(perSecond * 1.25), perSecond: perSecond, connections: connections)
        (load.loop.warmupSeconds, load.loop.windowSeconds) = (0.25, 1)
        return load
    }

    private func trial(_ script: ServerScript, perSecond: Double, connections: Int) throws -> RateTrial {
        let load = try load(script, perSecond: perSecond, connections: connections)
        return RateTrial(offeredPerSecond: perSecond, try load.run().result.all)
    }

    /// Of the window's 200 writes, 160 take 60 ms. The 40 that meet the stall take 65, 70, … 260 ms.
    @Test func anOpenLoopChargesAStallToEveryWriteThatWasDue() throws {
        let load = try load(stalling, perSecond: 200, connections: 60)
        let trial = RateTrial(offeredPerSecond: 200, try load.run().result.all)
        let waited = load.acknowledged.filter { trial.tally.window.contains($0.due) }.map(\.waited).sorted()
        let stalled = stride(from: 65, through: 260, by: 5).map(milliseconds)
        #expect(waited == Array(repeating: milliseconds(60), count: 160) + stalled)
        let response = trial.point().response
        for quantile in [0.5, 0.9, 1] {
            let (found, truth) = (try #require(response.value(at: quantile)), stalling.truth(at: quantile))
            #expect(abs(found - truth) <= truth / 1000, "the histogram has three digits; quantile \(quantile)")
        }
    }

    /// With one connection, the writes wait in the generator and not at the server. The wait counts all the same.
    @Test func writesWithoutAFreeConnectionAreChargedToo() throws {
        let load = try load(stalling, perSecond: 8, connections: 1)
        _ = try load.run()
        #expect(load.acknowledged.suffix(3) == [.at(875, 935), .at(1000, 1200), .at(1125, 1260)])
    }

    /// Coordinated omission: each client sends nothing during the stall, so only one of its 15 writes is slow.
    @Test func aClosedLoopSeesAStallOncePerClient() throws {
        let servers = try SimulatedServers(following: stalling)
        let plan = LoopPlan(clients: 8, warmupSeconds: 0.25, windowSeconds: 1)
        var writer = KeyValueWriter(codec: codec, keys: 0..<1000, clients: 0..<8, seed: 3)
        let service = try LoadLoop.run(plan, &writer, to: servers.route).all.latencies
        #expect(service.count == 8 * 15 && service.maximum == milliseconds(220))
        #expect(service.cumulativeCounts(at: [milliseconds(61)]) == [8 * 14])
        #expect(service.value(at: 0.9) < milliseconds(61), "users see 160 ms")
    }

    @Test func halfOfTheCapacityIsSustained() throws {
        let point = try trial(ServerScript(answersPerSecond: 200), perSecond: 100, connections: 8).point()
        #expect(point.isSustained, "\(point.misses)")
        #expect(point.achievedPerSecond == 100 && point.backlogPerSecond == 0)
    }

    @Test func twiceTheCapacityIsNot() throws {
        let point = try trial(ServerScript(answersPerSecond: 200), perSecond: 400, connections: 8).point()
        #expect(!point.isSustained && point.achievedPerSecond == 200)
        #expect(abs(point.backlogPerSecond - 200) < 1e-6)
    }
}
