// How a request ends. Handlers finish in any order, and hand their answers to the connection on its event loop. A
// client gets its answers in the order of its requests.
import Cluster
import KafkaProtocol
import NIOCore

/// The outcome of a request, as its connection needs it.
struct KafkaAnswer: Sendable {
    /// Nil if the client gets nothing.
    var frame: ByteBuffer?
    /// A large answer, which replaces `frame`.
    var chunks: (any ChunkedAnswer)?
    /// Why the connection ends after this answer; nil if it goes on.
    var closesBecause: String?

    /// Ends the connection if `make` fails.
    static func encoded(by make: () throws -> KafkaAnswer) -> KafkaAnswer {
        do { return try make() } catch { return KafkaAnswer(closesBecause: "an answer can't be written: \(error)") }
    }
}

/// Ends a request. Call one of its functions once, on the connection's event loop.
///
/// Unchecked: other threads only carry it to that loop.
struct KafkaReply<Request: KafkaRequest>: @unchecked Sendable {
    let context: KafkaContext
    let connection: KafkaConnection

    func send(answer: consuming KafkaAnswer) { connection.accept(answer, to: context) }

    /// - Parameter repeatRequest: set if a large answer may be dropped and made again.
    func send(_ response: Request.Response, repeatRequest: (@Sendable () async -> Request.Response)? = nil) {
        send(answer: .encoded { try answer(with: response, repeatRequest) })
    }

    private func answer(
        with response: consuming Request.Response, _ repeatRequest: (@Sendable () async -> Request.Response)?
    ) throws -> KafkaAnswer {
        response.throttleTimeMs = context.throttleMilliseconds
        let (ending, records) = context.detachExtras()
        if let ending, !ending.sendsAnswer { return KafkaAnswer(closesBecause: ending.reason) }
        if let records {
            let (frame, gaps) = try KafkaFrame.responseWithGaps(
                response, to: Request.self, version: context.version, correlationID: context.correlationID,
                noteCodes: context.checkListed)
            return KafkaAnswer(chunks: FetchAnswer(frame: frame, gaps: gaps, records), closesBecause: ending?.reason)
        }
        let frame = try KafkaFrame.response(
            response, to: Request.self, version: context.version, correlationID: context.correlationID,
            noteCodes: context.checkListed)
        guard frame.readableBytes > RepeatableAnswer.wholeBytesMax, let repeatRequest else {
            return KafkaAnswer(frame: frame, closesBecause: ending?.reason)
        }
        let chunks = RepeatableAnswer(frame, memory: context.memory) { [context, pause = response.throttleTimeMs] in
            Self.frame(ofRepeated: await repeatRequest(), throttleTimeMs: pause, context)
        }
        return KafkaAnswer(chunks: chunks, closesBecause: ending?.reason)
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
                    response, to: Request.self, version: context.version, correlationID: context.correlationID,
                    noteCodes: context.checkListed))
        } catch {
            return .failure(.unavailable("\(error)"))
        }
    }
}
