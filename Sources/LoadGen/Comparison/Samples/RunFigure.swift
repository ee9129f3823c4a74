// The figures that a comparison takes from the report of one run.
import LabKit

enum RunFigure: Equatable, Sendable {
    // These come from the first row of a load. Processor time and memory are those of all servers together.
    case rate, p50, p99, p999, meanLatency, processor, residentMemory, peakMemory, anonymousMemory
    // These are the costs of one operation, for all servers together.
    case userTime, kernelTime, contextSwitches, pageFaults, systemCalls, syncs, diskFlushes, diskBytes, networkBytes
    /// A quantile of the latencies of one kind of operation in a mix.
    case latency(of: String, quantile: Double)
    /// The mean time of one write in a stage.
    case stage(String)
    /// The processor time of LoadGen and its client library for one operation.
    case generatorProcessor
    /// The median time without an acknowledged write around a fault.
    case gap
    /// The longest time in which a load got no answer.
    case longestGap
    /// The longest time to recover after the rate fell; all the time observed if the servers did not recover.
    case recovery
    // These measure a memtable in the process of LoadGen.
    case memtablePuts, memtableGets, memtableFree, memtableMemory

    var quantity: Quantity {
        switch self {
        case .rate, .memtablePuts, .memtableGets: .rate
        case .p50, .p99, .p999, .meanLatency, .latency, .stage, .gap, .longestGap, .recovery, .memtableFree: .latency
        case .processor, .userTime, .kernelTime, .generatorProcessor: .cost
        case .contextSwitches, .pageFaults, .systemCalls, .syncs, .diskFlushes: .count
        case .diskBytes, .networkBytes: .bytes
        case .residentMemory, .peakMemory, .anonymousMemory, .memtableMemory: .memory
        }
    }

    /// In the unit of ``quantity``; nil if the run does not have it.
    /// - Parameter load: the name of a load, which is also that of its first row; nil for the run's first row.
    func value(in report: RunReport, load: String? = nil) -> Double? {
        let first = report.scenarios.first { load == nil || $0.scenario == load }
        func scenario(_ name: String) -> ScenarioResult? { report.scenarios.first { $0.scenario == name } }
        func mebibytes(_ bytes: UInt64?) -> Double? { bytes.map { Double($0) / 1_048_576 } }
        // A paced load counts from the moment at which an operation was due.
        let (cost, latency) = (first?.cost, first?.response ?? first?.service)
        switch self {
        case .rate: return first?.operationsPerSecond
        case .p50: return Self.milliseconds(at: 0.5, of: latency)
        case .p99: return Self.milliseconds(at: 0.99, of: latency)
        case .p999: return Self.milliseconds(at: 0.999, of: latency)
        case .meanLatency: return latency.map { $0.mean * 1000 }
        case .processor: return cost?.cpuSeconds.map { $0 * 1e6 }
        case .userTime: return cost?.comparableSeconds(\.userSeconds).map { $0 * 1e6 }
        case .kernelTime: return cost?.comparableSeconds(\.kernelSeconds).map { $0 * 1e6 }
        case .contextSwitches: return cost?.kernel?.contextSwitches
        case .pageFaults: return cost?.kernel?.pageFaults
        case .systemCalls: return cost?.kernel?.systemCalls
        case .syncs: return cost?.syncs
        case .diskFlushes: return cost?.kernel?.diskFlushes
        case .diskBytes: return cost?.deviceBytes
        case .networkBytes: return cost?.kernel?.networkBytes
        case .latency(let kind, let quantile):
            let row = report.scenarios.dropFirst().first { $0.operation == kind }
            return Self.milliseconds(at: quantile, of: row?.response ?? row?.service)
        case .stage(let name):
            return first?.stages?.parts.first { $0.stage == name }.map { $0.meanSeconds * 1000 }
        case .generatorProcessor: return first?.generatorSecondsPerOperation.map { $0 * 1e6 }
        case .residentMemory: return mebibytes(cost?.memory?.residentBytes)
        case .peakMemory: return mebibytes(cost?.memory?.peakResidentBytes)
        case .anonymousMemory: return mebibytes(cost?.memory?.anonymousBytes)
        case .gap: return report.failover.flatMap { Sample($0.trials.map { $0.gapSeconds * 1000 }).median }
        case .longestGap:
            let series = report.series?.scenarios.first { $0.scenario == first?.scenario }
            return series.map { 1000 * ($0.gaps?.map(\.seconds).max() ?? AnswerGap.secondsMin) }
        case .recovery:
            // A run can't tell a shorter time from none, and a ratio needs one above zero.
            return first?.course?.slowestRecovery.map { max(10, 1000 * $0.secondsAtLeast) }
        case .memtablePuts: return scenario("skiplist_hash_put_random")?.operationsPerSecond
        case .memtableGets: return scenario("skiplist_hash_get_random")?.operationsPerSecond
        case .memtableFree: return scenario("skiplist_free")?.service.map { $0.mean * 1000 }
        case .memtableMemory: return mebibytes(scenario("skiplist_free")?.residentBytes)
        }
    }

    static func milliseconds(at quantile: Double, of latency: LatencySummary?) -> Double? {
        latency.map { $0.value(at: quantile).map { $0 * 1000 } ?? SideOutcome.tooFewLatencies }
    }
}
