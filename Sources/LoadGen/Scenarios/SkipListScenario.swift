// Measures the memtable's skip list alone: one thread puts and gets entries of 16 + 100 bytes, in key order or at
// random, with or without the hash index. This is a lower bound for the store's cost.
import Base
import LabKit
import LoadCore
import Memory
import Storage

/// One list that is filled and then read.
struct SkipListScenario {
    var entries: Int
    var isRandom = false
    var hasIndex = false

    private static let keyBytes = 16
    private static let valueBytes = 100

    /// The four lists of a suite.
    /// - Parameter isShort: all but the first get a tenth of the entries.
    static func all(isShort: Bool) -> [SkipListScenario] {
        let entries = isShort ? 100_000 : 1_000_000
        return [
            Self(entries: 1_000_000), Self(entries: entries, isRandom: true), Self(entries: entries, hasIndex: true),
            Self(entries: entries, isRandom: true, hasIndex: true),
        ]
    }

    /// - Returns: one result for put, one for get.
    func run(seed: UInt64, live: LiveCounters) throws(LoadGenError) -> [ScenarioResult] {
        let capacity = SkipList.bytesNeeded(keyBytes: Self.keyBytes, valueBytes: Self.valueBytes) * entries + 1 << 20
        // Reads have an order of their own: in the order of the puts they would walk straight through the arena.
        let (puts, gets) = (order(seed: seed, stream: 0), order(seed: seed, stream: 1))
        let value = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.valueBytes, alignment: 8)
        defer { value.deallocate() }
        value.initializeMemory(as: UInt8.self, repeating: 0x5A)
        let bytes = UnsafeRawBufferPointer(value)
        do {
            if hasIndex {
                let list = try IndexedSkipList(capacity: capacity, source: try PageSource(.arena), seed: 1)
                let put = try time("put", puts, live) { list.put($0, sequence: $1, value: bytes) }
                guard list.hasWorkingIndex else { throw LoadGenError.failed("the skip list's hash index gave up") }
                return [put, try time("get", gets, live) { list.sequence(of: $0) == $1 }]
            }
            let list = try SkipList(capacity: capacity, source: try PageSource(.arena), seed: 1)
            let put = try time("put", puts, live) { list.insert(key: $0, sequence: $1, kind: .put, value: bytes) }
            var hint: SkipListNode = 0
            let get = try time("get", gets, live) { key, sequence in
                let node = isRandom ? list.find(key) : list.find(key, hint: &hint)
                // The sequence proves that it is this entry; reading it touches the node, as a reader would.
                return node != 0 && list.sequence(of: node) == sequence
            }
            return [put, get]
        } catch {
            throw error as? LoadGenError ?? .failed("no memory for the skip list: \(error)")
        }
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
        _ operation: String, _ numbers: [UInt32], _ live: LiveCounters, _ body: (UnsafeRawBufferPointer, UInt64) -> Bool
    ) throws(LoadGenError) -> ScenarioResult {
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
        let seconds = MonotonicClock.seconds(from: start, to: MonotonicClock.now())
        live.add(ok: UInt64(done))
        guard done == entries else { throw .failed("the skip list could \(operation) \(done) of \(entries) entries") }
        return result(operation, seconds)
    }

    private func result(_ operation: String, _ seconds: Double) -> ScenarioResult {
        let rate = Double(entries) / seconds
        let how = (isRandom ? "at random" : "in key order") + (hasIndex ? ", with the hash index" : "")
        return ScenarioResult(
            scenario: "skiplist_\(hasIndex ? "hash_" : "")\(operation)\(isRandom ? "_random" : "")",
            operation: operation,
            title: "1 thread, \(NumberText.grouped(UInt64(entries))) entries of 16 + 100 B, \(how)",
            loop: .inProcess, clients: 1, windowSeconds: seconds, counts: OperationCounts(ok: UInt64(entries)),
            operationsPerSecond: rate, payloadBytesPerSecond: rate * Double(Self.keyBytes + Self.valueBytes))
    }
}
