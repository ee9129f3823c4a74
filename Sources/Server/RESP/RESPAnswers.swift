// The answers of one RESP connection, which leave in the order of the requests whatever the order of their arrival.
import FrontEndKit
import KeyValue
import NIOCore

/// Orders and encodes answers.
struct RESPAnswers {
    private struct Slot {
        /// Nil while the store works on it.
        var reply: RESPReply?
        /// The size of the request's key and value.
        var bytes = 0
        /// Answered with the number that the write gave, not with +OK.
        var isNumber = false
        var plan: PlanInFlight?
    }

    /// What is needed of a plan while the store works on it.
    private final class PlanInFlight {
        let reply: (RESPPlan.Outcome) -> RESPReply
        let isBarrier: Bool
        let isWriteWithValues: Bool

        init(_ plan: RESPPlan, isWriteWithValues: Bool) {
            reply = plan.reply
            isBarrier = plan.isBarrier
            self.isWriteWithValues = isWriteWithValues
        }
    }

    /// The protocol's version. Change it only while ``count`` is 0.
    var version = 2
    /// From the oldest request whose answer is not encoded.
    private var slots = CircularBuffer<Slot>()
    /// The tag of the first slot.
    private(set) var oldest: UInt64 = 0
    private var output = ByteBuffer()
    private var heldBytes = 0
    /// Requests that are with the store, and their size.
    private(set) var inFlight = 0
    private var bytesInFlight = 0
    /// Those of them that write and return values.
    private(set) var writesWithValues: Int = 0
    /// A barrier is in flight; no further request may start.
    private var isBlocked: Bool = false
    /// An answer that ends the connection is known; no further request may start.
    private(set) var hasLast = false
    /// That answer is encoded.
    private(set) var isOver = false

    /// The requests whose answers are not encoded yet.
    var count: Int { slots.count }

    var allowsRequest: Bool {
        !hasLast && !isBlocked && slots.count < RESPLimits.pipelinedRequestsMax
            && bytesInFlight < RESPLimits.pipelinedBytesMax && heldBytes < RESPLimits.heldReplyBytesMax
            && output.readableBytes < RESPLimits.outputBytesMax
    }

    /// The oldest request must not wait for the answers that wait for it.
    func hasRoom(for tag: UInt64) -> Bool {
        output.readableBytes < RESPLimits.outputBytesMax && (tag == oldest || heldBytes < RESPLimits.heldReplyBytesMax)
    }

    /// Reserves the place of the store's answer, and returns its tag.
    mutating func expect(bytes: Int, isNumber: Bool = false) -> UInt64 {
        inFlight += 1
        bytesInFlight += bytes
        slots.append(Slot(bytes: bytes, isNumber: isNumber))
        return oldest + UInt64(slots.count - 1)
    }

    /// Reserves the place of a plan's answer, and returns its tag.
    mutating func expect(_ plan: RESPPlan, bytes: Int, isWriteWithValues: Bool) -> UInt64 {
        let tag: UInt64 = expect(bytes: bytes)
        slots[offset: slots.count - 1].plan = PlanInFlight(plan, isWriteWithValues: isWriteWithValues)
        isBlocked = plan.isBarrier
        if isWriteWithValues { writesWithValues += 1 }
        return tag
    }

    /// Adds an answer that needs no store.
    mutating func append(_ reply: RESPReply) { put(reply, at: Int(expect(bytes: 0) - oldest)) }

    /// Returns the bytes to count as sent.
    mutating func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        let place = Int(tag - oldest)
        switch answer {
        case .value(let value?) where place == 0 && !isOver:
            // The usual read: the value is copied once.
            RESPReply.writeBulk(value, to: &output)
            inFlight -= 1
            bytesInFlight -= slots.removeFirst().bytes
            oldest += 1
            encodeFinished()
        case .value(let value): put(value.map { .bulk(Array($0)) } ?? .null, at: place)
        case .number(let number):
            put(slots[offset: place].isNumber ? .integer(Int(truncatingIfNeeded: number)) : .ok, at: place)
        case .failed(let error, let id): put(RESPReply(failure: error, request: id), at: place)
        case .refused(let refusal, _): put(RESPReply(refusal), at: place)
        case .keyspace(let answer):
            let reply: RESPReply = RESPReply(answer, by: slots[offset: place].plan?.reply ?? RESPPlan.replyToPut)
            put(reply, at: place)
            return reply.valueBytes
        }
        return if case .value(let value?) = answer { value.count } else { 0 }
    }

    private mutating func put(_ reply: RESPReply, at place: Int) {
        inFlight -= 1
        bytesInFlight -= slots[offset: place].bytes
        if let plan = slots[offset: place].plan.take() {
            if plan.isBarrier { isBlocked = false }
            if plan.isWriteWithValues { writesWithValues -= 1 }
        }
        hasLast = hasLast || reply.endsConnection
        if place == 0, !isOver {
            encode(reply)
            encodeFinished()
        } else {
            heldBytes += reply.size
            slots[offset: place].reply = reply
        }
    }

    private mutating func encodeFinished() {
        while !isOver, let reply = slots.first?.reply {
            heldBytes -= reply.size
            encode(reply)
        }
    }

    private mutating func encode(_ reply: RESPReply) {
        slots.removeFirst()
        oldest += 1
        reply.write(to: &output, version: version)
        isOver = reply.endsConnection
    }

    /// Removes the encoded answers; nil if there are none. Give the buffer back with ``reuse(_:)``.
    mutating func drainOutput() -> ByteBuffer? {
        output.readableBytes > 0 ? exchange(&output, with: ByteBuffer()) : nil
    }

    /// Keeps the memory of a buffer that was sent.
    mutating func reuse(_ buffer: consuming ByteBuffer) {
        guard output.readableBytes == 0, buffer.capacity <= RESPLimits.idleBufferBytesMax else { return }
        buffer.clear()
        output = buffer
    }
}
