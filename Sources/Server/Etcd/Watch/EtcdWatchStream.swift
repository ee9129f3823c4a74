// One call of etcd's Watch: many watches, each a cursor in the engine. Requests are answered in their order, because a
// client pairs each `created` with its oldest open request. A watch asks for its next batch only when the stream has
// sent everything and has room, so a client that does not read costs cursors, not queues. Each watch must send each of
// its events once and in order, or an end.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore

/// A Watch stream. All calls run on its connection's event loop. The end of the client's input does not end it.
final class EtcdWatchStream {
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
    private let shared: WatchLoop
    private let outbox: WatchOutbox
    private let admission: WatchAdmission
    /// Nil once the stream is over.
    private var onEnd: (() -> Void)?
    private var isAttended: Bool = false

    private var requests: CircularBuffer<Request> = CircularBuffer(initialCapacity: 1)
    private var isInputPaused: Bool = false
    private var watches: [Int64: EtcdWatch] = [:]
    /// As in etcd, a watch that has fallen behind the history keeps its ID until the client cancels it.
    private var compactedIDs: Set<Int64> = []
    private var nextID: Int64 = 0
    private var progress: StreamProgress = StreamProgress()

    // A watch waits for a batch, or is in one of these three.
    private var toPull: [EtcdWatch] = []
    /// They have reached the limit that a progress request has set.
    private var stopped: [EtcdWatch] = []
    /// They gave events back for want of room.
    private var toRecall: CircularBuffer<EtcdWatch> = CircularBuffer(initialCapacity: 1)
    private var recallCount: Int = 0

    private var seconds: Int = 0

    init(
        _ call: EtcdCallID, headers: EtcdHeaders, caller: Caller, transport: any EtcdTransport, in shared: WatchLoop,
        onEnd: @escaping () -> Void
    ) {
        self.caller = caller
        self.shared = shared
        self.onEnd = onEnd
        acceptsNoHistory = headers.acceptsNoHistory
        outbox = WatchOutbox(call, transport: transport, in: shared)
        admission = WatchAdmission(for: caller, on: shared.loop)
        shared.add(self)
        guard headers.requiresLeader else { return }
        shared.leaderless.add(self, seconds: EtcdWatchLimits.leaderlessSecondsMax) { self.end(EtcdError.noLeader) }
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
        attend()
    }

    /// Says that the transport may have room again.
    func resume() {
        if outbox.isBlocked { attend() }
    }

    /// Ends the stream because the node stops.
    func drain() { end(EtcdError.stopped) }

    /// Lets go of everything, because the call is gone.
    func close() {
        guard onEnd.take() != nil else { return }
        shared.remove(self)
        shared.leaderless.remove(self)
        outbox.close()
        admission.close()
        for watch in watches.values { watch.close() }
        (watches, toPull, stopped) = ([:], [], [])
        requests.removeAll()
        toRecall.removeAll()
    }

    private func end(_ failure: RPCError) {
        guard let onEnd else { return }
        outbox.finish(with: failure)
        close()
        onEnd()
    }

    // MARK: The end of a pass

    private func attend() {
        guard isOpen, !isAttended else { return }
        isAttended = true
        shared.attend(to: self)
    }

    /// Sends what waits, and then the answers that are ready.
    func answer() {
        isAttended = false
        outbox.drain()
        while isOpen, let request = requests.first, outbox.isFree(), answer(request) {
            _ = requests.popFirst()
        }
        while isOpen, progress.isDue, outbox.isFree() { advanceProgress() }
        if isInputPaused, requests.count < EtcdWatchLimits.requestsMax {
            isInputPaused = false
            outbox.resumeInput()
        }
    }

    func flush() { outbox.flush() }

    /// Asks the engine for more, if the client reads.
    func pull() {
        guard isOpen, outbox.isFree() else { return }
        // Room that the flush has made goes to the requests first, or a busy stream would never answer them.
        if hasAnswerReady { return attend() }
        while recallCount < EtcdWatchLimits.recallsMax, let watch = toRecall.popFirst() {
            guard watch.isOpen else { continue }
            watch.recall()
            recallCount += 1
            pull(watch)
        }
        for watch in exchange(&toPull, with: []) where watch.isOpen {
            if watch.served < progress.limit { pull(watch) } else { stopped.append(watch) }
        }
    }

    /// Call it once a second.
    func tick() {
        guard isOpen else { return }
        outbox.tick()
        if outbox.stalledSeconds > EtcdWatchLimits.stallSecondsMax { return end(EtcdError.timedOut) }
        seconds += 1
        guard seconds.isMultiple(of: EtcdWatchLimits.noticeSeconds) else { return }
        for watch in watches.values { watch.endPeriod() }
    }

    // MARK: Requests

    private func begin(_ creation: WatchCreation, bytes: Int) -> Request {
        if let problem = creation.problem { return .refuse(reason: problem) }
        let opening = WatchOpening(creation)
        admission.enqueue(bytes: bytes) { [weak self, caller, shared] in
            opening.begin(for: caller, in: shared) { self?.attend() }
        }
        return .create(opening)
    }

    private var hasAnswerReady: Bool {
        if progress.isDue { return true }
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
            if let watch = watches[id] { remove(watch) }
            compactedIDs.remove(id)
            outbox.send(WatchResponse(id: id, revision: revision, isCanceled: true))
        case .progress: progress.ask()
        }
        return true
    }

    private func confirm(_ creation: WatchCreation, _ result: Result<KeyWatch, any Error>) {
        if creation.id != 0, isInUse(creation.id) {
            return refuse("mvcc: duplicate watch ID provided on the WatchStream")
        }
        guard watches.count < EtcdWatchLimits.watchesMax else { return refuse(Self.tooManyWatches) }
        switch result {
        case .success(let source):
            let watch = EtcdWatch(id: id(for: creation), creation, source: source)
            watches[watch.id] = watch
            toPull.append(watch)
            progress.add(watch)
            if creation.query.from == nil { progress.tell(source.revision) }
            outbox.send(WatchResponse(id: watch.id, revision: source.revision, isCreated: true))
        case .failure(let error):
            switch WatchFailure(error) {
            case .compacted(let floor):
                let id = self.id(for: creation)
                outbox.send(WatchResponse(id: id, revision: revision, isCreated: true))
                sendCanceled(id, served: (creation.query.from ?? 1) - 1, floor: floor)
            case .refused(let reason): refuse(reason)
            // A stream with watches was signed in once, and its client can renew that only on a new stream.
            case .signedOut(let reason): if watches.isEmpty { refuse(reason) } else { end(Self.credentialsEnded) }
            case .endsStream(let status): end(status)
            }
        }
    }

    private func isInUse(_ id: Int64) -> Bool { watches[id] != nil || compactedIDs.contains(id) }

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

    private func advanceProgress() {
        toPull += exchange(&stopped, with: [])
        guard let (revision, count) = progress.advance(watches, applied: shared.keys.appliedRevision) else { return }
        for _ in 0..<count { outbox.send(WatchResponse(id: WatchResponse.noWatch, revision: revision)) }
    }

    // MARK: Events

    private func pull(_ watch: EtcdWatch) { watch.source.next { self.receive($0, for: watch) } }

    private func receive(_ next: KeyWatch.Next, for watch: EtcdWatch) {
        let wasRecalled = watch.endRecall()
        if wasRecalled { recallCount -= 1 }
        attend()
        guard watch.isOpen else { return }
        switch next {
        case .success(let batch?) where batch.events.isEmpty: notice(batch.revision, for: watch)
        case .success(let batch?): deliver(batch, to: watch, wasRecalled: wasRecalled)
        case .success(nil): end(EtcdError.stopped)
        case .failure(let error): fail(watch, WatchFailure(error))
        }
    }

    private func deliver(_ batch: WatchBatch, to watch: EtcdWatch, wasRecalled: Bool) {
        // Without history, a put has no version.
        if !acceptsNoHistory, batch.events.contains(where: { $0.kind == .put && $0.record.version == 0 }) {
            return end(EtcdError.historyIsOff)
        }
        guard wasRecalled || shared.canHold || outbox.isFree() else {
            watch.source.rewind(to: batch.events[0].record.modRevision)
            return toRecall.append(watch)
        }
        toPull.append(watch)
        let through = min(batch.revision, progress.limit)
        var events = batch.events
        if through < batch.revision, let late = events.firstIndex(where: { $0.record.modRevision > through }) {
            watch.source.rewind(to: events[late].record.modRevision)
            events = Array(events[..<late])
        }
        progress.serve(watch, through: through)
        guard !events.isEmpty else { return }
        let encoded = shared.encode(events, for: watch.selection)
        guard !encoded.parts.isEmpty else { return sendNoticeIfDue(to: watch) }
        watch.noteEventsSent()
        progress.tell(through)
        outbox.send(encoded, to: watch.id, through: through)
    }

    private func notice(_ revision: UInt64, for watch: EtcdWatch) {
        toPull.append(watch)
        progress.serve(watch, through: revision)
        // The notice may be one that was asked for earlier.
        if progress.awaits(watch) { watch.source.requestProgress() }
        sendNoticeIfDue(to: watch)
    }

    private func sendNoticeIfDue(to watch: EtcdWatch) {
        // A watch that starts in the future is served beyond the store's revision.
        guard watch.isNoticeDue, watch.served > 0, watch.served <= min(progress.limit, shared.keys.appliedRevision)
        else { return }
        watch.noteNoticeSent()
        progress.tell(watch.served)
        outbox.send(WatchResponse(id: watch.id, revision: watch.served))
    }

    // MARK: The end of a watch

    private func fail(_ watch: EtcdWatch, _ failure: WatchFailure) {
        remove(watch)
        switch failure {
        case .compacted(let floor): sendCanceled(watch.id, served: watch.served, floor: floor)
        case .refused(let reason): sendCanceled(watch.id, served: watch.served, reason: reason)
        case .signedOut: end(Self.credentialsEnded)
        case .endsStream(let status): end(status)
        }
    }

    /// The header says how far the watch has come, so that a client which resumes from it skips nothing.
    private func sendCanceled(_ id: Int64, served: UInt64, floor: UInt64 = 0, reason: String = "") {
        if floor > 0, compactedIDs.count < EtcdWatchLimits.watchesMax { compactedIDs.insert(id) }
        outbox.send(
            WatchResponse(
                id: id, revision: min(max(served, 1), revision), isCanceled: true, compactRevision: floor,
                cancelReason: reason))
    }

    private func remove(_ watch: EtcdWatch) {
        progress.remove(watch)
        watches[watch.id] = nil
        watch.close()
    }
}
