// Runs a call that needs several requests to the store, or waits for a change of keys. Each request passes the request
// layer with the caller's permissions. The first one counts in the metrics and against the rates. A call has one step
// at a time, and takes none after its end but the one that undoes its write. That one needs no permission.
import Base
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore
import StrataProtocol

/// The steps of one call, on its connection's event loop.
final class CallSteps: KeyClient {
    private struct Step {
        let request: KeyspaceRequest
        let consistency: ReadConsistency
        let isIdempotent: Bool
        let begun: UInt64 = MonotonicClock.now()
        let undo: (KeyspaceAnswer) -> KeyTransaction?
        /// Nil for the step that undoes a write.
        let next: ((KeyspaceAnswer) -> Void)?

        func mayRepeat(after error: RequestError) -> Bool {
            guard MonotonicClock.now() - begun < EtcdLimits.holdNanoseconds else { return false }
            return if case .unknown = error { isIdempotent } else { error.mayPass }
        }
    }

    private struct Wait {
        let number: Int
        let isLast: (KeyEvent) -> Bool
        let next: () -> Void
        var watches: [KeyWatch] = []
        /// The `watches` that continue when the transport has capacity.
        var paused: [KeyWatch] = []
    }

    let caller: Caller
    private let call: EtcdCallID
    private let requestID: String?
    private let requests: KeyDispatcher
    private let loop: any EventLoop
    /// Nil once the first request has counted.
    private var uncounted: (metrics: OperationMetrics, bytes: Int)?
    /// Nil once the call has ended.
    private var outlet: CallOutlet?
    /// Outlives `outlet`, because the end of the call must be flushed too.
    private weak var transport: (any EtcdTransport)?
    private var step: Step?
    /// Names `step` at the request layer, which may still hold a read from before the call's end.
    private var stepTag: UInt64 = 0
    private var wait: Wait?
    private var waits: Int = 0
    /// The transaction that runs if the call ends without its answer.
    private var undo: KeyTransaction?
    private var isReadWaiting: Bool = false

    init(
        _ call: EtcdCall, requests: KeyDispatcher, metrics: OperationMetrics, on loop: any EventLoop, outlet: CallOutlet
    ) {
        self.call = call.id
        self.requests = requests
        self.loop = loop
        self.outlet = outlet
        caller = call.caller
        requestID = call.headers.requestID
        uncounted = (metrics, call.receivedBytes)
        transport = outlet.transport
        guard call.headers.requiresLeader else { return }
        outlet.leaderless.add(self, seconds: EtcdWatchLimits.leaderlessSecondsMax) { [self] in
            fail(EtcdError.noLeader)
            sendAnswers()
        }
    }

    /// The transport may have capacity again.
    func resume() {
        if exchange(&isReadWaiting, with: false) { requests.resume(self) }
        guard let paused = wait?.paused, let number = wait?.number else { return }
        wait?.paused = []
        for watch in paused { pull(watch, of: number) }
    }

    /// The call has ended.
    func close() {
        guard let outlet = outlet.take() else { return }
        outlet.leaderless.remove(self)
        _ = endWait()
        // The answer to a write may still ask for an undo.
        if step?.request.canWrite != true { step = nil }
        guard isReadWaiting || undo != nil else { return }
        loop.assumeIsolated().execute {
            self.resume()
            self.runUndo()
        }
    }

    // MARK: Answers

    /// Sends a response, whose fields follow its header.
    func send(revision: UInt64, _ fields: (inout ProtobufWriter) -> Void) {
        guard let outlet else { return }
        var writer = ProtobufWriter(capacity: EtcdResponseHeader.bytesMax)
        writer.write(outlet.header(revision))
        fields(&writer)
        outlet.transport.send(writer.bytes, [], on: call)
    }

    /// Sends the only response, and ends the call.
    func answer(revision: UInt64, _ fields: (inout ProtobufWriter) -> Void = { _ in }) {
        guard let finish = outlet?.finish else { return }
        undo = nil
        send(revision: revision, fields)
        finish(nil)
    }

    func fail(_ failure: RPCError) { outlet?.finish(failure) }

    // MARK: Requests

    /// Submits a request. A failure or a refusal ends the call.
    /// - Parameters:
    ///   - isIdempotent: the write is sent again if its outcome is unknown, as it is when the leader dies.
    ///   - undo: says what is to run if the call ends without its answer.
    func perform(
        _ request: KeyspaceRequest, _ consistency: ReadConsistency = .linearizable, isIdempotent: Bool = false,
        undo: @escaping (KeyspaceAnswer) -> KeyTransaction? = { _ in nil },
        then next: @escaping (KeyspaceAnswer) -> Void
    ) {
        guard outlet != nil else { return }
        submit(Step(request: request, consistency: consistency, isIdempotent: isIdempotent, undo: undo, next: next))
    }

    private func submit(_ new: Step) {
        step = new
        stepTag += 1
        let first = uncounted.take()
        // The caller may have lost its permission by now. An undo only removes the call's own write.
        let sender = new.next == nil ? Caller.unchecked : caller
        let ticket = KeyTicket(
            from: self, tag: stepTag, caller: sender, counting: first.map { .request($0.metrics) } ?? .paid,
            receivedBytes: first?.bytes ?? 0)
        ticket.sender.id = requestID
        requests.submit(.keyspace(new.request, session: nil, consistency: new.consistency), ticket)
    }

    private func runUndo() {
        guard let transaction = undo.take() else { return }
        submit(
            Step(
                request: .transaction(transaction), consistency: .linearizable, isIdempotent: true, undo: { _ in nil },
                next: nil))
    }

    func capacity(for tag: UInt64) -> AnswerCapacity {
        guard tag == stepTag, let step else { return .gone }
        guard !step.request.canWrite else { return .free }
        let capacity = outlet?.transport.capacity(forCall: call) ?? .gone
        isReadWaiting = capacity == .full
        return capacity
    }

    /// The next step calls the layer, so it has to wait for a later task of the event loop.
    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        guard tag == stepTag, let step = step.take() else { return 0 }
        loop.assumeIsolated().execute {
            self.proceed(after: step, answer)
            self.sendAnswers()
        }
        guard case .keyspace(let read) = answer else { return 0 }
        return read.page(ofStep: 0).records.first?.responseBytes ?? 0
    }

    func sendAnswers() { transport?.flush() }

    private func proceed(after step: Step, _ given: KeyAnswer) {
        switch given {
        case .keyspace(let answer):
            if case .refused(let refusal) = answer.outcome {
                return fail(refusal == .leaseNotFound ? EtcdError.queueLeaseNotFound : EtcdError.status(of: refusal))
            }
            if let transaction = step.undo(answer) { undo = transaction }
            if outlet == nil { runUndo() } else { step.next?(answer) }
        case .failed(let error, _) where step.mayRepeat(after: error):
            // The write of a call that has ended could overtake a later call's, whose key its undo would then delete.
            afterPause { [self] in if outlet != nil || step.next == nil { submit(step) } }
        default: fail(EtcdError.status(of: given))
        }
    }

    private func afterPause(_ body: @escaping () -> Void) {
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(EtcdLimits.holdPauseNanoseconds)) { () -> Void in
            body()
            self.sendAnswers()
        }
    }

    // MARK: Waiting for changes

    /// Passes the changes after a revision to `isLast` until it returns true, and then runs `next`. `next` also runs if
    /// a watch is lost, for example behind the history, so it must read the keys again.
    func watch(
        _ ranges: [KeyRange], after revision: UInt64, until isLast: @escaping (KeyEvent) -> Bool,
        then next: @escaping () -> Void
    ) {
        guard outlet != nil else { return }
        waits += 1
        let number = waits
        wait = Wait(number: number, isLast: isLast, next: next)
        // Only a user's permissions need a majority.
        let consistency: ReadConsistency = caller.user == nil ? .stale : .linearizable
        for range in ranges {
            var query = WatchQuery(range, from: revision + 1)
            query.splitsRecreations = true
            requests.watch(query, consistency: consistency, caller: caller) { [self] opened in
                guard wait?.number == number else { return }
                switch opened {
                case .success(let watch):
                    wait?.watches.append(watch)
                    pull(watch, of: number)
                case .failure(let error): loseWatch(error)
                }
            }
        }
    }

    private func pull(_ watch: KeyWatch, of number: Int) {
        guard outlet?.transport.capacity(forCall: call) != .full else {
            wait?.paused.append(watch)
            return
        }
        watch.next { [self] result in
            guard let isLast = wait?.isLast, wait?.number == number else { return }
            switch result {
            case .success(let batch?):
                if batch.events.contains(where: isLast) { endWait()?() } else { pull(watch, of: number) }
            case .success(nil): loseWatch(WatchEnd.closed)
            case .failure(let error): loseWatch(error)
            }
            sendAnswers()
        }
    }

    /// - Parameter error: a `WatchEnd` or an `AccessRefusal`.
    private func loseWatch(_ error: any Error) {
        guard let next = endWait() else { return }
        switch (error as? AccessRefusal, error as? WatchEnd) {
        case (let refusal?, _): fail(EtcdError.status(of: refusal))
        case (_, .refused(.compacted)?): afterPause(next)
        case (_, .refused(let refusal)?): fail(EtcdError.status(of: refusal))
        default: afterPause(next)
        }
        sendAnswers()
    }

    /// Returns what was to follow the wait.
    private func endWait() -> (() -> Void)? {
        guard let ended = wait.take() else { return nil }
        for watch in ended.watches { watch.close() }
        return ended.next
    }
}

extension KeyspaceAnswer {
    /// Whether the comparisons of a transaction held.
    var hasSucceeded: Bool { if case .transaction(true, _) = outcome { true } else { false } }

    /// The page that a transaction's step has read; empty if there is no such step.
    func page(ofStep place: Int) -> RangePage {
        guard case .transaction(_, let results) = outcome, case .range(let page)? = results.dropFirst(place).first
        else { return RangePage() }
        return page
    }
}
