// The loops of the verbs: what each thread does, and nothing else inside the measured time. Results are counted, never
// assumed: a value of the wrong size is an error of the run.
import Base
import LabKit
import LoadCore
import Storage
import Synchronization

/// What one thread did.
struct StorageTally: Sendable {
    var operations = 0
    var found = 0
    /// The bytes of keys and values that were written or read.
    var bytes = 0
    /// A sum of bytes that were read, so that the compiler can't remove the reads.
    var touched: UInt64 = 0
    var start: UInt64 = 0
    var end: UInt64 = 0
    /// Nil unless the plan times operations. Stays empty for `mixed` and for verbs that run once.
    var latencies: LatencyHistogram?
    var failure: String?
    /// The process's memory, sampled twice a second; only for `mixed`.
    var residentBytes: [UInt64] = []

    var seconds: Double { MonotonicClock.seconds(from: start, to: end) }
}

/// Tells the writer of readwhilewriting when the last reader is done.
private final class ReaderCount: Sendable {
    private let remaining: Atomic<Int>

    init(_ count: Int) { remaining = Atomic(count) }

    var isZero: Bool { remaining.load(ordering: .relaxed) == 0 }

    func finishOne() { remaining.subtract(1, ordering: .relaxed) }
}

struct StorageBench: Sendable {
    let plan: StoragePlan
    let subject: StorageSubject

    /// The loops check the interruption flag once in `interruptionMask + 1` operations.
    private static let interruptionMask = 1023

    /// Runs a verb on its threads. The tally of readwhilewriting's writer is the last one.
    func run(_ verb: StorageVerb) -> [StorageTally] {
        defer { subject.countVerb() }
        let readers = verb.isSingle ? 1 : plan.threads
        let hasWriter = verb == .readwhilewriting
        let running = ReaderCount(readers)
        return WorkerThread.runAll(readers + (hasWriter ? 1 : 0), name: "bench") { thread in
            var tally = StorageTally()
            if plan.isTimed { tally.latencies = LatencyHistogram() }
            tally.start = MonotonicClock.now()
            do throws(StorageError) {
                if hasWriter, thread == readers {
                    try write(.overwrite, thread, beside: running, &tally)
                } else {
                    try measure(verb, thread, &tally)
                }
            } catch {
                tally.failure = error.description
            }
            tally.end = MonotonicClock.now()
            if thread < readers { running.finishOne() }
            return tally
        }
    }

    /// Returns a random stream that no verb has used since the store was opened. db_bench does the same (RocksDB issue
    /// 9632).
    func makeRandom(stream: UInt64) -> SeededRandom {
        SeededRandom(seed: plan.seed, stream: subject.verbsDone << 32 | stream)
    }

    private func measure(_ verb: StorageVerb, _ thread: Int, _ tally: inout StorageTally) throws(StorageError) {
        switch verb {
        case .fillseq, .fillrandom, .overwrite, .fillsync: try write(verb, thread, beside: nil, &tally)
        case .readrandom, .readmissing, .readwhilewriting: try get(verb, thread, &tally)
        case .mixed: try mix(thread, &tally)
        case .multireadrandom: try multiGet(thread, &tally)
        case .readseq: try readInOrder(&tally)
        case .seekrandom: try seek(thread, &tally)
        case .flush: try once(&tally) { () throws(StorageError) in try subject.store.flush() }
        case .waitforcompaction: try once(&tally) { () throws(StorageError) in try subject.settle() }
        case .dropcache: try once(&tally) { () throws(StorageError) in subject.dropPageCache() }
        case .compact: try once(&tally) { () throws(StorageError) in try tree.compact() }
        }
    }

    /// The store as an LSM tree. Only verbs that need ordered keys may use it.
    private var tree: LSMStore {
        guard let tree = subject.tree else {
            preconditionFailure(
                "a verb that needs order is refused for an engine without it before the store is opened")
        }
        return tree
    }

    private func once(_ tally: inout StorageTally, _ body: () throws(StorageError) -> Void) throws(StorageError) {
        try body()
        tally.operations = 1
    }

    /// The loop of a verb. It repeats `step`, which returns the number of operations that it made, or 0 to end.
    /// Timing costs one branch unless the run asked for it. The time of a step is divided among its operations.
    @inline(__always)
    private func loop(
        until count: Int, _ tally: inout StorageTally, _ step: (inout StorageTally) throws(StorageError) -> Int
    ) throws(StorageError) {
        let isTimed = tally.latencies != nil
        var last = MonotonicClock.now()
        while tally.operations < count {
            let made = try step(&tally)
            guard made > 0 else { return }
            if isTimed {
                let now = MonotonicClock.now()
                let each = (now - last) / UInt64(made)
                for _ in 0..<made { tally.latencies?.record(each) }
                last = now
            }
            tally.operations += made
            if tally.operations & Self.interruptionMask < made, Interruption.isRequested { return }
        }
    }

    /// Puts in key order or at random, until the plan's writes or else the `readers` are done.
    private func write(
        _ verb: StorageVerb, _ thread: Int, beside readers: ReaderCount?, _ tally: inout StorageTally
    ) throws(StorageError) {
        var random = makeRandom(stream: UInt64(thread) + 1)
        var key = StorageKeys(keyBytes: plan.keyBytes)
        var values = StorageValues(valueBytes: plan.valueBytes, seed: plan.seed)
        var batch = WriteBatch()
        let buffer = values.buffer
        let isSynced = plan.isSynced || verb == .fillsync
        // Exclude the set-up of the values from the measured time.
        tally.start = MonotonicClock.now()
        try buffer.withRaw { (buffer) throws(StorageError) in
            try loop(until: readers == nil ? plan.writes : .max, &tally) { (tally) throws(StorageError) in
                if readers?.isZero == true { return 0 }
                batch.removeAll()
                for offset in 0..<plan.batch {
                    let sequential = (tally.operations + offset) % plan.keys
                    key.set(verb == .fillseq ? sequential : random.below(plan.keys))
                    let value = UnsafeRawBufferPointer(rebasing: buffer[values.next()])
                    try key.bytes.withRaw { (key) throws(StorageError) in try batch.put(key: key, value: value) }
                }
                try subject.write(batch, isSynced: isSynced)
                tally.bytes += plan.batch * (plan.keyBytes + plan.valueBytes)
                return plan.batch
            }
        }
    }

    private func get(_ verb: StorageVerb, _ thread: Int, _ tally: inout StorageTally) throws(StorageError) {
        var random = makeRandom(stream: UInt64(thread) + 0x1000)
        // One byte more, as in db_bench: no such key was ever written.
        var key = StorageKeys(keyBytes: plan.keyBytes + (verb == .readmissing ? 1 : 0))
        let tree = subject.tree
        try loop(until: plan.reads, &tally) { (tally) throws(StorageError) in
            key.set(random.below(plan.keys))
            // Like db_bench with its PinnableSlice, this makes no copy. It touches both ends of the value, as a real
            // reader would.
            var valueBytes = 0
            let isFound = try key.bytes.withRaw { (key) throws(StorageError) in
                if let tree {
                    return try tree.withValue(of: key) { value in
                        valueBytes = value.count
                        tally.touched &+= UInt64(value.first ?? 0) &+ UInt64(value.last ?? 0)
                    }
                }
                guard let value = try subject.store.get(key) else { return false }
                valueBytes = value.count
                tally.touched &+= UInt64(value.first ?? 0) &+ UInt64(value.last ?? 0)
                return true
            }
            if isFound {
                tally.found += 1
                try check(valueBytes, &tally)
            }
            return 1
        }
    }

    /// Keys of one call of multireadrandom.
    static let multiGetKeys = 32

    private func multiGet(_ thread: Int, _ tally: inout StorageTally) throws(StorageError) {
        var random = makeRandom(stream: UInt64(thread) + 0x1000)
        var key = StorageKeys(keyBytes: plan.keyBytes)
        try loop(until: plan.reads, &tally) { (tally) throws(StorageError) in
            let keys = (0..<Self.multiGetKeys).map { _ in
                key.set(random.below(plan.keys))
                return key.bytes
            }
            for case let value? in try tree.multiGet(keys) {
                tally.found += 1
                try check(value.count, &tally)
            }
            return keys.count
        }
    }

    private func readInOrder(_ tally: inout StorageTally) throws(StorageError) {
        var entries = tree.makeIterator()
        try entries.seekToFirst()
        try loop(until: plan.reads, &tally) { (tally) throws(StorageError) in
            guard entries.isValid else { return 0 }
            try check(entries.value.count, &tally)
            try entries.next()
            return 1
        }
    }

    /// Opens a new iterator for each seek, as db_bench does, so the measurement includes that cost.
    private func seek(_ thread: Int, _ tally: inout StorageTally) throws(StorageError) {
        var random = makeRandom(stream: UInt64(thread) + 0x2000)
        var key = StorageKeys(keyBytes: plan.keyBytes)
        try loop(until: plan.reads, &tally) { (tally) throws(StorageError) in
            let number = random.below(plan.keys)
            key.set(number)
            var entries = tree.makeIterator()
            try key.bytes.withRaw { (key) throws(StorageError) in try entries.seek(key) }
            if entries.isValid, entries.key.count == plan.keyBytes, StorageKeys.number(of: entries.key) == number {
                tally.found += 1
            }
            for _ in 0..<plan.seekNexts where entries.isValid {
                tally.bytes += entries.key.count + entries.value.count
                try entries.next()
            }
            return 1
        }
    }

    /// Counts the bytes of an entry that was read, and refuses a value of the wrong size.
    func check(_ valueBytes: Int, _ tally: inout StorageTally) throws(StorageError) {
        tally.bytes += plan.keyBytes + valueBytes
        guard valueBytes == plan.valueBytes else {
            throw .invalidBatch("a value of \(valueBytes) bytes came back where \(plan.valueBytes) were written")
        }
    }
}

extension [UInt8] {
    /// As `withUnsafeBytes`, with a typed error.
    fileprivate func withRaw<Value>(
        _ body: (UnsafeRawBufferPointer) throws(StorageError) -> Value
    ) throws(StorageError) -> Value {
        try span.bytes.withUnsafeBytes { (bytes) throws(StorageError) in try body(bytes) }
    }
}
