// The answers of one connection. Handlers finish on any thread and in any order; a client gets its answers in the order
// of its requests. Answers that finish together wake the event loop once, and leave in one write.
import NIOCore
import Synchronization

/// What a request ends in.
struct KafkaAnswer: Sendable {
    /// Nil if the client gets nothing.
    var frame: ByteBuffer?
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
        let isFirst: Bool = deliveries.withLock { deliveries in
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

/// The requests that have started and whose answers are not written yet, oldest first.
struct KafkaAnswers {
    /// A request with its handler's context, if it has a handler.
    struct Request {
        let bytes: Int
        var isPipelined: Bool = false
        var handling: (context: KafkaContext, entry: KafkaServer.Entry)?
    }

    private var queue: CircularBuffer<(request: Request, answer: KafkaAnswer?)> = CircularBuffer()
    private(set) var requestBytes: Int = 0
    /// The number of the next request.
    private(set) var next: UInt64 = 0
    /// The bytes of answers that wait for an earlier one.
    private(set) var heldBytes: Int = 0

    var isEmpty: Bool { queue.isEmpty }

    /// The request that runs alone, if there is one.
    var exclusive: KafkaContext? { queue.first.flatMap { $0.request.isPipelined ? nil : $0.request.handling?.context } }

    func allowsRequest(isPipelined: Bool) -> Bool {
        guard let oldest: Request = queue.first?.request else { return true }
        return isPipelined && oldest.isPipelined && queue.count < KafkaLimits.pipelinedRequestsMax
            && requestBytes + heldBytes < KafkaLimits.pipelinedBytesMax
    }

    /// Reserves the place of a request's answer, and returns its number.
    mutating func expect(_ request: Request) -> UInt64 {
        queue.append((request, nil))
        requestBytes += request.bytes
        next += 1
        return next - 1
    }

    /// Returns the request; nil if it has an answer already.
    mutating func accept(_ answer: KafkaAnswer, to number: UInt64) -> Request? {
        let place: Int = queue.count - Int(next - number)
        guard place >= 0, queue[offset: place].answer == nil else { return nil }
        queue[offset: place].answer = answer
        heldBytes += answer.frame?.readableBytes ?? 0
        return queue[offset: place].request
    }

    /// Removes the oldest request if it has its answer.
    mutating func popDue() -> KafkaAnswer? {
        guard let answer: KafkaAnswer = queue.first?.answer else { return nil }
        requestBytes -= queue.removeFirst().request.bytes
        heldBytes -= answer.frame?.readableBytes ?? 0
        return answer
    }
}
