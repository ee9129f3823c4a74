// Passes each call through ``ServiceAdmission``: it identifies the caller, and translates each message with
// ``GRPCRules``. The services behind it never see an unchecked message, and no unauthenticated caller's message is
// decoded for them. `Peer` is not behind it: that service decodes a handshake first, and then checks the certificate
// itself.
import Foundation
package import FrontEndKit
import GRPCCore
import ServerConfig
import StrataProtocol
import SwiftProtobuf
import Synchronization

extension Caller {
    /// The caller of the gRPC call that this task serves. Services filter their lists by it.
    @TaskLocal static var ofCall = Caller.unauthenticated
}

/// Stands in front of every service but `Peer`.
package struct AccessInterceptor: ServerInterceptor {
    let authenticator: Authenticator
    let requests: ServiceAdmission<Void>
    private let rules = GRPCRules()

    package init(authenticator: Authenticator, requests: ServiceAdmission<Void>) {
        self.authenticator = authenticator
        self.requests = requests
    }

    /// For a server. It is empty if the node checks and records nothing; the transport then names the caller.
    var pipeline: [ConditionalInterceptor<any ServerInterceptor>] {
        guard authenticator.isActive else { return [] }
        return [.apply(self, to: .allExcluding(services: [Strata_V1_Peer.descriptor], methods: []))]
    }

    func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingServerRequest<Input>, context: ServerContext,
        next: @Sendable (StreamingServerRequest<Input>, ServerContext) async throws -> StreamingServerResponse<Output>
    ) async throws -> StreamingServerResponse<Output> {
        let field = request.metadata[stringValues: "authorization"].first { _ in true }
        let caller = try await authenticator.authenticate(
            field.map { Credentials(authorization: $0) },
            from: RequestOrigin(context.connection, on: .grpc))
        let method = context.descriptor
        guard let rule = rules[method] else {
            throw caller.refuse(GRPCRule.missing, "call", method.fullyQualifiedMethod)
        }
        if rule.shape == .upload || rule.shape == .exchange {
            let checked = checking(request, by: rule, from: caller)
            let response = try await Caller.$ofCall.withValue(caller) { try await next(checked, context) }
            return Self.answer(response, caller) { writer in
                guard rule.shape == .exchange, authenticator.limits.countsBytes else { return writer }
                return RPCWriter(
                    wrapping: WatchedWriter(writer: writer) { caller.count(bytes: caller.countedBytes(ofAll: $0)) })
            }
        }
        let single = try await ServerRequest(stream: request)
        let message = single.message
        let operation = try rule.operation(message)
        let isSettled = rule.shape == .unary && (operation.audit != nil || authenticator.limits.countsBytes)
        // The request is the audit log's detail. No administrative request holds a secret.
        let (response, _) = try await requests.perform(
            operation, from: caller, rates: .request(bytes: caller.countedBytes(of: message)),
            audit: .detail((try? (message as? any SwiftProtobuf.Message)?.jsonString()) ?? ""), outcome: { $0.1 }
        ) { _ -> (StreamingServerResponse<Output>, AuditEvent.Outcome) in
            for part in rule.parts(message) { try requests.admit(part, from: caller, rates: .paid) }
            let response = try await Caller.$ofCall.withValue(caller) {
                try await next(StreamingServerRequest(single: single), context)
            }
            return isSettled ? try await Self.settle(response, caller) : (response, .ok)
        }
        guard rule.shape == .download else { return response }
        return Self.answer(response, caller) { writer in
            RPCWriter(
                wrapping: WatchedWriter(writer: writer) { answers in
                    try await requests.release(part: caller.countedBytes(ofAll: answers), of: operation, to: caller) {
                        context.cancellation.isCancelled
                    }
                })
        }
    }

    /// Admits each request of a stream when the service reads it.
    private func checking<Input: Sendable>(
        _ request: StreamingServerRequest<Input>, by rule: GRPCRule, from caller: Caller
    ) -> StreamingServerRequest<Input> {
        var checked = request
        checked.messages = RPCAsyncSequence(
            wrapping: request.messages.map { (message: Input) async throws -> Input in
                let rates = RateCharge.request(bytes: rule.shape == .exchange ? caller.countedBytes(of: message) : 0)
                return try await requests.perform(rule.operation(message), from: caller, rates: rates) { _ -> Input in
                    for part in rule.parts(message) { try requests.admit(part, from: caller, rates: .paid) }
                    return message
                }
            })
        return checked
    }

    /// A streaming method runs while its answers are written, after the interceptor has returned.
    private static func answer<Output>(
        _ response: StreamingServerResponse<Output>, _ caller: Caller,
        through wrap: @escaping @Sendable (RPCWriter<Output>) -> RPCWriter<Output>
    ) -> StreamingServerResponse<Output> {
        guard case .success(let contents) = response.accepted else { return response }
        return StreamingServerResponse(metadata: contents.metadata) { writer in
            try await Caller.$ofCall.withValue(caller) { try await contents.producer(wrap(writer)) }
        }
    }

    /// Makes and counts the one answer of a call before it is sent: a client that hangs up must not escape the log.
    private static func settle<Output>(
        _ response: StreamingServerResponse<Output>, _ caller: Caller
    ) async throws -> (StreamingServerResponse<Output>, AuditEvent.Outcome) {
        let contents = try response.accepted.get()
        let held = HeldAnswers<Output>()
        let trailers = try await contents.producer(RPCWriter(wrapping: held))
        let answers = held.answers
        caller.count(bytes: caller.countedBytes(ofAll: answers))
        let outcome = answers.first.flatMap { $0 as? any AnswerWithError }?.outcome ?? .ok
        let settled = StreamingServerResponse<Output>(metadata: contents.metadata) { writer in
            try await writer.write(contentsOf: answers)
            return trailers
        }
        return (settled, outcome == .ok ? .ok : outcome == .failed ? .unknown : .failed)
    }
}

extension Caller {
    /// The size of a message if bytes are limited, and else 0. Bulk data is not encoded for it.
    fileprivate func countedBytes(of message: some Sendable) -> Int {
        guard authenticator.limits.countsBytes else { return 0 }
        if let batches = message as? Strata_V1_RecordBatches { return batches.recordBatches.count }
        if let chunk = message as? Strata_V1_GroupPiece { return chunk.data.count }
        let bytes: [UInt8]? = try? (message as? any SwiftProtobuf.Message)?.serializedBytes()
        return bytes?.count ?? 0
    }

    fileprivate func countedBytes(ofAll messages: [some Sendable]) -> Int {
        authenticator.limits.countsBytes ? messages.reduce(0) { $0 + countedBytes(of: $1) } : 0
    }
}

/// A writer that passes each write through `admit` first.
private struct WatchedWriter<Element: Sendable>: RPCWriterProtocol {
    let writer: RPCWriter<Element>
    let admit: @Sendable ([Element]) async throws -> Void

    func write(_ element: Element) async throws { try await write(contentsOf: [element]) }

    func write(contentsOf elements: some Sequence<Element>) async throws {
        let elements = Array(elements)
        try await admit(elements)
        try await writer.write(contentsOf: elements)
    }
}

/// Holds the answer of a unary method back.
private final class HeldAnswers<Element: Sendable>: RPCWriterProtocol {
    private let held = Mutex<[Element]>([])

    var answers: [Element] { held.withLock { $0 } }

    func write(_ element: Element) { held.withLock { $0.append(element) } }

    func write(contentsOf elements: some Sequence<Element>) {
        for element in elements { write(element) }
    }
}
