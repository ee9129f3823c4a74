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
    let start: @Sendable (ByteBuffer, KafkaContext, KafkaConnection) throws -> Void

    /// An API whose handler runs in a task, alone on its connection.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    init<Request: KafkaRequest>(
        _ handler: @escaping @Sendable (Request, KafkaContext) async -> Request.Response, countsAs name: String? = nil,
        like model: ServiceOperation? = nil
    ) {
        (key, versions, isPipelined) = (Request.key, Request.versions, false)
        (metricsName, self.model) = (name ?? Request.key.name, model)
        start = { rest, context, connection in
            let request = try KafkaFrame.readRequest(Request.self, version: context.version, from: rest)
            // An answer that waits for its client keeps the request, which no budget counts.
            let isRepeatable = Request.key.describes && rest.readableBytes <= MemoryBudget.smallBytesMax
            let reply = KafkaReply<Request>(context: context, connection: connection)
            connection.runTask {
                let response = await handler(request, context)
                if Request.key.goesToAnyBroker { context.closeConnectionIfCutOff() }
                guard isRepeatable else { return { reply.send(response) } }
                return { reply.send(response) { await handler(request, context) } }
            }
        }
    }

    /// An API whose handler is called on the event loop in the order of arrival. The handler reads what follows the
    /// request's header, and records its own metrics. If it throws, it must not reply.
    init<Request: KafkaRequest>(pipelined handler: @escaping @Sendable (ByteBuffer, KafkaReply<Request>) throws -> Void)
    {
        (key, versions, isPipelined) = (Request.key, Request.versions, true)
        (metricsName, model) = (Request.key.name, nil)
        start = { rest, context, connection in try handler(rest, KafkaReply(context: context, connection: connection)) }
    }

    /// Whether a client may ask before it has signed in. No rate applies.
    var isPublic: Bool { key == .apiVersions || key == .saslHandshake || key == .saslAuthenticate }

    /// Whether the answer is this node's own view, which a node that is cut off from the others must give too.
    var showsOwnView: Bool { model?.effect == .showsOwnView }

    /// Whether an operator may need this API while clients use up the node's rate.
    var isUrgent: Bool { model?.isUrgent == true }
}

extension KafkaAPIKey {
    /// Whether clients send this API to a broker of their choice, so that no error code leads them to another.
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
            .describeProducers, .describeTransactions, .listTransactions, .consumerGroupDescribe,
            .listPartitionReassignments:
            true
        default: false
        }
    }
}
