// The answers of one connection. Handlers finish on any thread and in any order; a client gets its answers in the order
// of its requests. Answers that finish together wake the event loop once, and leave in one write.
import FrontEndKit
import NIOCore
import Synchronization

/// What a request ends in.
struct KafkaAnswer: Sendable {
    /// Nil if the client gets nothing.
    var frame: ByteBuffer?
    /// In the place of `frame`, for a large answer.
    var chunks: (any ChunkedAnswer)?
    /// Why the connection ends after this answer; nil if it goes on.
    var closesBecause: String?
}

/// Carries answers to the connection's event loop. Its size is bounded by the requests in flight.
final class KafkaMailbox: Sendable {
    typealias Delivery = (number: UInt64, make: @Sendable () throws -> KafkaAnswer)

    private let deliveries: Mutex<[Delivery]> = Mutex([])
    private let wake: @Sendable () -> Void

    /// - Parameter wake: called when the mailbox was empty.
    init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    fileprivate func post(_ delivery: Delivery) {
        let isFirst = deliveries.withLock { deliveries in
            deliveries.append(delivery)
            return deliveries.count == 1
        }
        if isFirst { wake() }
    }

    func drain() -> [Delivery] { deliveries.withLock { exchange(&$0, with: []) } }
}

/// The place of one request's answer.
struct KafkaAnswerSlot: Sendable {
    let number: UInt64
    let mailbox: KafkaMailbox

    /// - Parameter make: runs on the connection's event loop.
    func fill(_ make: @escaping @Sendable () throws -> KafkaAnswer) { mailbox.post((number, make)) }
}

/// A request that has started, with its handler's context if it has a handler.
struct StartedRequest {
    var isPipelined: Bool = false
    var handling: (context: KafkaContext, entry: KafkaServer.Entry)?
}

extension AnswerQueue<StartedRequest, KafkaAnswer> {
    /// The request that runs alone, if there is one.
    var exclusive: KafkaContext? { first.flatMap { $0.isPipelined ? nil : $0.handling?.context } }

    func allowsRequest(isPipelined: Bool) -> Bool {
        guard let first else { return true }
        return isPipelined && first.isPipelined && count < KafkaLimits.pipelinedRequestsMax
            && openBytes + heldBytes < KafkaLimits.pipelinedBytesMax
    }
}
