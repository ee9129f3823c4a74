// A fake node that speaks the real protocol on a real port. A test can make it deny leadership, refuse requests, lose
// answers or break streams.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import StrataProtocol
import SwiftProtobuf
import Synchronization

@testable import StrataClient

extension ClientOptions {
    /// Time limits that only end a test that hangs. Tests of times use a manual clock.
    static var patient: ClientOptions {
        var options = ClientOptions()
        options.connectTimeout = .seconds(60)
        options.pingTimeout = .seconds(60)
        options.requestTimeout = .seconds(60)
        options.attemptTimeout = .seconds(20)
        return options
    }
}

/// The shared state of a fake cluster's nodes.
final class FakeCluster: Sendable {
    struct State {
        var addresses: [String] = []
        var leader = 0
        /// A wrong leader for the metadata to report; nil reports the real one.
        var believedLeader: Int?
        /// Whether the metadata names the members, and the leader as the controller's.
        var namesMembers = false
        /// A node that is cut off. Its metadata has no controller, and only partition 0, which it believes to lead.
        var cutOff: Int?
        /// The largest batch that is stored, and the topic's setting in the metadata.
        var batchBytesMax: Int?
        /// The stored batches of each partition.
        var logs: [[Data]] = [[]]
        var batches: [Data] {
            get { logs[0] }
            set { logs[0] = newValue }
        }
        /// Every batch that came, stored or not.
        var received: [Data] = []
        /// Offsets of numbered batches that were stored, by partition, producer's id and sequence.
        var numbered: [[Int64]: UInt64] = [:]
        /// The next expected sequence, by partition and producer id.
        var sequences: [[Int64]: Int64] = [:]
        var producerIDs: Int64 = 0
        var values: [Data: Data] = [:]
        /// The number of operations in each pipeline that came.
        var pipelines: [Int] = []
        /// Answers of increments, by client and sequence.
        var answers: [[UInt64]: Int64] = [:]
        var sessionsOpened: UInt64 = 0
        /// Open sessions.
        var sessions: Set<UInt64> = []
        var sessionsClosed: [UInt64] = []
        /// Requests to consume, in order.
        var consumes: [Strata_V1_ConsumeRequest] = []
        /// How many batches a stream delivers before it ends without an error; nil for all.
        var batchesPerStream: Int?
        /// Called before a look-up of topics or the opening of a session is answered.
        var onPreparation: @Sendable () -> Void = {}
        /// Called when a consume stream starts, with its number (from 1). A thrown error ends the stream.
        var onConsume: @Sendable (Int, inout State) throws -> Void = { _, _ in }
        /// Calls of any kind, for `script`.
        var calls = 0
        /// Replaces the script while it is set. Use it for a fault that must outlast a deadline.
        var forcedStep: Step?
        /// While it is true, requests to open a session wait.
        var holdsNewSessions = false
        /// While it is true, batches of streams wait.
        var holdsBatches = false
        /// Batches of streams that have arrived, held or not.
        var streamedBatches = 0
        /// Calls of ProduceStream that have begun, and those that have ended.
        var produceStreams = (begun: 0, ended: 0)
        /// Streams give no answer for this partition.
        var silentPartition: UInt32?
        /// A batch of this topic ends its stream, as a missing permission does.
        var forbiddenTopic: String?
        /// Calls that got the step `hang`.
        var hangingCalls = 0
    }

    enum Step: Sendable {
        case honest
        case fail(Strata_V1_ErrorCode)
        /// Stores a batch and says that it failed.
        case failAfterwards(Strata_V1_ErrorCode)
        case status(RPCError)
        /// Never answers.
        case hang
    }

    let state = Mutex(State())
    private let script: @Sendable (_ call: Int) -> Step

    init(script: @escaping @Sendable (_ call: Int) -> Step = { _ in .honest }) {
        self.script = script
    }

    /// Returns the scripted step of the next call without counting the call.
    func hanging() -> Step { step(ofCall: state.withLock { $0.calls } + 1) }

    func step() -> Step {
        step(
            ofCall: state.withLock { state in
                state.calls += 1
                return state.calls
            })
    }

    /// Counts the call, and waits until the client gives it up.
    func hang(_ context: ServerContext) async -> RPCError {
        state.withLock { $0.hangingCalls += 1 }
        return await context.hang()
    }

    private func step(ofCall call: Int) -> Step { state.withLock { $0.forcedStep } ?? script(call) }

    /// Runs `body` while `count` nodes serve.
    static func with<Value: Sendable>(
        nodes count: Int, script: @escaping @Sendable (Int) -> Step = { _ in .honest },
        services: [any RegistrableRPCService] = [],
        _ body: @Sendable (FakeCluster, [String]) async throws -> Value
    ) async throws -> Value {
        let cluster = FakeCluster(script: script)
        // By default a server closes the connection after a few of the client's pings.
        var config = HTTP2ServerTransport.Posix.Config.defaults
        config.connection.keepalive.clientBehavior = .init(minPingIntervalWithoutCalls: .zero, allowWithoutCalls: true)
        let servers = (0..<count).map { index in
            GRPCServer(
                transport: .http2NIOPosix(
                    address: .ipv4(host: "127.0.0.1", port: 0), transportSecurity: .plaintext, config: config),
                services: [FakeBroker(cluster: cluster, index: index), FakeKeyValue(cluster: cluster)] + services)
        }
        return try await withThrowingTaskGroup(of: Void.self) { group in
            let ended = Counter()
            for server in servers {
                group.addTask {
                    defer { ended.add() }
                    try await server.serve()
                }
            }
            var addresses: [String] = []
            for server in servers {
                let port = try await server.listeningAddress?.ipv4?.port ?? 0
                addresses.append("127.0.0.1:\(port)")
            }
            let known = addresses
            cluster.state.withLock { $0.addresses = known }
            let result: Result<Value, any Error>
            do { result = .success(try await body(cluster, known)) } catch { result = .failure(error) }
            // Shut down gracefully first: a cancelled server drops an arriving call unread, which traps ("Deinited
            // NIOAsyncWriter without calling finish()"). The wait is bounded because a failed test leaves calls open.
            for server in servers { server.beginGracefulShutdown() }
            let timeout = ContinuousClock.now + .seconds(10)
            while ended.value < count, ContinuousClock.now < timeout { try? await Task.sleep(for: .milliseconds(1)) }
            group.cancelAll()
            return try result.get()
        }
    }
}

struct FakeKeyValue: Strata_V1_KeyValue.SimpleServiceProtocol {
    let cluster: FakeCluster

    private func obey(_ context: ServerContext) async throws {
        switch cluster.step() {
        case .status(let error): throw error
        case .hang: throw await cluster.hang(context)
        case .honest, .fail, .failAfterwards: break
        }
    }

    func put(request: Strata_V1_PutRequest, context: ServerContext) async throws -> Strata_V1_PutResponse {
        try await obey(context)
        return cluster.state.withLock { state in
            state.values[request.key] = request.value
            return .with { $0.revision = UInt64(state.values.count) }
        }
    }

    func get(request: Strata_V1_GetRequest, context: ServerContext) async throws -> Strata_V1_GetResponse {
        try await obey(context)
        let value = cluster.state.withLock { $0.values[request.key] }
        return .with { response in
            response.found = value != nil
            response.value = value ?? Data()
        }
    }

    func delete(request: Strata_V1_DeleteRequest, context: ServerContext) async throws -> Strata_V1_DeleteResponse {
        try await obey(context)
        cluster.state.withLock { $0.values[request.key] = nil }
        return .init()
    }

    /// Applies the increment before it follows the script, so the answer to an applied write can be lost.
    func increment(
        request: Strata_V1_IncrementRequest, context: ServerContext
    ) async throws -> Strata_V1_IncrementResponse {
        let value = try cluster.state.withLock { state in
            let id = [request.session.client, request.session.sequence]
            guard state.sessions.contains(request.session.client) else {
                throw RPCError(code: .aborted, message: "the session is over", metadata: ["strata-error": "59"])
            }
            if let known = state.answers[id] { return known }
            let number = (Int64(String(decoding: state.values[request.key] ?? Data("0".utf8), as: UTF8.self)) ?? 0)
            state.values[request.key] = Data("\(number + request.by)".utf8)
            state.answers[id] = number + request.by
            return number + request.by
        }
        try await obey(context)
        return .with { $0.value = value }
    }

    /// Each operation counts as a call of the script.
    func pipeline(
        request: Strata_V1_PipelineRequest, response: RPCWriter<Strata_V1_PipelineResponse>, context: ServerContext
    ) async throws {
        cluster.state.withLock { $0.pipelines.append(request.operations.count) }
        try await withThrowingTaskGroup(of: Strata_V1_PipelineResult.self) { group in
            for (position, operation) in request.operations.enumerated() {
                group.addTask { try await result(of: operation, at: position, context) }
            }
            for try await result in group { try await response.write(.with { $0.results = [result] }) }
        }
    }

    private func result(
        of operation: Strata_V1_PipelineOperation, at position: Int, _ context: ServerContext
    ) async throws -> Strata_V1_PipelineResult {
        var result = Strata_V1_PipelineResult.with { $0.position = UInt32(position) }
        do {
            switch operation.request {
            case .put(let request): result.put = try await put(request: request, context: context)
            case .get(let request): result.get = try await get(request: request, context: context)
            case .delete(let request): result.delete = try await delete(request: request, context: context)
            case .increment(let request): result.increment = try await increment(request: request, context: context)
            case nil: break
            }
        } catch let error as RPCError {
            result.failure.status = UInt32(error.code.rawValue)
            result.failure.message = error.message
            for (key, value) in error.metadata { result.failure.metadata[key] = value.encoded() }
        }
        return result
    }

    func openSession(
        request: Strata_V1_OpenSessionRequest, context: ServerContext
    ) async throws -> Strata_V1_OpenSessionResponse {
        while cluster.state.withLock({ $0.holdsNewSessions }) { try await Task.sleep(for: .milliseconds(1)) }
        cluster.state.withLock { $0.onPreparation }()
        let client = cluster.state.withLock { state in
            state.sessionsOpened += 1
            state.sessions.insert(state.sessionsOpened)
            return state.sessionsOpened
        }
        return .with { $0.client = client }
    }

    func closeSession(
        request: Strata_V1_CloseSessionRequest, context: ServerContext
    ) async throws -> Strata_V1_CloseSessionResponse {
        cluster.state.withLock { state in
            state.sessions.remove(request.client)
            state.sessionsClosed.append(request.client)
        }
        return .init()
    }
}
