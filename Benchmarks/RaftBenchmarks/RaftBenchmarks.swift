// The Raft core alone, see Trio.
import Benchmark
import Raft
import RaftTrio

let benchmarks: @Sendable () -> Void = {
    Benchmark.defaultConfiguration = .init(
        metrics: [.wallClock, .throughput], scalingFactor: .one, maxDuration: .seconds(2), maxIterations: 20_000)

    // Three cases: one entry; many proposals at once, as on a host under load; many entries in one proposal.
    for (count, proposals) in [(1, 1), (1, 64), (100, 1)] {
        let title = "three cores commit \(count * proposals) entries, \(count) in a proposal"
        Benchmark(title) { benchmark in
            var trio = Trio()
            let entries = [ProposedEntry](repeating: ProposedEntry(kind: .data, byteCount: 100), count: count)
            let before = try trio.commit(entries)
            benchmark.startMeasurement()
            var last = before
            for _ in benchmark.scaledIterations { last = try trio.commit(entries, proposals: proposals) }
            benchmark.stopMeasurement()
            precondition(last > before, "the leader commits what it is given")
        }
    }
}
