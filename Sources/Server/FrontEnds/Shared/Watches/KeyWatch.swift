// A watch as a front end holds it. Each batch passes the caller's rates and permissions before it leaves, and so does
// each progress notice: a watch must never outlive its caller's right to read the whole range.
import AccessControl
import Cluster
package import KeyValue
import NIOCore
import Synchronization

/// One open watch of one event loop. It is closed when it is released.
package final class KeyWatch: Sendable {
    /// Nil once the watch is closed. A failure is a `WatchEnd` or an ``AccessRefusal``, and closes the watch.
    package typealias Next = Result<WatchBatch?, any Error>

    /// How long a batch waits before it asks again whether the rates have capacity.
    private static let pacingPause: TimeAmount = .milliseconds(20)

    /// The first revision that the watch reports; nil if it follows ``revision``.
    let start: UInt64?
    private let watcher: Watcher
    private let range: KeyRange
    private let caller: Caller
    private let needsConfirmation: Bool
    private let loop: any EventLoop
    private let mailbox: OpenRequests.Mailbox
    private let isClosed: Atomic<Bool> = Atomic(false)
    /// The events through this revision were counted against the rates.
    private let counted: Atomic<UInt64> = Atomic(0)

    fileprivate init(
        _ watcher: Watcher, for query: WatchQuery, _ consistency: ReadConsistency, caller: Caller,
        loop: any EventLoop, mailbox: OpenRequests.Mailbox
    ) {
        self.watcher = watcher
        (start, range) = (query.from, query.range)
        self.caller = caller
        self.loop = loop
        self.mailbox = mailbox
        needsConfirmation = caller.needsConfirmation(for: consistency)
    }

    deinit { close() }

    /// The store's revision when the watch was opened.
    package var revision: UInt64 { watcher.revision }

    /// Asks for a batch without events. It follows all events that this node has applied so far. Any thread may call
    /// it.
    func requestProgress() { watcher.requestProgress() }

    /// Gives back the last batch's events from the revision of one of them on, so that a reader without capacity holds
    /// nothing. They come again, and count against the rates once.
    func rewind(to revision: UInt64) { watcher.rewind(to: revision) }

    /// Ends the watch. Any thread may call it.
    package func close() {
        isClosed.store(true, ordering: .relaxed)
        watcher.close()
    }

    /// Asks for the next batch. Call it on the watch's event loop, and not again until `completion` runs there.
    package func next(_ completion: @escaping (Next) -> Void) {
        watcher.next(
            mailbox.callback { [self] (result: Result<WatchBatch, WatchEnd>) in
                switch result {
                case .success(let batch): pace(batch, since: nil, completion)
                case .failure(.closed): completion(.success(nil))
                case .failure(let end): fail(end, completion)
                }
            })
    }

    /// Waits until the rates have capacity for the batch.
    private func pace(_ batch: WatchBatch, since begun: UInt64?, _ completion: @escaping (Next) -> Void) {
        let limits = caller.authenticator.limits
        let paid = counted.load(ordering: .relaxed)
        let last = batch.events.last?.record.modRevision ?? 0
        guard limits.countsBytes, last > paid, !isClosed.load(ordering: .relaxed),
            let refusal: AccessRefusal = limits.admit(
                requests: 0, bytes: .limited(batch.byteCount(after: paid)), host: caller.origin.host, user: caller.user)
        else {
            counted.store(max(paid, last), ordering: .relaxed)
            return confirm(batch, completion)
        }
        let now = caller.authenticator.clock.now()
        guard now - (begun ?? now) < RateTable.debtNanosecondsMax else { return fail(refusal, completion) }
        loop.assumeIsolated().scheduleTask(in: Self.pacingPause) { self.pace(batch, since: begun ?? now, completion) }
    }

    private func confirm(_ batch: WatchBatch, _ completion: @escaping (Next) -> Void) {
        guard needsConfirmation, !caller.isConfirmed else { return release(batch, completion) }
        caller.whenConfirmed(
            mailbox.callback { [self] (refusal: AccessRefusal?) in
                if let refusal { fail(refusal, completion) } else { release(batch, completion) }
            })
    }

    private func release(_ batch: WatchBatch, _ completion: (Next) -> Void) {
        guard !isClosed.load(ordering: .relaxed) else { return completion(.success(nil)) }
        do throws(AccessRefusal) {
            try caller.require(.read, keys: range)
        } catch {
            return fail(error, completion)
        }
        completion(.success(batch))
    }

    private func fail(_ error: any Error, _ completion: (Next) -> Void) {
        close()
        completion(.failure(error))
    }
}

extension KeyDispatcher {
    /// The newest revision that this node has applied; 0 before it has started.
    package var appliedRevision: UInt64 { (try? findStore().get())?.watches?.revision ?? 0 }

    /// Opens a watch. The front end counts this request, in the metrics and against the rates.
    /// - Parameter completion: runs on the event loop, perhaps inside the call. It fails with a `WatchEnd` or an
    ///   ``AccessRefusal``.
    package func watch(
        _ query: WatchQuery, consistency: ReadConsistency, caller: Caller,
        completion: @escaping (Result<KeyWatch, any Error>) -> Void
    ) {
        do throws(AccessRefusal) {
            try caller.require(.read, keys: query.range)
        } catch {
            return completion(.failure(error))
        }
        typealias Opening = Result<Watcher, WatchEnd>
        let opened = mailbox.callback { [loop, mailbox] (result: Result<Opening, RequestError>) in
            completion(
                Result {
                    KeyWatch(
                        try result.mapError { WatchEnd.failed($0) }.get().get(), for: query, consistency,
                        caller: caller, loop: loop, mailbox: mailbox)
                })
        }
        // A watcher that arrives after the deadline is released, which closes it.
        guard let pending = PendingRequests.shared.begin(.read, answer: opened) else { return }
        switch findStore() {
        case .success(let store): store.watch(query, consistency: consistency) { pending.resolve(.success($0)) }
        case .failure(let error): pending.resolve(.failure(error))
        }
    }
}

extension WatchBatch {
    /// The size of the keys and values of the events after a revision.
    fileprivate func byteCount(after revision: UInt64) -> Int {
        events.reduce(0) { $1.record.modRevision > revision ? $0 + $1.payloadBytes : $0 }
    }
}

extension KeyEvent {
    /// The size of the key and the values.
    fileprivate var payloadBytes: Int { record.key.count + record.value.count + (previous?.value.count ?? 0) }
    /// About the size of the encoded event.
    var estimatedBytes: Int { payloadBytes + 128 }
}
