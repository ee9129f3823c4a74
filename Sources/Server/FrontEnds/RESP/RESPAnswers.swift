// Encodes the answers of one RESP connection as they become due, and bounds what its requests hold.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

/// Orders and encodes answers.
struct RESPAnswers {
    /// How the store's answer becomes a reply.
    private struct Expected {
        /// Nil for a plain read or write, and for a plan.
        var shape: RESPShape?
        var isBarrier: Bool = false
        var isWriteWithValues: Bool = false
        var hasScripts: Bool = false
        /// It only reads, so a failure never leaves its outcome unknown.
        var isRead: Bool = false
        /// The function that makes the reply, if the request is a plan.
        var reply: ((RESPPlan.Outcome) -> RESPReply)?
    }

    private let budget: OutputBudget
    /// The protocol's version. Change it only while ``count`` is 0.
    var version = 2
    private var queue: AnswerQueue<Expected, RESPReply> = AnswerQueue()
    /// The requests in flight that have a shape or a plan. Without any, no answer looks up its request.
    private var unusualCount: Int = 0
    private var output = ByteBuffer()
    /// The requests in flight that write and return values.
    private var writesWithValues: Int = 0
    /// The tag of the last plan that may make a value much larger than itself.
    private var inflatingTag: UInt64?
    /// A barrier is in flight; no further request may start.
    private var isBlocked: Bool = false
    /// An answer that ends the connection is known; no further request may start.
    private(set) var hasLast = false
    /// That answer is encoded.
    private(set) var isOver = false

    init(in budget: OutputBudget) { self.budget = budget }

    /// The requests whose answers are not encoded yet.
    var count: Int { queue.count }
    /// The number of unanswered requests that are with the store.
    var inFlight: Int { queue.openCount }
    var inFlightBytes: Int { queue.openBytes }
    /// The bytes of the answers that wait for an earlier one.
    var heldBytes: Int { queue.heldBytes }
    /// The tag of the oldest request whose answer is not encoded yet, or else of the next request.
    var oldest: UInt64 { queue.oldest }
    /// The tag of the next request.
    var next: UInt64 { queue.next }

    var allowsRequest: Bool {
        !hasLast && !isBlocked && queue.count < RESPLimits.pipelinedRequestsMax
            && queue.openBytes < RESPLimits.pipelinedBytesMax && queue.heldBytes < RESPLimits.heldReplyBytesMax
            && hasCapacity
    }

    /// Such a write's answer can't wait once it is made, so they run one at a time while memory is short.
    var allowsWriteWithValues: Bool {
        writesWithValues == 0 || writesWithValues < RESPLimits.writesWithValuesMax && !budget.isHalfSpent
    }

    /// Whether a write in flight may make a value large, so that the stored values tell nothing of later answers.
    var mayInflate: Bool {
        inflatingTag.map { $0 >= queue.oldest } == true || inFlightBytes > inFlight * RESPLimits.smallRequestBytesMax
    }

    /// Whether the values that a write returns may be large. In a pipeline, the bytes of the stored values tell that.
    func mayBeLarge(storedBytes: () -> Int?) -> Bool {
        guard inFlight > 0, !mayInflate, !budget.isHalfSpent, let bytes = storedBytes() else { return true }
        return bytes > MemoryBudget.smallBytesMax
    }

    /// Whether the output takes another value.
    var hasCapacity: Bool {
        output.readableBytes < RESPLimits.scarceOutputBytesMax
            || output.readableBytes < RESPLimits.outputBytesMax && !budget.isHalfSpent
    }

    /// The lowest tag, from `start` on, that has no answer. It may be that of a request to come.
    func firstUnanswered(from start: UInt64) -> UInt64 {
        var tag = max(start, oldest)
        while tag > oldest, tag < queue.next, queue.openRequest(tag) == nil { tag += 1 }
        return tag
    }

    /// Reserves the place of the store's answer, and returns its tag.
    mutating func expect(bytes: Int) -> UInt64 { queue.expect(Expected(), bytes: bytes) }

    /// Reserves the place of a write's answer, and returns its tag.
    mutating func expect(
        _ shape: RESPShape, bytes: Int, isWriteWithValues: Bool = false, traits: StepTraits = .writes
    ) -> UInt64 {
        expect(Expected(shape: shape, isWriteWithValues: isWriteWithValues), bytes: bytes, traits: traits)
    }

    /// Reserves the place of a plan's answer, and returns its tag.
    mutating func expect(_ plan: RESPPlan, bytes: Int, isWriteWithValues: Bool, traits: StepTraits) -> UInt64 {
        isBlocked = plan.isBarrier
        let expected = Expected(
            isBarrier: plan.isBarrier, isWriteWithValues: isWriteWithValues, hasScripts: !plan.scripts.isEmpty,
            isRead: !traits.contains(.writes), reply: plan.reply)
        return expect(expected, bytes: bytes, traits: traits)
    }

    private mutating func expect(_ expected: Expected, bytes: Int, traits: StepTraits) -> UInt64 {
        unusualCount += 1
        if expected.isWriteWithValues { writesWithValues += 1 }
        if traits.contains(.inflates) { inflatingTag = queue.next }
        return queue.expect(expected, bytes: bytes)
    }

    /// Adds an answer that needs no store.
    mutating func append(_ reply: RESPReply) { put(reply, for: queue.next) }

    /// Encodes the value of a read that has no place, while ``count`` is 0. Returns false if the output is full.
    mutating func append(value: BorrowedValue?) -> Bool {
        guard write(value) else { return false }
        queue.skipOldest()
        return true
    }

    /// Encodes the reply to MGET or EXISTS, which has no place, while ``count`` is 0.
    /// - Parameter serve: passes the value of each key to its argument, and returns whether that took them all.
    /// - Returns: false if nothing was encoded.
    mutating func append(_ read: RESPRead, keyCount: Int, serve: ((BorrowedValue?) -> Bool) -> Bool) -> Bool {
        let start = output.writerIndex
        var existing = 0
        if case .values = read { RESPReply.writeHeader(UInt8(ascii: "*"), keyCount, to: &output) }
        let isWhole = serve { value in
            if case .values = read { return write(value) }
            existing += value == nil ? 0 : 1
            return true
        }
        guard isWhole else {
            output.moveWriterIndex(to: start)
            return false
        }
        if case .count = read { encode(.integer(existing)) }
        queue.skipOldest()
        return true
    }

    private mutating func write(_ value: BorrowedValue?) -> Bool {
        guard hasCapacity else { return false }
        if let value { RESPReply.writeBulk(value.bytes, to: &output) } else { encode(.null) }
        return true
    }

    func isOpen(_ tag: UInt64) -> Bool { queue.openRequest(tag) != nil }

    func isScript(_ tag: UInt64) -> Bool { tag != queue.next && queue.openRequest(tag)?.hasScripts == true }

    /// Returns the bytes to count as sent. While ``count`` is 0, a read may be answered without a place.
    mutating func accept(_ answer: KeyAnswer, to tag: UInt64, isLoneScript: Bool) -> Int {
        var expected: Expected?
        if case .value = answer {} else if unusualCount > 0, tag != queue.next { expected = queue.openRequest(tag) }
        if let expected, expected.shape != nil || expected.reply != nil { unusualCount -= 1 }
        if expected?.isBarrier == true { isBlocked = false }
        if expected?.isWriteWithValues == true { writesWithValues -= 1 }
        switch answer {
        case .value(let value?) where tag == oldest && !isOver:
            // The usual read: the value is copied once.
            RESPReply.writeBulk(value, to: &output)
            skipOldest()
        case .value(let value): put(value.map { .bulk(Array($0)) } ?? .null, for: tag)
        case .number(let number):
            put(expected?.shape == .number ? .integer(Int(truncatingIfNeeded: number)) : .ok, for: tag)
        case .failed(let error, let id):
            let failure = expected?.isRead == true ? error.ofRead : error
            fail(RESPReply(failure: failure, request: id), for: tag, isLoneScript)
        case .refused(let refusal, _): fail(RESPReply(refusal), for: tag, isLoneScript)
        case .keyspace(let answer):
            let reply = RESPReply(answer) { expected?.reply?($0) ?? (expected?.shape ?? .put).reply(to: $0) }
            put(reply, for: tag)
            return reply.valueBytes
        }
        return if case .value(let value?) = answer { value.count } else { 0 }
    }

    private mutating func fail(_ reply: RESPReply, for tag: UInt64, _ isLoneScript: Bool) {
        put(isLoneScript ? reply.ofLoneScript : reply, for: tag)
    }

    private mutating func put(_ reply: RESPReply, for tag: UInt64) {
        hasLast = hasLast || reply.endsConnection
        if tag == oldest, !isOver {
            encode(reply)
            return skipOldest()
        }
        queue.hold(reply, bytes: reply.size, for: tag == queue.next ? expect(bytes: 0) : tag)
    }

    private mutating func skipOldest() {
        queue.skipOldest()
        while !isOver, let reply = queue.popDue() { encode(reply) }
    }

    private mutating func encode(_ reply: RESPReply) {
        reply.write(to: &output, version: version)
        isOver = reply.endsConnection
    }

    /// Removes the encoded answers; nil if there are none. Give the buffer back with ``reuse(_:)``.
    mutating func drainOutput() -> ByteBuffer? {
        output.readableBytes > 0 ? exchange(&output, with: ByteBuffer()) : nil
    }

    /// Drops all answers, and the places of those to come.
    mutating func reset() { self = RESPAnswers(in: budget) }

    mutating func releaseBuffers() {
        queue.releaseCapacity()
        if output.readableBytes == 0 { output = ByteBuffer() }
    }

    /// Keeps the memory of a buffer that was sent.
    mutating func reuse(_ buffer: consuming ByteBuffer) {
        guard output.readableBytes == 0, buffer.capacity <= RESPLimits.idleBufferBytesMax else { return }
        buffer.clear()
        output = buffer
    }
}
