// The deadlines of the requests that tasks make. Keys and record batches have theirs on their event loops, which need
// no lock. The engine answers through a callback on its own thread.
import Base
package import Cluster
import NIOCore
import NIOPosix
import Synchronization
import Tracing

/// The requests in flight of all front ends. The answer or the deadline resolves each exactly once.
package final class PendingRequests: Sendable {
    /// Requests in flight; one more is refused as unavailable.
    package static let requestsMax = 65_536
    /// The interval between checks for expired deadlines.
    static let sweepMilliseconds: Int64 = 50
    /// The deadline of a request that names none.
    package static let defaultMilliseconds: Int64 = 10_000
    /// The longest time-out that a client may request.
    package static let millisecondsMax: Int64 = 300_000

    /// Says what a client may conclude when its request's deadline passes.
    package enum Kind: Sendable {
        /// Nothing was changed; ask again.
        case read
        /// It may still be applied.
        case write

        var timeout: RequestError {
            switch self {
            case .read: .unavailable("the node did not answer in time; try again")
            case .write: .unknown("the node did not answer in time; read before you write again")
            }
        }
    }

    /// The way to answer one request.
    package struct Request<Value: Sendable>: Sendable {
        fileprivate let owner: PendingRequests
        fileprivate let number: UInt64

        /// Passes the answer on, unless the request is resolved already. Any thread may call it.
        package func resolve(_ result: Result<Value, RequestError>) {
            guard let entry = owner.table.withLock({ $0.remove(number) }) else { return }
            let waiter = entry.waiter as AnyObject as? Callback<Value>
            assert(waiter != nil, "a number belongs to one request")
            waiter?.answer(result)
        }
    }

    /// Lets one table hold requests whose answers have different types.
    private protocol Waiter: AnyObject, Sendable {
        func fail(_ error: RequestError)
    }

    private final class Callback<Value>: Waiter {
        let answer: @Sendable (Result<Value, RequestError>) -> Void

        init(_ answer: @escaping @Sendable (Result<Value, RequestError>) -> Void) { self.answer = answer }

        func fail(_ error: RequestError) { answer(.failure(error)) }
    }

    private struct Entry: Expiring {
        let deadline: UInt64
        let kind: Kind
        let waiter: any Waiter
    }

    /// The table of this process's listeners.
    package static let shared = PendingRequests(group: SharedPortLoops.group)

    private let table: Mutex<DeadlineTable<Entry>> = Mutex(DeadlineTable())
    /// Runs the sweeps.
    private let loop: any EventLoop

    init(group: any EventLoopGroup) { loop = group.next() }

    /// Registers a request. If too many are in flight, calls `answer` with a failure and returns nil.
    package func begin<Value: Sendable>(
        _ kind: Kind, within milliseconds: Int64 = PendingRequests.defaultMilliseconds,
        answer: @escaping @Sendable (Result<Value, RequestError>) -> Void
    ) -> Request<Value>? {
        let timeout = UInt64(clamping: min(milliseconds, Self.millisecondsMax)) * 1_000_000
        let entry = Entry(deadline: MonotonicClock.now() + timeout, kind: kind, waiter: Callback(answer))
        let (number, mustSweep) = table.withLock { table in
            (table.count < Self.requestsMax ? table.insert(entry) : nil, table.claimSweep())
        }
        if mustSweep { scheduleSweep() }
        if let number { return Request(owner: self, number: number) }
        answer(.failure(.unavailable("\(Self.requestsMax) requests are in flight already; try again")))
        return nil
    }

    /// Runs `start`, which must hand its callback to the engine, and waits for the answer or the deadline.
    /// - Parameter end: fails the request at once when it is reached.
    package func run<Value: Sendable>(
        _ kind: Kind, within milliseconds: Int64 = PendingRequests.defaultMilliseconds,
        until end: StreamEnd? = nil, start: (@escaping @Sendable (Result<Value, RequestError>) -> Void) -> Void
    ) async -> Result<Value, RequestError> {
        // The span covers the engine's time: for a write, until it is committed and applied, here or at the leader.
        let span = InstrumentationContext.startPart(kind == .write ? "commit" : "read")
        defer {
            span?.end()
            end?.forget()
        }
        return await withCheckedContinuation { continuation in
            let request = begin(kind, within: milliseconds) { (answer: Result<Value, RequestError>) in
                continuation.resume(returning: answer)
            }
            guard let request else { return }
            end?.whenReached { request.resolve(.failure(.unavailable("the call is over"))) }
            start { request.resolve($0) }
        }
    }

    private func scheduleSweep() {
        loop.scheduleTask(in: .milliseconds(Self.sweepMilliseconds)) { [weak self] in
            guard let self else { return }
            let (expired, mustSweep) = table.withLock { ($0.sweep(now: MonotonicClock.now()), $0.claimSweep()) }
            if mustSweep { scheduleSweep() }
            for entry in expired { entry.waiter.fail(entry.kind.timeout) }
        }
    }
}
