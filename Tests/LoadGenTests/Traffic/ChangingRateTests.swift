// Ramps, steps and bursts in simulated time: what arrives at the server, what the course says, and the time to recover.
import ArgumentParser
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.exclusive) struct ChangingRateTests {
    /// A server that does 500 operations a second, one after the other.
    private static let serial = SimulatedServers.Script(
        answerTime: { max($0.time, $0.previousAnswer) + milliseconds(2) })

    private func profile(_ text: String, duration: Double? = nil) throws -> RateProfile {
        try RateProfile(parsing: text, duration: duration, usualSeconds: 5)
    }

    private func plan(_ arguments: [String]) throws -> SuitePlan {
        let command = try RunCommand.parse(arguments)
        var plan = try command.options.plan(command.kind, command: [])
        try command.adjust(&plan)
        return plan
    }

    private func run(_ text: String, on servers: SimulatedServers, clients: Int = 16) throws -> (LoopResult, LoadCourse)
    {
        let profile = try profile(text)
        var load = servers.openLoop(writes: 100_000, perSecond: 1, connections: clients)
        load.loop.pace = Pace(arrivals: .uniform, perSecond: profile.meanPerSecond, profile: profile)
        (load.loop.windowSeconds, load.loop.attemptSeconds) = (profile.seconds, .infinity)
        let result = try load.run().result
        return (result, try #require(result.all.course).course(of: profile.phases))
    }

    private func arrivalsBySecond(_ servers: SimulatedServers, seconds: Int) -> [Int] {
        let times = servers.requests.map { Int($0.time / 1_000_000_000) }
        return (0..<seconds).map { second in times.count { $0 == second } }
    }

    @Test func aRampAndABurstArriveAsPlanned() throws {
        let servers = try SimulatedServers()
        let (_, course) = try run("0..400:4s,0:1s,100:1s,600:1s", on: servers)
        let planned = [50, 150, 250, 350, 0, 100, 600]
        #expect(zip(arrivalsBySecond(servers, seconds: 7), planned).allSatisfy { abs($0 - $1) <= 1 })
        #expect(course.intervals.reduce(0) { $0 + Int($1.due) } == servers.requests.count)
        #expect(course.parts.map(\.phase) == [0, 0, 0, 0, 0, 0, 1, 2, 3])
        #expect(course.rateReached().isReached && !course.hadQueue)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>) func randomArrivalsFollowTheProfileAfterTheWarmUp(seed: UInt64)
        throws
    {
        let profile = try profile("20k..10k:1s,40k:1s")
        // One of two threads.
        let pace = Pace(arrivals: .poisson(seed: seed), perSecond: profile.meanPerSecond / 2, profile: profile)
        var schedule = ArrivalSchedule(pace, warmupSeconds: 1, start: 0)
        var counts = [0.0, 0, 0]
        while schedule.due != .max {
            counts[Int(schedule.due / 1_000_000_000)] += 1
            schedule.advance()
        }
        #expect(zip(counts, [10_000.0, 7500, 20_000]).allSatisfy { abs($0 / $1 - 1) < 0.05 })
    }

    @Test func givingUpABurstSkipsNothingOfTheNextPhase() throws {
        let profile = try profile("1m:100ms,10:10s")
        let pace = Pace(arrivals: .uniform, perSecond: profile.meanPerSecond, profile: profile)
        var (schedule, skipped) = (ArrivalSchedule(pace, warmupSeconds: 0, start: 0), 0)
        while schedule.due < milliseconds(150) { skipped += schedule.skip(before: milliseconds(150)) }
        #expect(abs(skipped - 100_000) <= 1 && schedule.due <= milliseconds(201))
    }

    /// The burst leaves 500 operations, and the server gains 400 a second on them.
    @Test func theTimeToRecoverIsThatOfTheQueue() throws {
        let (_, course) = try run("100:1s,1000:1s,100:3s", on: SimulatedServers(Self.serial))
        let recovery = try #require(course.recoveries.first)
        #expect(course.recoveries.count == 1 && recovery.atSeconds == 2)
        #expect(abs(try #require(recovery.seconds) - 1.25) < 0.04)
        #expect(abs(course.parts[1].reachedPerSecond - 500) < 3 && abs(Int(course.parts[1].waiting) - 500) < 3)
        let verdict = course.rateReached()
        #expect(verdict.isReached && verdict.detail.contains("but late") && course.hadQueue)
        let twice = try #require(LoadCourse(merging: [course, course]))
        #expect(twice.recoveries.first?.seconds == recovery.seconds && twice.parts[1].due == 2 * course.parts[1].due)
    }

    @Test(arguments: [("1000:1s,100:3s", 1.25), ("1000:1s,0:2s", 1), ("100:1s,400:1s,100:1s", 0)])
    func otherFallsAreTimedToo(text: String, seconds: Double) throws {
        let (_, course) = try run(text, on: SimulatedServers(Self.serial))
        #expect(abs(try #require(course.recoveries.first?.seconds) - seconds) < 0.04)
    }

    @Test(arguments: ["100:1s,1000:1s,100:1s", "1000:1s,490:2s"])
    func aQueueThatIsLeftIsNoRecovery(text: String) throws {
        let (_, course) = try run(text, on: SimulatedServers(Self.serial))
        let recovery = try #require(course.recoveries.first)
        #expect(recovery.seconds == nil && recovery.text.contains("did not recover"))
        #expect(!course.rateReached().isReached)
    }

    @Test func aQueueThatIsGivenUpInAPauseIsNoRecovery() throws {
        let (_, course) = try run("10:1s,0:15s", on: SimulatedServers { _ in .silence })
        #expect(course.intervals.last?.waiting == 0)
        #expect(try #require(course.recoveries.first).seconds == nil)
    }

    @Test func aPauseWithoutAQueueTakesNoTimeToRecover() throws {
        #expect(try run("10:1s,0:100s", on: SimulatedServers()).1.recoveries.first?.seconds == 0)
    }

    @Test(arguments: [("400..0:1s,300:1s", 0), ("400..100:1s,100:1s", 1), ("100..400:1s,300:1s", 1)])
    func aRiseAfterARampDownIsNoFall(text: String, falls: Int) throws {
        #expect(try run(text, on: SimulatedServers()).1.recoveries.count == falls)
    }

    @Test func aServerThatStaysSlowHasNotRecovered() throws {
        let script = SimulatedServers.Script(answerTime: { $0.time + milliseconds($0.number > 150 ? 6 : 2) })
        let (_, course) = try run("100:1s,300:1s,100:2s", on: SimulatedServers(script))
        #expect(try #require(course.recoveries.first).seconds == nil)
    }

    @Test func fastNewOperationsDoNotHideAnOldQueue() throws {
        let burst = milliseconds(1000)..<milliseconds(2000)
        let script = SimulatedServers.Script(
            answerTime: { burst.contains($0.time) ? milliseconds(2500) : $0.time + milliseconds(2) })
        let (_, course) = try run("20:1s,50:1s,20:2s", on: SimulatedServers(script), clients: 64)
        #expect(abs(try #require(course.recoveries.first?.seconds) - 0.5) < 0.04)
    }

    @Test func aLaterStallIsNotTheBursts() throws {
        let stall = milliseconds(4000)..<milliseconds(4300)
        let script = SimulatedServers.Script(
            answerTime: { (stall.contains($0.time) ? stall.upperBound : $0.time) + milliseconds(2) })
        let (_, course) = try run("100:1s,300:1s,100:3s", on: SimulatedServers(script))
        #expect(course.recoveries.first?.seconds == 0)
    }

    @Test func aRampBeyondTheServerSaysWhereItFellBehind() throws {
        let (result, course) = try run("0..1000:3s", on: SimulatedServers(Self.serial))
        let verdict = course.rateReached()
        #expect(!verdict.isReached && verdict.detail.contains("fell behind") && verdict.detail.contains("most 500/s"))
        #expect(RateTrial(offeredPerSecond: 500, result.all).point().misses.isEmpty, "the generator kept up")
    }

    @Test func tooFewClientsForAShortBurstAreNamed() throws {
        let (few, _) = try run("20:5s,1000:500ms,20:5s", on: SimulatedServers(), clients: 4)
        #expect(few.clientCheck(rate: 700 / 10.5)?.voidsRun == true)
        let (enough, _) = try run("20:5s,1000:500ms,20:5s", on: SimulatedServers(), clients: 32)
        #expect(enough.clientCheck(rate: 700 / 10.5) == nil)
    }

    @Test func thePhasesGiveTheWindowUnlessADurationRepeatsThem() throws {
        let once = try plan(["produce", "--rate", "1k:2s, 20k:500ms, 1k..0:1"])
        #expect(once.writeSeconds == 3.5 && once.workload?.rate == 12_500 / 3.5)
        #expect(once.workload?.text(in: once).contains("rate: 1000:2s,20000:0.5s,1000..0:1s\n") == true)
        #expect(
            try plan(["kv_a", "--rate", "1k..2k", "--duration", "30"]).workload?.rateProfile?.argument
                == "1000..2000:30s")
        #expect(try profile("10:2s,0..100:2s", duration: 7).argument == "10:2s,0..100:2s,10:2s,0..50:1s")
    }

    @Test(arguments: [
        "1k:", ":5s", "1k:5s,2k", "1k..2k..3k:1s", "0:5s", "-5:1s", "1k:nan", "nan:1s", "1k:1e30", "60m:1s", "1k:1s:2s",
        "..", "1k:1h,2k:1h", "1k:20ms",
    ])
    func aWrongRateIsRefused(text: String) {
        #expect(throws: LoadGenError.self) { try plan(["kv_a", "--rate=\(text)"]) }
    }
}
