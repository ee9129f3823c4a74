// The operations of a load. `LoopPlan` decides when they run, and a `Wire` carries them in some protocol.

/// One request, independent of any protocol. Unsafe: its pointers are valid only during the call that gets it.
package enum Request {
    case get(key: UnsafeRawBufferPointer)
    /// - Parameter expirySeconds: 0 for a key that stays.
    case put(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, expirySeconds: Int = 0)
    /// At most `limit` keys in order, from `key` on and before `end`.
    case scan(key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer, limit: Int)
    /// Keys of `keyBytes` each, back to back and in ascending order.
    case delete(keys: UnsafeRawBufferPointer, keyBytes: Int)
    /// Adds 1 to the number that a key holds.
    case increment(key: UnsafeRawBufferPointer)
    /// One record, to the route's stream.
    case append(record: UnsafeRawBufferPointer)
    /// An encoded record batch, to one of the wire's partitions.
    case produce(log: Int, number: UInt64, batch: [UInt8])
    /// A gRPC call with its encoded message.
    case call(path: String, message: [UInt8])
    /// Bytes in the server's own text protocol.
    case text([UInt8])
    /// The next operation of the client's own task; see ``TaskWire``.
    case step
}

/// The answer to a request. Unsafe: its pointers are valid only during the call that gets it.
package enum Reply {
    /// A write is done. Only a batch has an offset.
    case stored(offset: UInt64 = 0)
    /// A key's value, or the message or text that answers a call.
    case value(UnsafeRawBufferPointer)
    case missing
    /// The values that a scan found.
    case values([UnsafeRawBufferPointer])
    /// Certainly not done; it may succeed later or elsewhere.
    case tryAgain(String)
    /// Certainly not done.
    case refused(String)
    /// It may have been done.
    case unknown(String)

    /// Whether a read found its key; nil for other replies.
    var isHit: Bool? {
        switch self {
        case .value: true
        case .missing: false
        default: nil
        }
    }
}

/// The effect of a successful reply on its operation.
package enum Completion: Hashable {
    case done
    /// Done, with this weight instead of the workload's. With 0, the operation is neither counted nor timed.
    case weighing(Int)
    /// The operation goes on with another request.
    case continues
    /// The reply does not fit the request.
    case mismatch
}

/// The next operation of a workload that has recorded arrival times.
package struct RecordedArrival {
    /// When it is due, since the loop began.
    package var nanoseconds: UInt64
    /// It has waited for another operation, so the loop is not to blame if it begins late.
    package var wasHeld: Bool

    package init(nanoseconds: UInt64, wasHeld: Bool) { (self.nanoseconds, self.wasHeld) = (nanoseconds, wasHeld) }
}

/// The operations of one thread's clients, which are numbered from 0. Each client has one operation at a time.
package protocol LoopWorkload {
    /// The most bytes that `request(_:in:)` writes.
    var scratchBytes: Int { get }
    /// The count that one operation adds to the results, such as the records of a batch.
    var weight: Int { get }
    /// The number of kinds of operations that have latencies of their own; 0 if all are alike.
    var kinds: Int { get }
    /// The reason why the load must end, if there is one.
    var failure: LoadGenError? { get }
    /// Whether nothing is left to begin. The loop then ends before its window.
    var isExhausted: Bool { get }
    /// False while operations must wait for events of earlier ones.
    var isReady: Bool { get }
    /// Whether events of finished operations are still to come.
    var awaitsEvents: Bool { get }

    /// For ``Arrivals/recorded``: the operation that `begin` would choose; nil if none can begin.
    /// - Parameter nanoseconds: the time since the loop began.
    mutating func nextArrival(after nanoseconds: UInt64) -> RecordedArrival?
    /// Drops operations that were due and never began. With recorded arrivals, that is the one that
    /// `nextArrival(after:)` describes.
    /// - Returns: how many of them are of each of the `kinds`.
    mutating func dropArrivals(_ count: Int) -> [Int]
    /// Chooses the client's next operation.
    /// - Returns: its kind, below `kinds`.
    mutating func begin(_ client: Int, due: UInt64) -> Int
    /// The current request of the client's operation; asked again for each attempt.
    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request
    /// Handles a successful reply.
    mutating func complete(_ client: Int, _ reply: Reply) throws -> Completion
    /// Whether a request that may have been done can be sent again without harm. If so, it will be.
    mutating func mayRepeat(_ client: Int) -> Bool
    /// The client's operation ended without success.
    mutating func abandon(_ client: Int, mayBeApplied: Bool)
    /// Handles a reply whose number is above those of the clients, such as the events of a watch.
    mutating func observe(_ stream: Int, _ reply: Reply, at time: UInt64, window: Range<UInt64>) throws
}

extension LoopWorkload {
    package var weight: Int { 1 }
    package var kinds: Int { 0 }
    package var failure: LoadGenError? { nil }
    package var isExhausted: Bool { false }
    package var isReady: Bool { true }
    package var awaitsEvents: Bool { false }
    package func mayRepeat(_ client: Int) -> Bool { false }
    package func nextArrival(after nanoseconds: UInt64) -> RecordedArrival? { nil }
    package func dropArrivals(_ count: Int) -> [Int] { [] }

    package func observe(_ stream: Int, _ reply: Reply, at time: UInt64, window: Range<UInt64>) throws {
        throw LoadGenError.cluster("the server sent an answer that no request asked for")
    }
}
