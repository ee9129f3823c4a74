// Arena allocation and latency recording, which almost every operation pays for; and the exposition of metrics.
import Memory
import Telemetry

private let series = 100

let smallPaths = [
    HotPath(name: "arena-allocate", count: 20_000) {
        let arena = try Arena(capacity: 1 << 20, source: PageSource(.arena))
        return { _ in if arena.allocate(bytes: 64) == 0 { arena.reset() } }
    },
    HotPath(name: "record-latency", count: 20_000) {
        let latencies = Histogram()
        return { number in latencies.record(nanoseconds: UInt64(number) * 997) }
    },
    HotPath(name: "write-100-metrics", count: 50) {
        let registry = MetricsRegistry()
        for number in 0..<series {
            registry.counter("strata_things_total", help: "Things.", labels: [("kind", "\(number)")]).increment()
        }
        return { _ in precondition(registry.exposition().utf8.count > series) }
    },
]
