// Requests that wait for the engine, each with a deadline, so that no client waits forever. The engine answers through
// a callback on its own thread. The answer or the deadline, whichever is first, resolves a request exactly once. All
// requests share one table and one timer, which saves scheduling a timer for each.
package import Cluster
import NIOCore
import NIOPosix
import Synchronization
import Tracing

/// The requests in flight of the HTTP and gRPC front ends, other than those for keys and record batches.
package final class PendingRequests: Sendable {
    /// Requests in flight; one more is refused as unavailable.
    package static let requestsMax = 65_536
    /// The interval between checks for expired deadlines.
    static let sweepMilliseconds: Int64 = 50
    /// The deadline of a request that names none.
    package static let defaultMilliseconds: Int64 = 10_000
    /// The longest time-out that a client may request.
    package static let millisecondsMax: Int64 = 300_000

    /// What a deadline means for a request.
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

    /// One request, resolved once. It is Sendable because its own fields are constant or behind a lock.
    package final class Request<Value: Sendable>: Expiring, @unchecked Sendable {
        package typealias Answer = Result<Value, RequestError>

        private let owner: PendingRequests
        private let kind: Kind
        private let answer: Mutex<(@Sendable (Answer) -> Void)?>

        fileprivate init(
            owner: PendingRequests, kind: Kind, deadline: NIODeadline, answer: @escaping @Sendable (Answer) -> Void
        ) {
            self.owner = owner
            self.kind = kind
            self.answer = Mutex(answer)
            super.init(deadline: deadline)
        }

        /// Passes the answer on, unless the deadline was first. Any thread.
        package func resolve(_ result: Answer) {
            guard let answer = takeAnswer() else { return }
            owner.remove(self)
            answer(result)
        }

        override func expire() {
            takeAnswer()?(.failure(kind.timeout))
        }

        private func takeAnswer() -> (@Sendable (Answer) -> Void)? {
            answer.withLock { answer in
                defer { answer = nil }
                return answer
            }
        }
    }

    /// The type-erased part of a request that the table stores.
    package class Expiring: @unchecked Sendable {
        // Sendable because `deadline` is constant and `slot` is written and read under the table's lock only.
        fileprivate let deadline: NIODeadline
        fileprivate var slot = -1

        fileprivate init(deadline: NIODeadline) {
            self.deadline = deadline
        }

        /// Fails the request because its time is over.
        func expire() {}
    }

    /// The table of this process's listeners.
    package static let shared = PendingRequests(group: MultiThreadedEventLoopGroup.singleton)

    private struct Table {
        var slots: [Expiring?] = []
        var free: [Int] = []
    }

    private let table = Mutex(Table())
    private let timer = Mutex<RepeatedTask?>(nil)

    init(group: any EventLoopGroup) {
        let period = TimeAmount.milliseconds(Self.sweepMilliseconds)
        let task = group.next().scheduleRepeatedTask(initialDelay: period, delay: period) { [weak self] task in
            guard let self else { return task.cancel() }
            self.sweep(now: .now())
        }
        timer.withLock { $0 = task }
    }

    deinit {
        timer.withLock { $0?.cancel() }
    }

    /// Registers a request. If too many are in flight, calls `answer` with a failure and returns nil.
    package func begin<Value: Sendable>(
        _ kind: Kind, within milliseconds: Int64 = PendingRequests.defaultMilliseconds,
        answer: @escaping @Sendable (Result<Value, RequestError>) -> Void
    ) -> Request<Value>? {
        let deadline = NIODeadline.now() + .milliseconds(min(milliseconds, Self.millisecondsMax))
        let request = Request(owner: self, kind: kind, deadline: deadline, answer: answer)
        let isAdmitted = table.withLock { table in
            if let slot = table.free.popLast() {
                request.slot = slot
                table.slots[slot] = request
                return true
            }
            guard table.slots.count < Self.requestsMax else { return false }
            request.slot = table.slots.count
            table.slots.append(request)
            return true
        }
        if isAdmitted { return request }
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

    private func remove(_ request: Expiring) {
        table.withLock { table in
            guard request.slot >= 0 else { return }
            table.slots[request.slot] = nil
            table.free.append(request.slot)
            request.slot = -1
        }
    }

    /// Fails the requests whose deadlines have passed.
    /// - Complexity: O(n), where n is the peak number of requests in flight.
    private func sweep(now: NIODeadline) {
        let expired = table.withLock { table -> [Expiring] in
            guard table.free.count < table.slots.count else { return [] }
            var expired: [Expiring] = []
            for case let request? in table.slots where request.deadline <= now {
                table.slots[request.slot] = nil
                table.free.append(request.slot)
                request.slot = -1
                expired.append(request)
            }
            return expired
        }
        for request in expired { request.expire() }
    }
}
