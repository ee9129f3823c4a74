// Lets requests for keys that are made at the same time share one call of `KeyValue.Pipeline`. A call costs both sides
// far more than a small request does. Each request keeps its own outcome. A lone or large request has its own call.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf
internal import Synchronization

final class KeyPipelines: Sendable {
    /// The server's limit for one pipeline.
    static let operationsMax: Int = 128
    /// The most bytes of key and value of a request that shares a call; a larger request has its own call. A full
    /// pipeline stays below the server's 1 MiB.
    static let operationBytesMax: Int = 7 * 1024
    /// The least `responseBytesMax` with which the results of many writes certainly fit a message.
    private static let responseBytesMin: Int = 1024 * 1024

    /// While at least this many requests are in flight in pipelines, a new pipeline lingers until one of those ends. It
    /// collects more requests meanwhile.
    static let lingerRequests: Int = 16
    /// The longest time, in real time, for which a new pipeline waits for more requests. Then its call begins.
    static let lingerMax: Duration = .milliseconds(2)

    private struct State {
        /// Requests under way, shared or not.
        var requests: Int = 0
        /// The pipelines that still take requests, oldest first.
        var filling: [(address: String, pipeline: Pipeline)] = []
        /// Requests in the pipelines that have begun their calls.
        var departed: Int = 0
        /// The timers of the pipelines that linger.
        var timers: [Task<Void, Never>] = []
    }

    private let pool: ConnectionPool
    private let state: Mutex<State> = Mutex(State())

    init(_ pool: ConnectionPool) {
        self.pool = pool
    }

    /// The server for which requests of this kind are just being collected.
    func fillingServer(isRead: Bool) -> String? {
        state.withLock { $0.filling.last { $0.pipeline.isRead == isRead && !$0.pipeline.isFull }?.address }
    }

    /// Makes one attempt. It fails as a call of its own would.
    /// - Parameter sent: set before the first byte can leave.
    func send<Request: PipelinedRequest>(
        _ request: Request, to address: String, options: CallOptions, sent: SentFlag
    ) async throws -> Request.Response {
        let ticket = enter(request, address, options, sent)
        defer { state.withLock { $0.requests -= 1 } }
        switch try await ticket?.outcome() {
        case nil:
            var options = options
            if let ticket { options.timeout = options.timeout.map { max($0 - (.now - ticket.pipeline.begun), .zero) } }
            return try await pool.connection(to: address).once(request, Request.method, options: options, sent: sent)
        case .failure(let failure): throw RPCError(failure)
        case let outcome?:
            guard let response = Request.response(in: outcome) else { throw Pipeline.noResult }
            return response
        }
    }

    /// Counts a request, and adds it to a pipeline unless it should have its own call.
    private func enter<Request: PipelinedRequest>(
        _ request: Request, _ address: String, _ options: CallOptions, _ sent: SentFlag
    ) -> Pipeline.Ticket? {
        let mayShare =
            request.byteCount <= Self.operationBytesMax
            && options.maxResponseMessageBytes ?? .max >= Self.responseBytesMin
        let (ticket, isNew): (Pipeline.Ticket?, Bool) = state.withLock { state in
            state.requests += 1
            guard mayShare, state.requests > 1 else { return (nil, false) }
            let member: Pipeline.Member = Pipeline.Member(operation: request.operation, sent: sent)
            for (server, pipeline) in state.filling where server == address && pipeline.isRead == Request.isRead {
                if let ticket = pipeline.add(member, timeout: options.timeout) {
                    return (ticket, false)
                }
            }
            let pipeline: Pipeline = Pipeline(isRead: Request.isRead, options: options)
            state.filling.append((address, pipeline))
            return (pipeline.add(member, timeout: options.timeout), true)
        }
        // The task runs after the tasks that are ready now. Their requests join the pipeline meanwhile.
        if isNew, let pipeline = ticket?.pipeline {
            pipeline.adopt(Task { await self.run(pipeline, at: address) })
        }
        return ticket
    }

    private func run(_ pipeline: Pipeline, at address: String) async {
        await linger()
        state.withLock { $0.filling.removeAll { $0.pipeline === pipeline } }
        let (count, options) = pipeline.plan
        guard count > 1 else { return pipeline.dissolve() }
        state.withLock { $0.departed += count }
        defer {
            let timers = state.withLock { state in
                state.departed -= count
                return exchange(&state.timers, with: [])
            }
            for timer in timers { timer.cancel() }
        }
        do {
            try await pipeline.call(pool.connection(to: address), options: options)
            pipeline.fail(Pipeline.noResult)
        } catch let error as RPCError where error.code == .resourceExhausted && pipeline.isRead {
            // One value is too large for this client, and only its own read must fail.
            pipeline.dissolve()
        } catch {
            pipeline.fail(error)
        }
    }

    private func linger() async {
        let timer: Task<Void, Never>? = state.withLock { state in
            guard state.departed >= Self.lingerRequests else { return nil }
            state.timers.append(Task { try? await Task.sleep(for: Self.lingerMax) })
            return state.timers.last
        }
        await timer?.value
    }
}

extension StrataClient {
    /// Where a request for keys should go first, to share a call; nil leaves the choice to ``ServerChoice``.
    func sharedServer(isRead: Bool) -> String? {
        pipelines.fillingServer(isRead: isRead).flatMap { servers.isAvoided($0) ? nil : $0 }
    }
}

/// A request of `KeyValue` that a pipeline can carry.
protocol PipelinedRequest: Message {
    associatedtype Response: Message

    static var method: MethodDescriptor { get }
    static var isRead: Bool { get }
    static func response(in outcome: Pipeline.Outcome) -> Response?
    var operation: Strata_V1_PipelineOperation.OneOf_Request { get }
    var byteCount: Int { get }
}

extension Strata_V1_PutRequest: PipelinedRequest {
    static var method: MethodDescriptor { Strata_V1_KeyValue.Method.Put.descriptor }
    static var isRead: Bool { false }
    static func response(in outcome: Pipeline.Outcome) -> Strata_V1_PutResponse? {
        if case .put(let response) = outcome { response } else { nil }
    }
    var operation: Strata_V1_PipelineOperation.OneOf_Request { .put(self) }
    var byteCount: Int { key.count + value.count }
}

extension Strata_V1_GetRequest: PipelinedRequest {
    static var method: MethodDescriptor { Strata_V1_KeyValue.Method.Get.descriptor }
    static var isRead: Bool { true }
    static func response(in outcome: Pipeline.Outcome) -> Strata_V1_GetResponse? {
        if case .get(let response) = outcome { response } else { nil }
    }
    var operation: Strata_V1_PipelineOperation.OneOf_Request { .get(self) }
    var byteCount: Int { key.count }
}

extension Strata_V1_DeleteRequest: PipelinedRequest {
    static var method: MethodDescriptor { Strata_V1_KeyValue.Method.Delete.descriptor }
    static var isRead: Bool { false }
    static func response(in outcome: Pipeline.Outcome) -> Strata_V1_DeleteResponse? {
        if case .delete(let response) = outcome { response } else { nil }
    }
    var operation: Strata_V1_PipelineOperation.OneOf_Request { .delete(self) }
    var byteCount: Int { key.count }
}

extension Strata_V1_IncrementRequest: PipelinedRequest {
    static var method: MethodDescriptor { Strata_V1_KeyValue.Method.Increment.descriptor }
    static var isRead: Bool { false }
    static func response(in outcome: Pipeline.Outcome) -> Strata_V1_IncrementResponse? {
        if case .increment(let response) = outcome { response } else { nil }
    }
    var operation: Strata_V1_PipelineOperation.OneOf_Request { .increment(self) }
    var byteCount: Int { key.count }
}

extension RPCError {
    fileprivate init(_ failure: Strata_V1_PipelineFailure) {
        let code = Status.Code(rawValue: Int(failure.status)).flatMap { Code($0) }
        self.init(code: code ?? .unknown, message: failure.message)
        for (key, value) in failure.metadata { metadata.addString(value, forKey: key) }
    }
}
