// The table of APIs. Each entry has one handler, and serves all versions that its messages describe. ApiVersions is
// answered from this table, so the node advertises nothing else.
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore

/// One API.
struct KafkaAPI: Sendable {
    static let all: [KafkaAPI] = (session + cluster + records + groups + transactions + administration + tools).sorted {
        $0.key.rawValue < $1.key.rawValue
    }

    let key: KafkaAPIKey
    let versions: ClosedRange<Int16>
    /// Whether a request may start while earlier ones of this kind are unanswered. Others run alone, as in Kafka.
    let isPipelined: Bool
    /// The label `api` in metrics: the name that the other front ends have for the operation, if they have it.
    let metricsName: String
    /// An operation whose rules hold for a whole request, before its names are read; nil for the ordinary rules.
    private let model: ServiceOperation?
    /// Reads what follows a request's header, and starts the handler.
    let start: @Sendable (ByteBuffer, KafkaContext, KafkaAnswerSlot, EventLoopExecutor) throws -> Void

    /// An API whose handler runs in a task, alone on its connection.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    init<Request: KafkaRequest>(
        _ handler: @escaping @Sendable (Request, KafkaContext) async -> Request.Response, countsAs name: String? = nil,
        like model: ServiceOperation? = nil
    ) {
        (key, versions, isPipelined) = (Request.key, Request.versions, false)
        (metricsName, self.model) = (name ?? Request.key.name, model)
        start = { rest, context, slot, executor in
            let request = try KafkaFrame.readRequest(Request.self, version: context.version, from: rest)
            // An answer that waits for its client keeps the request, which no budget counts.
            let isRepeatable = Request.key.describes && rest.readableBytes <= MemoryBudget.smallBytesMax
            Task(executorPreference: executor) {
                let response = await handler(request, context)
                if Request.key.goesToAnyBroker { context.closeConnectionIfCutOff() }
                var reply = KafkaReply<Request>(context: context, slot: slot)
                if isRepeatable { reply.repeatRequest = { await handler(request, context) } }
                reply.send(response)
            }
        }
    }

    /// An API whose handler is called on the event loop in the order of arrival, and records its own metrics.
    init<Request: KafkaRequest>(
        pipelined handler: @escaping @Sendable (consuming Request, KafkaContext, KafkaReply<Request>) -> Void
    ) {
        (key, versions, isPipelined) = (Request.key, Request.versions, true)
        (metricsName, model) = (Request.key.name, nil)
        start = { rest, context, slot, _ in
            let request = try KafkaFrame.readRequest(Request.self, version: context.version, from: rest)
            handler(request, context, KafkaReply(context: context, slot: slot))
        }
    }

    /// Whether a client may ask before it has signed in. No rate applies.
    var isPublic: Bool { key == .apiVersions || key == .saslHandshake || key == .saslAuthenticate }

    /// Whether the answer is this node's own view, which a node that is cut off from the others must give too.
    var showsOwnView: Bool { model?.effect == .showsOwnView }

    /// Whether an operator may need it while clients use up the node's rate.
    var isUrgent: Bool { model?.isUrgent == true }
}

extension KafkaAPIKey {
    /// Whether clients send it to a broker of their choice, so that no error code leads them to another.
    fileprivate var goesToAnyBroker: Bool {
        switch self {
        case .findCoordinator, .initProducerID, .describeConfigs, .alterConfigs, .incrementalAlterConfigs,
            .describeAcls, .createAcls, .deleteAcls:
            true
        default: false
        }
    }

    /// Whether its answer grows with the cluster's state, and running it twice does no harm.
    fileprivate var describes: Bool {
        switch self {
        case .metadata, .offsetFetch, .describeGroups, .listGroups, .describeAcls, .describeConfigs, .describeLogDirs,
            .describeProducers, .describeTransactions, .listTransactions:
            true
        default: false
        }
    }
}

/// Ends a request. Call one of its functions once, on any thread.
struct KafkaReply<Request: KafkaRequest>: Sendable {
    fileprivate let context: KafkaContext
    fileprivate let slot: KafkaAnswerSlot
    /// Set if a large answer may be dropped and made again.
    fileprivate var repeatRequest: (@Sendable () async -> Request.Response)?

    /// The response is encoded on the connection's event loop, because the caller may be the engine's thread.
    func send(_ response: Request.Response) {
        slot.fill { [context, repeatRequest] in
            var response = response
            response.throttleTimeMs = context.throttleMilliseconds
            let (ending, records) = context.detachExtras()
            if let ending, !ending.sendsAnswer { return KafkaAnswer(closesBecause: ending.reason) }
            if let records {
                let (frame, gaps) = try KafkaFrame.responseWithGaps(
                    response, to: Request.self, version: context.version, correlationID: context.correlationID)
                return KafkaAnswer(
                    chunks: FetchAnswer(frame: frame, gaps: gaps, records), closesBecause: ending?.reason)
            }
            let frame = try KafkaFrame.response(
                response, to: Request.self, version: context.version, correlationID: context.correlationID)
            guard frame.readableBytes > RepeatableAnswer.wholeBytesMax, let repeatRequest else {
                return KafkaAnswer(frame: frame, closesBecause: ending?.reason)
            }
            let chunks = RepeatableAnswer(frame, memory: context.memory) { [pause = response.throttleTimeMs] in
                Self.frame(ofRepeated: await repeatRequest(), throttleTimeMs: pause, context)
            }
            return KafkaAnswer(chunks: chunks, closesBecause: ending?.reason)
        }
    }

    private static func frame(
        ofRepeated response: consuming Request.Response, throttleTimeMs: Int32, _ context: KafkaContext
    ) -> Result<ByteBuffer, RequestError> {
        if let ending = context.detachExtras().ending, !ending.sendsAnswer {
            return .failure(.unavailable(ending.reason))
        }
        response.throttleTimeMs = throttleTimeMs
        do {
            return .success(
                try KafkaFrame.response(
                    response, to: Request.self, version: context.version, correlationID: context.correlationID))
        } catch {
            return .failure(.unavailable("\(error)"))
        }
    }

    /// For a client that expects no response.
    func sendNothing() { slot.fill { KafkaAnswer() } }

    func close(because reason: String) { slot.fill { KafkaAnswer(closesBecause: reason) } }
}
