// Limits the bytes that all load threads may send before the servers have reported their free space again. Polling
// alone would be too late: a load can fill a small server between two questions. The budget only delays operations.
import Synchronization

package final class WriteBudget: Sendable {
    private let sent: Atomic<Int> = Atomic(0)
    private let settled: Atomic<Int> = Atomic(0)
    private let lowestLimit: Atomic<Int> = Atomic(.max)
    private let hasRefused: Atomic<Bool> = Atomic(false)
    /// For each server, the value that `sent` may reach.
    private let limits: Mutex<[Int: Int]> = Mutex([:])

    /// The bytes that a server may store with a key or a record, beyond its content.
    private static let overheadBytes: Int = 128
    private static let shared: Mutex<WriteBudget?> = Mutex(nil)

    /// The budget of the loads that begin now; nil unless they go to servers that outlive the run.
    package static var current: WriteBudget? {
        get { shared.withLock { $0 } }
        set { shared.withLock { $0 = newValue } }
    }

    package init() {}

    /// The bytes of all writes so far.
    package var sentBytes: Int { sent.load(ordering: .relaxed) }
    /// The bytes of the writes that have ended.
    package var settledBytes: Int { settled.load(ordering: .relaxed) }
    /// Whether an operation had to wait.
    package var hasDelayed: Bool { hasRefused.load(ordering: .relaxed) }

    /// Lets `sentBytes` grow to `bytes`, unless another server has a lower limit.
    package func limit(to bytes: Int, forServer server: Int) {
        limits.withLock { limits in
            limits[server] = bytes
            lowestLimit.store(limits.values.min() ?? bytes, ordering: .relaxed)
        }
    }

    /// Whether another operation may begin. If not, the caller asks again later.
    package func admits() -> Bool {
        if sentBytes < lowestLimit.load(ordering: .relaxed) { return true }
        hasRefused.store(true, ordering: .relaxed)
        return false
    }

    /// Counts a write that is about to be sent.
    /// - Returns: the amount to pass to ``settle(_:)`` when the write has ended.
    package func charge(bytes: Int) -> Int {
        sent.add(bytes + Self.overheadBytes, ordering: .relaxed)
        return bytes + Self.overheadBytes
    }

    /// As ``charge(bytes:)``, for a request that may be a write.
    func charge(_ request: Request) -> Int {
        switch request {
        case .put(let key, let value, _): charge(bytes: key.count + value.count)
        case .increment(let key): charge(bytes: key.count)
        case .append(let record): charge(bytes: record.count)
        case .produce(_, _, let bytes), .call(_, let bytes), .text(let bytes): charge(bytes: bytes.count)
        // A task charges its own writes.
        case .get, .scan, .delete, .step: 0
        }
    }

    package func settle(_ amount: Int) {
        if amount > 0 { settled.add(amount, ordering: .relaxed) }
    }
}
