// Measures the parts of the store through its public API: the skip list, the log, then tables in the page cache.
// Differences show the cost of a part: an absent key costs the Bloom filter, and a present key also costs one block.
import Base
import Benchmark

/// db_bench's keys: a big-endian number, padded.
struct BenchmarkKey {
    private(set) var bytes = [UInt8](repeating: 0x30, count: 16)

    mutating func set(_ number: Int) {
        bytes.withUnsafeMutableBytes { $0.storeBytes(of: UInt64(number).bigEndian, as: UInt64.self) }
    }
}

/// A pseudo-random number below `bound` that is the same in every run.
func scattered(_ number: Int, below bound: Int) -> Int {
    var random = SeededRandom(seed: UInt64(number), stream: 0)
    return random.below(bound)
}

let entries = 100_000
let value = [UInt8](repeating: 0x5A, count: 100)

let benchmarks: @Sendable () -> Void = {
    // Take few samples: each repeats the setup, which costs more than most measurements.
    Benchmark.defaultConfiguration = .init(
        metrics: [.wallClock, .throughput], scalingFactor: .kilo, maxDuration: .seconds(1), maxIterations: 20)
    skipList()
    writeAheadLog()
    tables()
    bloomFilter()
}
