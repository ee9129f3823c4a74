// The unanswered requests of one event loop: their number, their deadlines, and the metrics and spans of their answers.
import Base
import Cluster
import KeyValue
import NIOCore
import Tracing

/// A request that the layer has taken, until its answer.
struct OpenRequest {
    /// The spans of a traced request.
    final class Spans {
        /// Nil if the front end has the request's span.
        let whole: RecordedSpan?
        /// The engine's time: for a write, until it is committed and applied, here or at the leader.
        let part: RecordedSpan?

        init?(_ request: KeyTicket, isWrite: Bool) {
            whole = request.metrics?.startSpan(below: request.sender.trace)
            let parent = request.metrics == nil ? request.sender.trace : whole?.context
            part = parent?.startPart(isWrite ? "commit" : "read")
            if whole == nil, part == nil { return nil }
        }
    }

    /// The fields that a plain request does not need. It is a class so that such a request is small, and cheap to copy.
    fileprivate final class Extras {
        let spans: Spans?
        let grant: MemoryGrant?
        let keyspace: KeyspaceRequest?

        init?(spans: Spans?, grant: MemoryGrant?, keyspace: KeyspaceRequest?) {
            if spans == nil, grant == nil, case .none = keyspace { return nil }
            (self.spans, self.grant, self.keyspace) = (spans, grant, keyspace)
        }
    }

    let request: KeyTicket
    let isWrite: Bool
    /// On the monotonic clock.
    var deadline: UInt64
    /// The caller's permission is checked once more after the value is read.
    var isCheckedAgain = false
    fileprivate var extras: Extras?

    var spans: Spans? { extras?.spans }

    /// The memory for the answer of a read that has waited among the ``LargeReads``.
    var grant: MemoryGrant? {
        get { extras?.grant }
        set { extras = Extras(spans: spans, grant: newValue, keyspace: keyspace) }
    }

    /// Set for every read of keys with revisions, and for such a write if its answer is checked or audited.
    var keyspace: KeyspaceRequest? {
        get { extras?.keyspace }
        set { extras = Extras(spans: spans, grant: grant, keyspace: newValue) }
    }
}

/// Requests that wait for the same event. Each is taken out once: by that event, or by its deadline.
/// The batch stands in its loop's table of deadlines for as long as any of its requests waits.
final class RequestBatch: Expiring {
    private let open: OpenRequests
    /// The batch's number in that table.
    private var number: UInt64 = 0
    private var requests: [OpenRequest?] = []
    /// The keys of reads, back to back.
    private var keys: [UInt8] = []
    private var keyEnds: [Int] = []
    private var waiting = 0
    /// No waiting request has an earlier deadline.
    private(set) var deadline: UInt64 = .max

    init(of open: OpenRequests) { self.open = open }

    var count: Int { requests.count }
    var isDone: Bool { waiting == 0 }
    /// The request that was appended last; nil once it is taken.
    var last: KeyTicket? { requests.last??.request }

    /// Empties a batch of writes that is done, for its next use.
    func reset() {
        assert(isDone && keyEnds.isEmpty, "no request is lost")
        requests.removeAllForReuse()
        deadline = .max
    }

    func append(_ request: consuming OpenRequest) {
        deadline = min(deadline, request.deadline)
        requests.append(consume request)
        waiting += 1
        if waiting == 1 { number = open.startTiming(self) }
    }

    func append(_ request: consuming OpenRequest, key: UnsafeRawBufferPointer) {
        assert(keyEnds.count == requests.count, "each read of a batch has a key")
        keys.append(contentsOf: key)
        keyEnds.append(keys.count)
        append(request)
    }

    /// Nil if the request was taken before.
    func take(_ place: Int) -> OpenRequest? {
        guard let request = requests[place].take() else { return nil }
        waiting -= 1
        if waiting == 0 { open.stopTiming(number) }
        return request
    }

    /// Takes out every read. A key is valid during the call of `body`.
    func drain(_ body: (_ place: Int, OpenRequest, _ key: UnsafeRawBufferPointer) -> Void) {
        exchange(&keys, with: []).withUnsafeBytes { keys in
            var start = 0
            for (place, end) in exchange(&keyEnds, with: []).enumerated() {
                if let read = take(place) { body(place, read, UnsafeRawBufferPointer(rebasing: keys[start..<end])) }
                start = end
            }
        }
    }

    /// Takes out the requests whose time is over, after a sweep has removed the batch. The others go on waiting.
    fileprivate func drainExpired(now: UInt64) -> [OpenRequest] {
        defer {
            deadline = requests.reduce(.max) { min($0, $1?.deadline ?? .max) }
            if !isDone { number = open.startTiming(self) }
        }
        return requests.indices.filter { requests[$0]?.deadline ?? .max <= now }.compactMap(take)
    }
}

/// Counts requests, and gives each its one answer.
final class OpenRequests {
    /// The unanswered requests of one event loop; one more is refused as unavailable.
    static let requestsMax = 262_144

    let loop: any EventLoop
    let output: OutputBudget
    /// The clock of all deadlines. The layer must read no other, or a simulated run could not be repeated.
    let now: @Sendable () -> UInt64
    private(set) lazy var mailbox = Mailbox(of: self, on: loop)
    private var count = 0
    private var batches: DeadlineTable<RequestBatch> = DeadlineTable()
    /// False while answers are given inside a client's own call.
    private var isDelivering: Bool = false
    /// The clients that have answers to send, and the last of them.
    private var answered: [any KeyClient] = []
    private var lastAnswered: ObjectIdentifier?
    /// The bytes of the large ones among those answers. They count in the budget until their clients have written them.
    private var answeredBytes: Int = 0

    /// Successes of one operation that are not in the metrics yet: their bytes, and the last that arrived together.
    private var tally: (operation: OperationMetrics?, begun: UInt64, count: UInt64, received: Int, sent: Int) = (
        nil, 0, 0, 0, 0
    )
    private var isTallying: Bool = false

    init(on loop: any EventLoop, output: OutputBudget, now: @escaping @Sendable () -> UInt64) {
        (self.loop, self.output, self.now) = (loop, output, now)
    }

    /// Nil if there are too many requests; the request is answered then.
    @inline(__always)  // A call would copy the request.
    func begin(_ request: consuming KeyTicket, isWrite: Bool) -> OpenRequest? {
        let extras =
            TraceFile.isInUse
            ? OpenRequest.Extras(spans: OpenRequest.Spans(copy request, isWrite: isWrite), grant: nil, keyspace: nil)
            : nil
        let deadline = request.begun + request.timeout
        let open = OpenRequest(request: request, isWrite: isWrite, deadline: deadline, extras: extras)
        count += 1
        guard count > Self.requestsMax else { return open }
        answer(open, with: .failed(.noRoom(.tooManyRequests)))
        return nil
    }

    func answer(_ open: OpenRequest, with answer: KeyAnswer) {
        let request = open.request
        var (answer, outcome) = (answer, RequestOutcome.ok)
        switch answer {
        case .number, .value: break
        case .keyspace(let answer): if case .refused = answer.outcome { outcome = .rejected }
        case .failed(let error, _):
            if open.isWrite { request.sender.writeOrder?.note(error) }
            outcome = request.metrics?.outcome(of: error) ?? RequestOutcome(error)
            answer = .failed(
                error, id: request.metrics?.nameFailure(outcome, why: "\(error)", given: request.sender.id))
        case .refused(let refusal, _):
            outcome = refusal.reason == .unavailable ? .unavailable : .rejected
            let id = request.metrics?.nameFailure(outcome, why: refusal.message, given: request.sender.id)
            answer = .refused(refusal, id: id)
        }
        if open.isWrite, let change = open.keyspace { request.caller.record(change, answer) }
        let sent = request.client.accept(answer, to: request.tag)
        if isDelivering {
            if sent > MemoryBudget.smallBytesMax {
                answeredBytes += sent
                output.change(by: sent)
            }
            let client = request.sender.clientID
            if exchange(&lastAnswered, with: client) != client { answered.append(request.client) }
        }
        if request.caller.isChecked, case .request = request.counting, outcome == .ok {
            request.caller.count(bytes: sent)
        }
        end(open, outcome, sent: sent)
    }

    /// Takes requests that wait for their own client out of the count, or with a negative number back in. Their
    /// connection bounds them, and clients that do not read must not use up the others' share.
    func setAside(_ number: Int) { count -= number }

    /// Ends a request whose client is gone.
    func abandon(_ open: OpenRequest) { end(open, .rejected, sent: 0) }

    private func end(_ open: OpenRequest, _ outcome: RequestOutcome, sent: Int) {
        assert(count > 0, "a request ends once")
        count -= 1
        if let spans = open.spans {
            spans.part?.end()
            spans.whole?.end(outcome)
        }
        guard case .request(let operation) = open.request.counting else { return }
        guard isTallying, outcome == .ok else {
            operation.record(since: open.request.begun, outcome)
            return operation.count(received: open.request.receivedBytes, sent: sent)
        }
        if tally.operation.map(ObjectIdentifier.init) != ObjectIdentifier(operation) {
            recordTally()
            tally.operation = operation
        } else if tally.begun != open.request.begun, tally.count > 0 {
            operation.record(since: tally.begun, .ok, count: exchange(&tally.count, with: 0))
        }
        tally.begun = open.request.begun
        tally.count += 1
        tally.received += open.request.receivedBytes
        tally.sent += sent
    }

    /// Runs `body`, and adds the requests that end in it to the metrics together.
    func tallying(_ body: () -> Void) {
        let wasTallying = exchange(&isTallying, with: true)
        body()
        isTallying = wasTallying
        recordTally()
    }

    private func recordTally() {
        guard tally.count > 0, let operation = tally.operation else { return }
        operation.record(since: tally.begun, .ok, count: tally.count)
        operation.count(received: tally.received, sent: tally.sent)
        (tally.count, tally.received, tally.sent) = (0, 0, 0)
    }

    /// Runs `body`, and then lets each client send its answers together.
    func deliver(_ body: () -> Void) {
        assert(!isDelivering && answered.isEmpty, "only a task of the loop delivers")
        isDelivering = true
        tallying(body)
        (isDelivering, lastAnswered) = (false, nil)
        for place in answered.indices { answered[place].sendAnswers() }
        answered.removeAllForReuse()
        if answeredBytes > 0 { output.change(by: -exchange(&answeredBytes, with: 0)) }
    }

    // MARK: Deadlines

    fileprivate func startTiming(_ batch: RequestBatch) -> UInt64 {
        defer { scheduleSweep() }
        return batches.insert(batch)
    }

    fileprivate func stopTiming(_ number: UInt64) { _ = batches.remove(number) }

    private func scheduleSweep() {
        guard batches.claimSweep() else { return }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(PendingRequests.sweepMilliseconds)) {
            self.sweep(now: self.now())
        }
    }

    private func sweep(now: UInt64) {
        let expired = batches.sweep(now: now).flatMap { $0.drainExpired(now: now) }
        scheduleSweep()
        deliver {
            for open in expired {
                answer(open, with: .failed((open.isWrite ? PendingRequests.Kind.write : .read).timeout))
            }
        }
    }
}
