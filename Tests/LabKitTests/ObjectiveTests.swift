// Tests how objectives are parsed and how measurements are checked against them.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct ObjectiveTests {
    /// A thousand operations: 985 of 2 ms, ten of 8 ms, five of 50 ms; the last of them failed.
    private static func point(failed: UInt64 = 1) -> RatePoint {
        var histogram = LatencyHistogram()
        for _ in 0..<985 { histogram.record(2_000_000) }
        for _ in 0..<10 { histogram.record(8_000_000) }
        for _ in 0..<5 { histogram.record(50_000_000) }
        return RatePoint(
            offeredPerSecond: 1000, achievedPerSecond: 990, windowSeconds: 1, response: LatencySummary(histogram),
            counts: OperationCounts(ok: 1000 - failed, error: failed), backlogPerSecond: 0, latenessP99Seconds: 0)
    }

    @Test(arguments: [
        "p99<10ms", "p50 < 3 ms", "max<=1s,errors<1%", "errors<0.1%", "rate>900", "p90<2500µs,p99<9ms,rate>=0.9k/s",
    ])
    func whatIsKeptHasNoMisses(text: String) throws {
        #expect(try Objective(parsing: text).misses(of: Self.point()).isEmpty)
    }

    @Test(arguments: ["p99<5ms", "max<49ms", "errors<0.05%", "rate>1k"])
    func whatIsMissedIsNamed(text: String) throws {
        let misses = try Objective(parsing: text).misses(of: Self.point(failed: text.hasPrefix("errors") ? 1 : 0))
        #expect(misses.count == 1 && misses[0].hasPrefix("\(text): found"), "\(misses)")
    }

    @Test func aTimeMayEqualItsLimitOnlyIfTheConditionSaysSo() throws {
        let point = Self.point(failed: 0)
        #expect(try Objective(parsing: "max<=\(point.response.maximum)s").misses(of: point).isEmpty)
        #expect(try Objective(parsing: "max<\(point.response.maximum)s").misses(of: point).count == 1)
    }

    /// Only one of the 1000 values lies beyond p99.9, so the maximum replaces that percentile.
    @Test func aPercentileOfTooFewValuesIsJudgedByTheMaximum() throws {
        #expect(Self.point().response.value(at: 0.999) == nil)
        #expect(try !Objective(parsing: "p99.9<40ms").misses(of: Self.point()).isEmpty)
        #expect(try Objective(parsing: "p99.9<60ms").misses(of: Self.point()).isEmpty)
        let misses = try Objective(parsing: "p99.9<40ms").misses(of: Self.point(failed: 0))
        #expect(misses.first?.contains("1000 latencies are too few") == true, "\(misses)")
    }

    @Test(arguments: [
        "", "p99", "p99<", "p99<10", "p0<1ms", "p101<1ms", "p999<1ms", "p9.9.9<1ms", "p(95<1ms", "avg>1ms",
        "rate>10.000", "p99>1ms", "errors<1", "rate<5", "p99<1ms,,max<1s", "p99<-1ms",
    ])
    func otherTextsAreRefused(text: String) {
        #expect(throws: LabError.self) { try Objective(parsing: text) }
    }

    @Test(arguments: [
        ("p95", 2.0), ("p(95)", 2), ("p98.4", 2), ("p98.7", 8), ("p99.5", 50), ("p100", 50), ("med", 2), ("avg", 2.3),
    ])
    func anyStatisticIsJudged(name: String, milliseconds: Double) throws {
        let point = Self.point(failed: 0)
        #expect(try Objective(parsing: "\(name)<\(milliseconds * 1.01)ms").misses(of: point).isEmpty)
        #expect(try Objective(parsing: "\(name)<\(milliseconds * 0.99)ms").misses(of: point).count == 1)
    }

    @Test func anOlderRunIsJudgedByItsNextHigherPercentile() throws {
        var point = Self.point()
        point.response.histogram = nil
        #expect(try Objective(parsing: "p95<7ms").misses(of: point).count == 1)
        #expect(try Objective(parsing: "p95<9ms").misses(of: point).isEmpty)
    }

    @Test(arguments: ["p99<1s", "avg<1s", "max<1s"]) func aLatencyWithoutSamplesIsAMiss(text: String) throws {
        var point = Self.point(failed: 0)
        point.response = LatencySummary(LatencyHistogram())
        #expect(try Objective(parsing: text).misses(of: point) == ["\(text): no latency was measured"])
    }

    /// A client may lose its connection to a frozen server before the limit is over.
    @Test func aFailedOperationKeepsNoLimitUnlessErrorsAreAllowed() throws {
        var point = Self.point()
        point.counts = OperationCounts(ok: 980, error: 10, unknown: 10)
        for text in ["max<7s", "p99<7s"] {
            let misses = try Objective(parsing: text).misses(of: point)
            #expect(misses == ["\(text): 2.00 % of the operations failed; to allow that, write \(text),errors<N%"])
        }
        for text in ["p95<7s", "max<7s,errors<5%"] { #expect(try Objective(parsing: text).misses(of: point).isEmpty) }
    }

    /// 400 operations are refused within 10 µs, and 600 take 10 ms.
    @Test(arguments: ["p30<5ms", "p50<5ms,errors<50%", "p30<5ms,errors<50%", "avg<1s", "avg<7ms,errors<50%", "rate>1"])
    func quickRefusalsKeepNoLimit(text: String) throws {
        var (point, histogram) = (Self.point(), LatencyHistogram())
        histogram.record(10_000, times: 400)
        histogram.record(10_000_000, times: 600)
        (point.response, point.counts) = (LatencySummary(histogram), OperationCounts(ok: 600, error: 400))
        #expect(try Objective(parsing: text).misses(of: point).count == 1)
        #expect(try Objective(parsing: "p30<11ms,avg<11ms,rate>1,errors<50%").misses(of: point).isEmpty)
    }

    @Test(arguments: [0, 1000] as [UInt64]) func noLimitIsKeptWithoutASuccess(refused: UInt64) throws {
        var point = Self.point()
        point.counts = OperationCounts(error: refused)
        #expect(try Objective(parsing: "p50<1s,avg<1s,errors<=100%").misses(of: point).count == 3)
    }

    @Test func ratesAreReadAsTyped() {
        let rates: [String: Double?] = [
            "20_000": 20_000, "20K/s": 20_000, "1.5m": 1.5e6, " 20 k": 20_000, "1e4": 1e4, "10.0": 10,
            "3333.3333333333335": 10_000 / 3, "125.125": 125.125, "0.500": 0.5, "10.000": nil, "12.500": nil,
            "10,000": nil, "0": nil, "-5": nil, "inf": nil, "nan": nil, "k": nil, "": nil,
        ]
        for (text, rate) in rates { #expect(Objective.rate(text) == rate, "\(text)") }
    }

    @Test func theLongestTimeIsKnown() throws {
        #expect(try Objective(parsing: "avg<2s,rate>5").responseSecondsMax == 2)
        #expect(try Objective(parsing: "p50<5ms,p99<1.5s,errors<1%").responseSecondsMax == 1.5)
        #expect(try Objective(parsing: "errors<1%").responseSecondsMax == nil)
    }
}
