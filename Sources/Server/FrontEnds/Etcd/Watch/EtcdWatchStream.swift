// One call of etcd's Watch. The client's requests add watches to a `WatchFeed` and remove them, and the feed's events
// become responses. Requests are answered in their order, because a client pairs each `created` with its oldest open
// request.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore

/// A Watch stream. All calls run on its connection's event loop. The end of the client's input does not end it.
final class EtcdWatchStream: WatchEncoder {
    private enum Request {
        case create(WatchOpening)
        case refuse(reason: String)
        case cancel(id: Int64)
        case progress
    }

    private static let tooManyWatches: String =
        "a stream has at most \(EtcdWatchLimits.watchesMax) watches; cancel some, or watch a prefix instead"
    /// Clients open the stream again after this status, and sign in again for it.
    private static let credentialsEnded: RPCError = RPCError(
        code: .unavailable, message: "the stream's credentials are no longer valid; sign in again and resume")

    private let caller: Caller
    private let acceptsNoHistory: Bool
    private let shared: EtcdWatches
    private let feed: WatchFeed
    private let outbox: WatchOutbox
    private let admission: WatchAdmission
    /// Nil once the stream is over.
    private var onEnd: (() -> Void)?

    private var requests: CircularBuffer<Request> = CircularBuffer(initialCapacity: 1)
    private var isInputPaused: Bool = false
    /// As in etcd, a watch that has fallen behind the history keeps its ID until the client cancels it.
    private var compactedIDs: Set<Int64> = []
    private var nextID: Int64 = 0

    /// - Parameter onEnd: runs after the stream has finished its call.
    init(
        _ call: EtcdCallID, headers: EtcdHeaders, caller: Caller, transport: any EtcdTransport, in shared: EtcdWatches,
        onEnd: @escaping () -> Void
    ) {
        self.caller = caller
        self.shared = shared
        self.onEnd = onEnd
        acceptsNoHistory = headers.acceptsNoHistory
        feed = WatchFeed(in: shared.pump)
        outbox = WatchOutbox(call, transport: transport, feed: feed, in: shared)
        admission = WatchAdmission(for: caller, on: shared.loop)
        feed.open(for: self)
        guard headers.requiresLeader else { return }
        shared.pump.leaderless.add(feed, seconds: EtcdWatchLimits.leaderlessSecondsMax) { self.end(EtcdError.noLeader) }
    }

    private var isOpen: Bool { onEnd != nil }

    // MARK: The call

    var wantsMessage: Bool { !isInputPaused }

    func receive(_ message: [UInt8]) {
        guard isOpen else { return }
        let request: WatchRequest?
        do throws(RPCError) {
            request = try WatchRequest.read(message)
        } catch {
            return end(error)
        }
        switch request {
        case .create(let creation)?:
            if !acceptsNoHistory, let failure = shared.node.historyFailure { return end(failure) }
            requests.append(begin(creation, bytes: message.count))
        case .cancel(let id)?: requests.append(.cancel(id: id))
        case .progress?: requests.append(.progress)
        case nil: return
        }
        isInputPaused = requests.count >= EtcdWatchLimits.requestsMax
        feed.requestPass()
    }

    /// Says that the transport may have capacity again.
    func resume() {
        if feed.isStalled { feed.requestPass() }
    }

    /// Ends the stream because the node stops.
    func drain() { end(EtcdError.stopped) }

    /// Lets go of everything, because the call is gone.
    func close() {
        guard onEnd.take() != nil else { return }
        feed.close()
        outbox.close()
        admission.close()
        requests.removeAll()
    }

    private func end(_ failure: RPCError) {
        guard let onEnd else { return }
        outbox.finish(with: failure)
        close()
        onEnd()
    }

    // MARK: A pass of the pump

    func hasCapacity() -> Bool { outbox.isFree() }

    /// Sends what waits, and then the answers that are ready.
    func write() {
        outbox.drain()
        while isOpen, let request = requests.first, outbox.isFree(), answer(request) {
            _ = requests.popFirst()
        }
        feed.answerProgressRequests { outbox.send(WatchResponse(id: WatchResponse.noWatch, revision: $0)) }
        if isInputPaused, requests.count < EtcdWatchLimits.requestsMax {
            isInputPaused = false
            outbox.resumeInput()
        }
    }

    func flush() { outbox.flush() }

    // MARK: Requests

    private func begin(_ creation: WatchCreation, bytes: Int) -> Request {
        if let problem = creation.problem { return .refuse(reason: problem) }
        let opening = WatchOpening(creation)
        admission.enqueue(bytes: bytes) { [weak self, caller, shared] in
            opening.begin(for: caller, in: shared) { self?.feed.requestPass() }
        }
        return .create(opening)
    }

    var hasAnswerReady: Bool {
        if case .create(let opening)? = requests.first { return opening.result != nil }
        return !requests.isEmpty
    }

    /// The store's revision, for a response after which nobody resumes.
    private var revision: UInt64 { max(shared.keys.appliedRevision, 1) }

    /// - Returns: false if the request has to wait for the engine.
    private func answer(_ request: Request) -> Bool {
        switch request {
        case .create(let opening):
            guard let result = opening.result else { return false }
            confirm(opening.creation, result)
        case .refuse(let reason): refuse(reason)
        case .cancel(let id):
            // etcd does not answer for an ID that it does not know.
            guard isInUse(id) else { break }
            feed.remove(id: id)
            compactedIDs.remove(id)
            outbox.send(WatchResponse(id: id, revision: revision, isCanceled: true))
        case .progress: feed.requestProgress(pendingMax: EtcdWatchLimits.requestsMax)
        }
        return true
    }

    private func confirm(_ creation: WatchCreation, _ result: Result<KeyWatch, any Error>) {
        if creation.id != 0, isInUse(creation.id) {
            return refuse("mvcc: duplicate watch ID provided on the WatchStream")
        }
        guard feed.watches.count < EtcdWatchLimits.watchesMax else { return refuse(Self.tooManyWatches) }
        switch result {
        case .success(let source):
            let id = self.id(for: creation)
            feed.add(source, id: id, selection: creation.selection, notices: creation.wantsNotices ? .whenIdle : .never)
            outbox.send(WatchResponse(id: id, revision: source.revision, isCreated: true))
        case .failure(let error):
            switch WatchFailure(error) {
            case .compacted(let oldestRevision):
                let id = self.id(for: creation)
                outbox.send(WatchResponse(id: id, revision: revision, isCreated: true))
                sendCanceled(id, served: (creation.query.from ?? 1) - 1, oldestRevision: oldestRevision)
            case .refused(let reason): refuse(reason)
            // A stream with watches was signed in once, and its client can renew that only on a new stream.
            case .signedOut(let reason): if feed.watches.isEmpty { refuse(reason) } else { end(Self.credentialsEnded) }
            case .endsStream(let status): end(status)
            }
        }
    }

    private func isInUse(_ id: Int64) -> Bool { feed.watches[id] != nil || compactedIDs.contains(id) }

    private func id(for creation: WatchCreation) -> Int64 {
        guard creation.id == 0 else { return creation.id }
        while isInUse(nextID) { nextID += 1 }
        defer { nextID += 1 }
        return nextID
    }

    private func refuse(_ reason: String) {
        outbox.send(
            WatchResponse(
                id: WatchResponse.noWatch, revision: revision, isCreated: true, isCanceled: true, cancelReason: reason))
    }

    // MARK: Events

    func send(_ batch: WatchBatch, of watch: WatchCursor, isLarge: Bool) -> Bool {
        // Without history, a put has no version.
        if !acceptsNoHistory, batch.events.contains(where: { $0.kind == .put && $0.record.version == 0 }) {
            end(EtcdError.historyIsOff)
            return false
        }
        let encoded = shared.encode(batch.events, for: watch.selection)
        outbox.send(encoded, to: watch.id, through: batch.revision)
        return !encoded.parts.isEmpty
    }

    func sendProgress(_ revision: UInt64, of watch: WatchCursor) {
        outbox.send(WatchResponse(id: watch.id, revision: revision))
    }

    func streamDidStall() { end(EtcdError.timedOut) }

    func watchDidEnd(_ watch: WatchCursor, with error: any Error) {
        switch WatchFailure(error) {
        case .compacted(let oldestRevision):
            sendCanceled(watch.id, served: watch.served, oldestRevision: oldestRevision)
        case .refused(let reason): sendCanceled(watch.id, served: watch.served, reason: reason)
        case .signedOut: end(Self.credentialsEnded)
        case .endsStream(let status): end(status)
        }
    }

    /// The header says how far the watch has come, so that a client which resumes from it skips nothing.
    private func sendCanceled(_ id: Int64, served: UInt64, oldestRevision: UInt64 = 0, reason: String = "") {
        if oldestRevision > 0, compactedIDs.count < EtcdWatchLimits.watchesMax { compactedIDs.insert(id) }
        outbox.send(
            WatchResponse(
                id: id, revision: min(max(served, 1), revision), isCanceled: true, compactRevision: oldestRevision,
                cancelReason: reason))
    }
}
