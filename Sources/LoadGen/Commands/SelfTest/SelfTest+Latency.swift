// Checks LoadGen's timing and statistics against scripted servers whose response times can be calculated.
import Base
import LabKit
import LabScenarios
import LoadCore

extension SelfTest {
    /// Everything that is due in the first fifth of each second is answered together at the end of that fifth.
    private static let stalling = ServerScript(serviceSeconds: 0.06, pauseSeconds: 0.2, cycleSeconds: 1)
    private static let toleranceShare = 0.05
    private static let attemptsMax = 5
    /// Enough for a 99th percentile over the cycles, and few enough that the generator is idle most of the time.
    private static let writesPerSecond = 275.0
    private static let cycles = 4.0
    /// More than the number of pending writes at the end of a pause.
    private static let connections = 80
    private static let codec = KeyValueCodec(seed: 21, valueBytes: 32)

    /// Checks that merged histograms give the same percentiles as a single one. A mean of percentiles does not.
    static func mergedHistograms() throws(LoadGenError) -> SelfTestVerdict {
        var random = SeededRandom(seed: 5)
        var one = LatencyHistogram()
        var workers = [LatencyHistogram](repeating: LatencyHistogram(), count: 4)
        for worker in workers.indices {
            // Each worker is ten times slower than the one before, as when one node is unhealthy.
            let scale = [10_000, 100_000, 1_000_000, 10_000_000][worker]
            for _ in 0..<5000 {
                let value = UInt64(1000 + random.below(scale))
                one.record(value)
                workers[worker].record(value)
            }
        }
        var merged = LatencyHistogram()
        for worker in workers { merged.merge(worker) }
        let (whole, parts) = (LatencySummary(one), LatencySummary(merged))
        let mean = workers.reduce(0.0) { $0 + Double($1.value(at: 0.5)) } / Double(workers.count) / 1e9
        return SelfTestVerdict(
            passed: whole == parts,
            detail: "the merged p50 of four workers is \(milliseconds(parts.value(at: 0.5))) ms; "
                + "the mean of their p50s would be \(milliseconds(mean)) ms")
    }

    /// Compares an open loop's percentiles with the calculated ones.
    static func responseTimes() throws(LoadGenError) -> SelfTestVerdict {
        let quantiles = [0.5, 0.9, 0.99, 1]
        return try undisturbed { () throws(LoadGenError) in
            let response = try openLoop()
            let found = quantiles.map { milliseconds(response.value(at: $0)) }.joined(separator: " / ")
            let truth = quantiles.map { milliseconds(stalling.truth(at: $0)) }.joined(separator: " / ")
            let isTrue = quantiles.allSatisfy { quantile in
                let truth = stalling.truth(at: quantile)
                return abs((response.value(at: quantile) ?? 0) - truth) <= toleranceShare * truth
            }
            return SelfTestVerdict(
                passed: isTrue, detail: "open loop p50 / p90 / p99 / max \(found) ms, true \(truth) ms")
        }
    }

    /// Retries a failed check, because other programs may have used the processors. A real error fails every time.
    private static func undisturbed(
        _ measure: () throws(LoadGenError) -> SelfTestVerdict
    ) throws(LoadGenError) -> SelfTestVerdict {
        var verdict = try measure()
        for _ in 1..<attemptsMax where !verdict.passed { verdict = try measure() }
        return verdict
    }

    /// Writes at equal intervals over whole cycles.
    private static func openLoop() throws(LoadGenError) -> LatencySummary {
        let server = try ScriptedServer(stalling)
        defer { server.stop() }
        var writes = OfferedWrites(
            [server.address], connections: connections, perSecond: writesPerSecond, keys: 0..<10_000, codec: codec)
        (writes.loop.warmupSeconds, writes.loop.windowSeconds) = (0.3, cycles * stalling.cycleSeconds)
        return LatencySummary(try writes.run().result.all.latencies)
    }

    /// Shows coordinated omission. Closed-loop clients send nothing while the server stalls, so each stall appears as
    /// only one slow operation per client.
    static func naiveMethod() throws(LoadGenError) -> SelfTestVerdict {
        let server = try ScriptedServer(stalling)
        defer { server.stop() }
        // Both ends of the window lie between pauses, so it has exactly one pause for each cycle.
        let plan = KeyValuePlan(
            route: Route(.resp, [server.address]), target: "a scripted server", clients: 8, threads: 1,
            warmupSeconds: 0.5,
            windowSeconds: 2 * stalling.cycleSeconds, seed: 3)
        let written = try KeyValueScenario.write(plan, codec: codec, live: LiveCounters())
        let (found, truth) = (written.result.service?.value(at: 0.9) ?? 0, stalling.truth(at: 0.9))
        return SelfTestVerdict(
            passed: found > 0 && found < truth / 2 && written.result.response == nil,
            detail: "closed loop p90 \(milliseconds(found)) ms for the same server, where users see "
                + "\(milliseconds(truth)) ms; LoadGen calls it service time, never response time")
    }

    /// Checks that a rate within the server's capacity counts as sustained, and a higher rate does not.
    static func rates() throws(LoadGenError) -> SelfTestVerdict {
        let capacity = 500.0
        let objective = try objective("max<10s")
        return try undisturbed { () throws(LoadGenError) in
            let server = try ScriptedServer(ServerScript(answersPerSecond: capacity))
            defer { server.stop() }
            func offer(_ rate: Double) throws(LoadGenError) -> RatePoint {
                var plan = KeyValuePlan(
                    route: Route(.resp, [server.address]), target: "a scripted server", clients: 128, threads: 1,
                    warmupSeconds: 0.2, windowSeconds: 0.8, seed: 3)
                plan.rate = rate
                let written = try KeyValueScenario.write(plan, codec: codec, live: LiveCounters())
                return RateTrial(offeredPerSecond: rate, written.loop.all).point(objective)
            }
            let (possible, impossible) = (try offer(capacity / 2), try offer(capacity * 2))
            return SelfTestVerdict(
                passed: possible.isSustained && !impossible.isSustained,
                detail: "with a capacity of \(NumberText.rate(capacity))/s, half that rate is "
                    + (possible.isSustained ? "sustained" : "refused (\(possible.misses.joined(separator: "; ")))")
                    + ", twice that rate is " + (impossible.isSustained ? "sustained" : "refused: ")
                    + impossible.misses.joined(separator: "; "))
        }
    }

    private static func objective(_ text: String) throws(LoadGenError) -> Objective {
        try LoadGenError.wrapping(Objective(parsing: text))
    }

    private static func milliseconds(_ seconds: Double?) -> String { NumberText.milliseconds(seconds) }
}
