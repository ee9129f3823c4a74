// A client's connection to a node's request layer, in the place of a front end. It checks what the layer promises to
// every front end: each request gets exactly one answer, and gets it by its deadline.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

final class SimulatedConnection: KeyClient {
    /// A ``KeyAnswer`` with bytes of its own.
    enum Answer {
        case number(UInt64)
        case value([UInt8]?)
        case keyspace(KeyspaceAnswer)
        case failed(RequestError)

        /// The revision of a put or of a transaction that was applied.
        var revision: UInt64? {
            switch self {
            case .number(let revision): revision
            case .keyspace(let answer): if case .refused = answer.outcome { nil } else { answer.revision }
            case .value, .failed: nil
            }
        }
    }

    enum Request {
        case operation(KeyOperation)
        /// A put whose bytes the layer borrows, as for SET.
        case put(key: [UInt8], value: [UInt8], milliseconds: Int64? = nil, ifAbsent: Bool = false)

        fileprivate var byteCount: Int {
            switch self {
            case .operation(let operation): operation.byteCount
            case .put(let key, let value, _, _): key.count + value.count
            }
        }

        fileprivate var canWrite: Bool { if case .operation(let operation) = self { operation.canWrite } else { true } }
    }

    private struct Unanswered {
        let canWrite: Bool
        let completion: (Answer) -> Void
        /// Nil while the request is in the socket.
        var begun: UInt64?
    }

    private static let timeout: UInt64 = UInt64(PendingRequests.defaultMilliseconds) * SimulatedTime.millisecond
    /// The layer looks for passed deadlines only now and then, and so does a host after a pause.
    private static let lateness: UInt64 = 200 * SimulatedTime.millisecond

    let writeOrder: WriteOrder?
    let readOrder: ReadOrder?
    /// How long a large answer holds the node's memory, because the client reads slowly.
    var readTime: UInt64 = 0
    /// The number of requests that the client has sent, and of those that the layer has got. Tags count from 0.
    private var sentCount: UInt64 = 0
    /// Nil once the node's process has ended.
    private(set) weak var node: SimulatedRequests?
    private var unanswered: [UInt64: Unanswered] = [:]
    private var lastAnswer: UInt64 = 0

    /// - Parameter isOrdered: whether requests take effect in their order, as those of RESP do.
    init(to node: SimulatedRequests, isOrdered: Bool) {
        (self.node, writeOrder, readOrder) = (node, isOrdered ? WriteOrder() : nil, isOrdered ? ReadOrder() : nil)
    }

    var isIdle: Bool { unanswered.isEmpty }

    /// Sends requests that the node reads together. `completion` gets each one's place and its answer.
    func send(_ requests: [Request], completion: @escaping (Int, Answer) -> Void) {
        let first = sentCount
        for (place, request) in requests.enumerated() {
            unanswered[sentCount] = Unanswered(canWrite: request.canWrite) { completion(place, $0) }
            sentCount += 1
        }
        guard let node else { return close() }
        node.watch(self)
        node.loop.receive(bytes: requests.reduce(0) { $0 + $1.byteCount }) { [self, unowned node] in
            node.dispatcher.together {
                for (tag, request) in zip(first..., requests) { submit(request, tag: tag, to: node) }
            }
            sendAnswers()
        }
    }

    private func submit(_ request: Request, tag: UInt64, to node: SimulatedRequests) {
        unanswered[tag]?.begun = node.now
        let ticket = KeyTicket(
            from: self, tag: tag, caller: .unchecked, counting: .paid, receivedBytes: request.byteCount, begun: node.now
        )
        switch request {
        case .operation(let operation): node.dispatcher.submit(operation, ticket)
        case .put(let key, let value, let milliseconds, let ifAbsent):
            // The buffers are only read during the call.
            key.withUnsafeBytes { key in
                value.withUnsafeBytes { value in
                    guard ifAbsent else {
                        return node.dispatcher.submit(
                            BorrowedPut(key: key, value: value, milliseconds: milliseconds), ticket)
                    }
                    let put = KeyStep.Put(
                        expiry: milliseconds.map { .after(milliseconds: $0) } ?? .never, exists: false)
                    [KeyStep(.put(put), key: key, operand: value)].withUnsafeBufferPointer {
                        node.dispatcher.submit(KeySteps($0), ticket)
                    }
                }
            }
        }
    }

    /// Breaks the connection, so that the client learns nothing of its open requests.
    func close() {
        let ended = node.take()
        if readOrder?.isEmpty == false { ended?.dispatcher.resume(self) }
        let why = "the connection has broken"
        for (_, request) in exchange(&unanswered, with: [:]).sorted(by: { $0.key < $1.key }) {
            request.completion(.failed(request.canWrite ? .unknown(why) : .unavailable(why)))
        }
    }

    /// Reports a request that is past its deadline. In an ordered connection, time counts from the last answer.
    func checkDeadlines() {
        guard let node, let (tag, request) = unanswered.min(by: { $0.key < $1.key }), let begun = request.begun else {
            return
        }
        let deadline = max(begun, writeOrder == nil ? 0 : lastAnswer) + Self.timeout
        guard node.now > max(deadline, node.loop.lastPause) + Self.lateness else { return }
        let what = "\(request.canWrite ? "write" : "read") \(tag)\(writeOrder == nil ? "" : " of a pipeline")"
        node.report("a request is answered by its deadline", "\(what) waits for \((node.now - begun) / 1_000_000) ms")
    }

    // MARK: KeyClient

    func capacity(for tag: UInt64) -> AnswerCapacity {
        node == nil ? .gone : readOrder == nil || tag == firstUnanswered(from: 0) ? .free : .behind
    }

    func firstUnanswered(from tag: UInt64) -> UInt64 {
        unanswered.keys.filter { $0 >= tag }.min() ?? max(tag, sentCount)
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        guard let node else { return 0 }
        guard let request = unanswered.removeValue(forKey: tag) else {
            node.report("a request is answered once", "request \(tag) has got \(answer) too")
            return 0
        }
        lastAnswer = node.now
        let owned = Answer(answer)
        if readTime > 0, owned.byteCount > MemoryBudget.smallBytesMax {
            node.hold(owned.byteCount, of: .answers, for: readTime)
        }
        request.completion(owned)
        return owned.byteCount
    }

    func sendAnswers() {
        if readOrder?.isEmpty == false { node?.dispatcher.resume(self) }
    }
}

extension SimulatedConnection.Answer {
    fileprivate init(_ answer: KeyAnswer) {
        switch answer {
        case .number(let number): self = .number(number)
        case .value(let value): self = .value(value.map { Array($0) })
        case .keyspace(let answer): self = .keyspace(answer)
        case .failed(let error, _): self = .failed(error)
        case .refused(let refusal, _): preconditionFailure("nobody checks a simulated caller, but: \(refusal)")
        }
    }

    /// The bytes of the values that were read.
    fileprivate var byteCount: Int {
        if case .value(let value) = self { return value?.count ?? 0 }
        return records.reduce(0) { $0 + $1.value.count }
    }

    var records: [KeyRecord] { if case .keyspace(let answer) = self { answer.records } else { [] } }
}

extension KeyspaceAnswer {
    /// What the reads of a transaction have found.
    var records: [KeyRecord] {
        guard case .transaction(_, let results) = outcome else { return [] }
        return results.flatMap { result -> [KeyRecord] in if case .range(let page) = result { page.records } else { [] }
        }
    }
}
