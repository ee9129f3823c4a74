// Measures a memtable alone: one thread puts and gets entries of 16 + 100 bytes, and frees the memtable. The server's
// memtable has the hash index and takes write batches; the plain skip list is measured beside it, key by key. This is a
// lower bound for the store's cost.
import Base
package import LabKit
package import LoadCore
import Memory
import Storage

/// One kind of list, which is filled again and again, and read at the end.
package struct SkipListScenario {
    var allocator: AllocatorKind
    /// The least time of the puts, and of the gets. One list is always filled and read.
    var seconds = 0.0
    var isRandom = false
    var hasIndex = false
    /// About what a server's memtable of 64 MiB holds.
    var entries = RunEnvironment.isDebugBuild ? 10_000 : 400_000

    private static let keyBytes = 16
    private static let valueBytes = 100
    /// The puts of one batch, as if each of the suite's usual clients had sent one.
    private static let batchPuts: Int = 64

    /// What was timed so far.
    private struct Tally {
        var puts = Timing()
        var gets = Timing()
        var frees = LatencyHistogram()
        /// Only the first list counts, because the allocator gives later ones the same pages again.
        var residentBytes: UInt64?
    }

    private struct Timing {
        var operations = 0
        var seconds = 0.0
        /// The time of each pass over all entries.
        var passes: [Double] = []

        mutating func addPass(operations: Int, seconds: Double) {
            self.operations += operations
            self.seconds += seconds
            if passes.count < SkipListScenario.passesMax { passes.append(seconds) }
        }
    }

    /// Enough passes to estimate their scatter.
    private static let passesMax: Int = 1000

    /// Measures the rows of the skip list.
    /// - Parameters:
    ///   - allocator: the value of `--allocator`.
    ///   - seconds: the least time of the random puts on the server's memtable, and of its random gets.
    ///   - isHeadlineOnly: measures only those two, and the time to free the memtable.
    package static func run(
        allocator: String, seconds: Double, isHeadlineOnly: Bool, seed: UInt64, live: LiveCounters
    ) throws(LoadGenError) -> [ScenarioResult] {
        let kind = try LoadGenError.wrapping(OptionValue.allocator(allocator)) { .usage("\($0)") }
        var lists = [Self(allocator: kind, seconds: seconds, isRandom: true, hasIndex: true)]
        if !isHeadlineOnly {
            lists.append(Self(allocator: kind, seconds: seconds / 4, hasIndex: true))
            lists += [Self(allocator: kind), Self(allocator: kind, isRandom: true)]
        }
        var results: [ScenarioResult] = []
        for list in lists { results += try list.run(seed: seed, live: live) }
        return results
    }

    /// About how long ``run(allocator:seconds:isHeadlineOnly:seed:live:)`` takes.
    package static func expectedSeconds(_ seconds: Double, isHeadlineOnly: Bool) -> Double {
        isHeadlineOnly ? 2 * seconds + 0.5 : 2.5 * seconds + 1.5
    }

    /// - Returns: a result for put and one for get; for the server's memtable with random keys also one for freeing.
    private func run(seed: UInt64, live: LiveCounters) throws(LoadGenError) -> [ScenarioResult] {
        // Reads have an order of their own: in the order of the puts they would walk straight through the memory.
        let (puts, gets) = (order(seed: seed, stream: 0), order(seed: seed, stream: 1))
        var tally = Tally()
        do {
            while tally.gets.operations == 0 {
                let used = try fillOneList(puts: puts, gets: gets, &tally, live)
                tally.frees.record(MonotonicClock.now() - used)
            }
        } catch {
            throw error as? LoadGenError ?? .failed("no memory for the skip list: \(error)")
        }
        return [result("put", tally.puts), result("get", tally.gets)] + (hasIndex && isRandom ? [freeing(tally)] : [])
    }

    /// Fills a new list, and reads it if the puts have run for `seconds`.
    /// - Returns: the moment before the list is freed.
    private func fillOneList(
        puts: [UInt32], gets: [UInt32], _ tally: inout Tally, _ live: LiveCounters
    ) throws -> UInt64 {
        let capacity = SkipList.bytesNeeded(keyBytes: Self.keyBytes, valueBytes: Self.valueBytes) * entries + 1 << 20
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.valueBytes, alignment: 8)
        defer { buffer.deallocate() }
        buffer.initializeMemory(as: UInt8.self, repeating: 0x5A)
        let value = UnsafeRawBufferPointer(buffer)
        guard hasIndex else {
            let list = try SkipList(capacity: capacity, source: try PageSource(allocator), seed: 1)
            try time("put", puts, &tally.puts, live) { list.insert(key: $0, sequence: $1, kind: .put, value: value) }
            var hint: SkipListNode = 0
            while isReadingDue(tally) {
                try time("get", gets, &tally.gets, live) { key, sequence in
                    let node = isRandom ? list.find(key) : list.find(key, hint: &hint)
                    // The sequence proves that it is this entry; reading it touches the node, as a reader would.
                    return node != 0 && list.sequence(of: node) == sequence
                }
            }
            return MonotonicClock.now()
        }
        let before = ProcessFacts.residentBytes
        let list = try IndexedSkipList(capacity: capacity, source: try PageSource(allocator), seed: 1)
        try timeBatches(of: puts, value: value, into: list, &tally.puts, live)
        guard list.hasWorkingIndex else { throw LoadGenError.failed("the skip list's hash index stopped working") }
        if tally.frees.count == 0, let before, let after = ProcessFacts.residentBytes, after > before {
            tally.residentBytes = after - before
        }
        while isReadingDue(tally) {
            // The sequence proves that it is this entry.
            var expected = Self.sequences(of: gets, after: puts).makeIterator()
            try time("get", gets, &tally.gets, live) { key, _ in list.sequence(of: key) == expected.next() }
        }
        return withExtendedLifetime(list) { MonotonicClock.now() }
    }

    /// The sequence that each of the gets must find. Batches number their puts in order, from 1.
    private static func sequences(of gets: [UInt32], after puts: [UInt32]) -> [UInt64] {
        var byEntry = [UInt64](repeating: 0, count: puts.count)
        for (position, entry) in puts.enumerated() { byEntry[Int(entry)] = UInt64(position) + 1 }
        return gets.map { byEntry[Int($0)] }
    }

    private func isReadingDue(_ tally: Tally) -> Bool {
        tally.puts.seconds >= seconds && (tally.gets.operations == 0 || tally.gets.seconds < seconds)
    }

    /// Returns all entry numbers, in order or shuffled.
    func order(seed: UInt64, stream: UInt64) -> [UInt32] {
        var random = SeededRandom(seed: seed, stream: stream)
        let numbers = 0..<UInt32(entries)
        return isRandom ? numbers.shuffled(using: &random) : Array(numbers)
    }

    /// Calls `body` with the key and the sequence number of each entry. Every call must succeed.
    @inline(__always)  // a call through a closure would be a large part of a get
    private func time(
        _ operation: String, _ numbers: [UInt32], _ timing: inout Timing, _ live: LiveCounters,
        _ body: (UnsafeRawBufferPointer, UInt64) -> Bool
    ) throws(LoadGenError) {
        try Interruption.check()
        var key = [UInt8](repeating: 0, count: Self.keyBytes)
        var done = 0
        let start = MonotonicClock.now()
        key.withUnsafeMutableBytes { key in
            for number in numbers {
                key.storeBytes(of: UInt64(number).bigEndian, toByteOffset: 8, as: UInt64.self)
                done += body(UnsafeRawBufferPointer(key), UInt64(number) + 1) ? 1 : 0
            }
        }
        timing.addPass(operations: done, seconds: MonotonicClock.seconds(from: start, to: MonotonicClock.now()))
        live.add(ok: UInt64(done))
        guard done == entries else {
            throw .failed("the skip list could \(operation) only \(done) of \(entries) entries")
        }
    }

    /// Times only the inserts, because a server's batches arrive encoded.
    private func timeBatches(
        of numbers: [UInt32], value: UnsafeRawBufferPointer, into list: IndexedSkipList, _ timing: inout Timing,
        _ live: LiveCounters
    ) throws {
        try Interruption.check()
        var (key, batch) = ([UInt8](repeating: 0, count: Self.keyBytes), WriteBatch())
        var seconds = 0.0
        for first in stride(from: 0, to: numbers.count, by: Self.batchPuts) {
            batch.removeAll()
            // The buffer is used only during the call.
            try key.withUnsafeMutableBytes { key in
                for number in numbers[first...].prefix(Self.batchPuts) {
                    key.storeBytes(of: UInt64(number).bigEndian, toByteOffset: 8, as: UInt64.self)
                    try batch.put(key: UnsafeRawBufferPointer(key), value: value)
                }
            }
            let start = MonotonicClock.now()
            guard list.insert(batch, firstSequence: UInt64(first) + 1) else {
                throw LoadGenError.failed("the skip list could put only \(first) of \(entries) entries")
            }
            seconds += MonotonicClock.seconds(from: start, to: MonotonicClock.now())
        }
        timing.addPass(operations: numbers.count, seconds: seconds)
        live.add(ok: UInt64(numbers.count))
    }

    private var contents: String { "\(NumberText.grouped(UInt64(entries))) entries of 16 + 100 B" }

    private func result(_ operation: String, _ timing: Timing) -> ScenarioResult {
        let rate = Double(timing.operations) / timing.seconds
        var how = (isRandom ? "at random" : "in key order") + (hasIndex ? ", with the hash index" : "")
        if hasIndex, operation == "put" { how += ", in batches of \(Self.batchPuts)" }
        var row = ScenarioResult(
            scenario: "skiplist_\(hasIndex ? "hash_" : "")\(operation)\(isRandom ? "_random" : "")",
            operation: operation, title: "1 thread, \(contents), \(how)", loop: .inProcess, clients: 1,
            windowSeconds: timing.seconds, counts: OperationCounts(ok: UInt64(timing.operations)),
            operationsPerSecond: rate, payloadBytesPerSecond: rate * Double(Self.keyBytes + Self.valueBytes))
        row.scatter = Sample(timing.passes).scatter
        return row
    }

    private func freeing(_ tally: Tally) -> ScenarioResult {
        let latency = LatencySummary(tally.frees)
        let rate = Double(latency.count) / latency.sum
        let resident = tally.residentBytes.map { ", \(NumberText.fixed(Double($0) / 1_048_576, 1)) MiB resident" }
        var result = ScenarioResult(
            scenario: "skiplist_free", operation: "free",
            title: "freeing a memtable of \(contents), put at random" + (resident ?? ""), loop: .inProcess, clients: 1,
            windowSeconds: latency.sum, counts: OperationCounts(ok: latency.count), operationsPerSecond: rate,
            payloadBytesPerSecond: rate * Double(entries * (Self.keyBytes + Self.valueBytes)))
        result.service = latency
        result.residentBytes = tally.residentBytes
        return result
    }
}
