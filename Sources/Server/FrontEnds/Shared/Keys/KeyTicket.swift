// The ticket that a front end gives the request layer with each operation on keys, and the answer that it gets back.
import Base
package import Cluster
package import KeyValue
package import Tracing

/// The end of one request.
package enum KeyAnswer {
    /// The result of a change: a revision, a sum, a count or a session's client number.
    case number(UInt64)
    /// The value that a read found. The bytes are valid only during ``KeyClient/accept(_:to:)``.
    case value(UnsafeRawBufferPointer?)
    /// The answer to a ``KeyspaceRequest``, which may be a refusal.
    case keyspace(KeyspaceAnswer)
    /// `id` names the request in the node's log, if the failure is logged there.
    case failed(RequestError, id: String? = nil)
    case refused(AccessRefusal, id: String? = nil)
}

/// Whether a connection can take a value.
package enum AnswerCapacity {
    case free
    /// The read waits until the connection calls ``KeyDispatcher/resume(_:)``. It must do so also when it closes.
    case full
    /// An earlier request has no answer yet. Only a connection with a ``ReadOrder`` says this.
    case behind
    /// Nobody waits for the answer.
    case gone
}

/// A connection that sends requests to the layer. All calls run on its event loop.
package protocol KeyClient: AnyObject {
    /// Asked before a value is read, so that answers can't pile up for a client that does not read them.
    func capacity(for tag: UInt64) -> AnswerCapacity

    /// Encodes an answer, but sends nothing and calls nothing of the layer. It may run inside the call that submits.
    /// - Returns: the bytes to count as sent.
    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int

    /// Sends the accepted answers. It is not called for those that were given inside a call of the connection's own.
    func sendAnswers()

    /// Whether the next large answer need not wait for memory. True for at most one client of a node at a time.
    var mayOverdraw: Bool { get }

    /// What is known about whether the client reads its answers.
    var rank: Claimant.Rank { get }

    /// Nil if the writes that the client has in flight together may apply in any order.
    var writeOrder: WriteOrder? { get }

    /// Nil if the reads that the client has in flight together may see the store in any order. Otherwise its tags count
    /// up in the order of its requests.
    var readOrder: ReadOrder? { get }

    /// The lowest tag, from `tag` on, that has no answer yet. Asked only of a client with a ``readOrder``.
    func firstUnanswered(from tag: UInt64) -> UInt64
}

extension KeyClient {
    package var mayOverdraw: Bool { false }
    package var rank: Claimant.Rank { .responsive }
    package var writeOrder: WriteOrder? { nil }
    package var readOrder: ReadOrder? { nil }
    package func firstUnanswered(from tag: UInt64) -> UInt64 { tag }
}

/// Who asks, and where answers go. Requests that agree in all of this may share one, so that they are cheap to copy.
package final class KeySender {
    let client: any KeyClient
    let clientID: ObjectIdentifier
    let writeOrder: WriteOrder?
    package let caller: Caller
    /// The client's own ID for the request; see ``FailedRequests``.
    package var id: String?
    /// The span that the request belongs to.
    package var trace: InstrumentationContext?

    package init(_ client: any KeyClient, caller: Caller) {
        self.client = client
        (clientID, writeOrder) = (ObjectIdentifier(client), client.writeOrder)
        self.caller = caller
    }
}

/// The context that accompanies one operation through the request layer.
package struct KeyTicket {
    /// How an operation counts in the metrics and against the rates. Permissions are checked in either case.
    package enum Counting {
        /// It is a client's request, and the layer counts it.
        case request(OperationMetrics)
        /// It is a part of a request that is counted elsewhere, such as a script's write or a later page of a range.
        case paid
    }

    package let sender: KeySender
    let tag: UInt64
    let counting: Counting
    let receivedBytes: Int
    let begun: UInt64
    /// Nanoseconds after which the request is given up.
    package var timeout: UInt64 = UInt64(PendingRequests.defaultMilliseconds) * 1_000_000

    /// - Parameters:
    ///   - tag: tells the client which request an answer belongs to.
    ///   - begun: when the request arrived, on the monotonic clock.
    package init(from sender: KeySender, tag: UInt64, counting: Counting, receivedBytes: Int, begun: UInt64) {
        self.sender = sender
        self.tag = tag
        self.counting = counting
        self.receivedBytes = receivedBytes
        self.begun = begun
    }

    /// A request with a sender of its own.
    package init(
        from client: any KeyClient, tag: UInt64, caller: Caller, counting: Counting, receivedBytes: Int,
        begun: UInt64 = MonotonicClock.now()
    ) {
        self.init(
            from: KeySender(client, caller: caller), tag: tag, counting: counting, receivedBytes: receivedBytes,
            begun: begun)
    }

    var client: any KeyClient { sender.client }
    var caller: Caller { sender.caller }
    var metrics: OperationMetrics? { if case .request(let metrics) = counting { metrics } else { nil } }
}

/// The metrics of one front end's operations on keys.
package struct KeyMetrics: Sendable {
    package let get, put, delete, increment, session: OperationMetrics
    package let range, transaction, lease, history, watch: OperationMetrics

    package init(_ metrics: RequestMetrics, of frontEnd: FrontEnd) {
        get = metrics.operation("Get", of: frontEnd)
        put = metrics.operation("Put", of: frontEnd)
        delete = metrics.operation("Delete", of: frontEnd)
        increment = metrics.operation("Increment", of: frontEnd)
        session = metrics.operation("Session", of: frontEnd)
        range = metrics.operation("Range", of: frontEnd)
        transaction = metrics.operation("Transaction", of: frontEnd)
        lease = metrics.operation("Lease", of: frontEnd)
        history = metrics.operation("History", of: frontEnd)
        watch = metrics.operation("Watch", of: frontEnd)
    }

    package func of(_ operation: KeyOperation) -> OperationMetrics {
        switch operation {
        case .get: get
        case .write(.put, _): put
        case .write(.delete, _), .write(.deleteCounting, _): delete
        case .write(.increment, _): increment
        case .openSession, .closeSession: session
        case .keyspace(let request, _, _): of(request)
        }
    }

    /// A transaction of one step without comparisons counts as that step.
    package func of(_ request: KeyspaceRequest) -> OperationMetrics {
        switch request {
        case .grantLease, .renewLease, .revokeLease, .describeLease, .listLeases: lease
        case .compact, .setHistory: history
        case .transaction(let whole):
            whole.comparisons.isEmpty && whole.success.count == 1 ? of(whole.success[0]) : transaction
        }
    }

    /// As for the transaction that has these steps.
    package func of(_ steps: KeySteps) -> OperationMetrics {
        guard steps.all.count == 1 else { return transaction }
        return switch steps.all[0].action {
        case .read: get
        case .put, .append, .overwrite, .expire, .copy: put
        case .delete: delete
        case .increment, .incrementDecimal: increment
        }
    }

    private func of(_ step: TransactionStep) -> OperationMetrics {
        switch step {
        case .range(let query): if case .key = query.range { get } else { range }
        case .anyKey: range
        case .put, .append, .overwrite, .expire, .copy, .copyToDatabase: put
        case .delete, .deleteAll, .deleteEveryDatabase: delete
        case .inDatabase(_, let inner): of(inner)
        case .increment, .incrementDecimal: increment
        case .transaction: transaction
        }
    }
}
