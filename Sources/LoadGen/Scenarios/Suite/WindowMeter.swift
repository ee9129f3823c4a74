// Reads the servers' metrics at both ends of a window, and watches LoadGen's own threads in between. This runs on a
// separate thread, because the load uses the main thread.
import Base
import LabCluster
import LabKit
import LoadCore
import ProcessLimits

/// What a load writes. The servers label the stages of writes with the raw value.
enum WrittenKind: String {
    case keys, records
}

struct WindowMeter: ~Copyable {
    /// The first reading comes this long before the window, so that the servers' work for it stays in the warm-up.
    private static let leadSeconds: Double = 0.05
    /// LoadGen's threads end with the load, so they are read while it runs, at this interval in nanoseconds.
    private static let threadInterval: UInt64 = 250_000_000

    private let probes: [NodeProbe]
    private let watcher: LoopThread<(first: WindowReading.Scrape, generator: Bottleneck.Use?)>

    /// Call it just before the load begins.
    /// - Parameter probes: empty for servers without Strata's metrics.
    init(probes: [NodeProbe], warmupSeconds: Double) {
        self.probes = probes
        let (control, delay) = (LoopControl(), warmupSeconds - Self.leadSeconds)
        let early = delay > 0 ? nil : WindowReading.Scrape(probes)
        let due = MonotonicClock.now() + UInt64(max(0, delay) * 1e9)
        watcher = LoopThread(control) {
            Self.sleep(until: due, control)
            let first = early ?? WindowReading.Scrape(probes)
            var threads = GeneratorLoad()
            while !control.isStopping {
                threads.add(ThreadTime.all(), at: MonotonicClock.now())
                Self.sleep(until: MonotonicClock.now() + Self.threadInterval, control)
            }
            return (first, threads.busiest)
        }
    }

    /// Call it as soon as the load has ended.
    consuming func finish() -> WindowReading? {
        let last = WindowReading.Scrape(probes)
        return (try? watcher.finish()).map { WindowReading(first: $0.first, last: last, generator: $0.generator) }
    }

    private static func sleep(until due: UInt64, _ control: LoopControl) {
        while !control.isStopping, MonotonicClock.now() < due {
            MonotonicClock.sleep(until: min(due, MonotonicClock.now() + 50_000_000))
        }
    }
}

struct WindowReading {
    /// Each server's `/metrics`; empty if one did not answer.
    struct Scrape: Sendable {
        let time: UInt64
        let pages: [[UInt8]]

        init(_ probes: [NodeProbe]) { (time, pages) = (MonotonicClock.now(), NodeProbe.scrape(probes, seconds: 5)) }
    }

    let first: Scrape
    let last: Scrape
    /// Nil for a window that was too short.
    let generator: Bottleneck.Use?

    /// - Parameter clientSeconds: see ``WriteStages/clientSeconds``.
    /// - Returns: nil if a server did not answer, or counted no write.
    func stages(of kind: WrittenKind, clientSeconds: Double?) -> WriteStages? {
        guard !first.pages.isEmpty, !last.pages.isEmpty else { return nil }
        return WriteStages(
            from: StageReading(metrics: first.pages, kind: kind.rawValue),
            to: StageReading(metrics: last.pages, kind: kind.rawValue), clientSeconds: clientSeconds)
    }

    /// Returns nil for a window that was too short.
    func bottleneck(clients: Int, pace: Bottleneck.Pace, loadChanged: Bool = false) -> Bottleneck? {
        guard let generator else { return nil }
        let seconds = MonotonicClock.seconds(from: first.time, to: last.time)
        let nodes = zip(first.pages, last.pages).compactMap {
            NodeLoad(from: MetricsPage($0), to: MetricsPage($1), seconds: seconds)
        }
        // A node that is left out may have been the limit.
        let (uses, logWriteSeconds) = NodeLoad.cluster(nodes.count == last.pages.count ? nodes : [])
        return Bottleneck(
            uses: [generator] + uses, logWriteSeconds: logWriteSeconds, clients: clients, pace: pace,
            loadChanged: loadChanged)
    }
}

/// How busy LoadGen's own threads are, each between the first and the last time that it was seen.
struct GeneratorLoad {
    private typealias Sight = (time: UInt64, thread: ThreadTime)
    private var threads: [Int32: (first: Sight, last: Sight)] = [:]

    mutating func add(_ seen: [ThreadTime], at time: UInt64) {
        for thread in seen { threads[thread.id] = (threads[thread.id]?.first ?? (time, thread), (time, thread)) }
    }

    /// Nil before the second reading. A thread that lived for less than half of the time does not count.
    var busiest: Bottleneck.Use? {
        let spans = threads.values.map { (MonotonicClock.seconds(from: $0.first.time, to: $0.last.time), $0) }
        guard let longest = spans.map(\.0).max(), longest > 0 else { return nil }
        return spans.filter { $0.0 >= longest / 2 }.map { seconds, seen in
            let running = seen.last.thread.runningSeconds - seen.first.thread.runningSeconds
            let runnable = seen.last.thread.runnableSeconds - seen.first.thread.runnableSeconds
            return Bottleneck.Use(.generator, busy: (running + runnable) / seconds, running: running / seconds)
        }.max { $0.busy < $1.busy }
    }
}

extension LoopResult {
    /// The mean time of the operations that are one write and nothing else; nil if there are none.
    /// - Parameter mix: nil for batches of records.
    func writeSeconds(of mix: KeyValueMix? = nil) -> Double? {
        guard mix?.modify ?? 0 == 0 else { return nil }
        var latencies = kinds.isEmpty ? all.latencies : LatencyHistogram()
        for kind in OperationKind.writes where !kinds.isEmpty { latencies.merge(kinds[kind.rawValue].latencies) }
        return latencies.count > 0 ? latencies.mean / 1e9 : nil
    }
}
