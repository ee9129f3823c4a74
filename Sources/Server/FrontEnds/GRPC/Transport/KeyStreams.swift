// The calls of `KeyValue` on one connection. They go to the request layer and are answered on the event loop.
import Base
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore
import Tracing

/// The headers of one call that the request layer needs.
struct KeyCall {
    let method: KeyMethod
    let requestID: String?
    let trace: InstrumentationContext?
    /// Nanoseconds; nil if the client has set no deadline.
    let timeout: UInt64?
    let begun: UInt64 = MonotonicClock.now()
}

/// A connection as the request layer's client.
final class KeyStreams {
    /// Bytes of answers that may wait for the client's window or the socket. Further reads wait.
    static let unsentBytesMax = 4 * 1024 * 1024
    /// Replaces ``unsentBytesMax`` while a client leaves a pipeline unread and has other calls, because it may read its
    /// pipelines in any order. A quarter of the share for answers applies if that is less. A pipeline that still blocks
    /// another call is reset after ``OutputBudget/holdSecondsMax``.
    static let pipelineBytesMax: Int = 256 * 1024 * 1024
    /// The most cancelled calls whose reads may still wait for the client to read. At this many, those reads are
    /// dropped.
    static let cancelledCallsMax: Int = 16

    private let connection: GRPCConnection
    private let session: HTTP2Session
    private let keys: KeyMethods
    private let requests: KeyDispatcher
    /// Shared by the last caller's calls that have neither an ID nor a trace. ``close()`` breaks the cycle.
    private var usualSender: KeySender?

    /// The queued answers, and the pipelines' results that are still to be encoded.
    private var unsentBytes: Int = 0
    /// The part of `unsentBytes` that belongs to pipelines.
    private var pipelineBytes: Int = 0
    private var isBackedUp = false
    private var cancelledCalls = 0
    /// The calls of `Pipeline` whose operations are submitted.
    private var pipelines: [Int32: KeyPipeline] = [:]
    /// The operations of all pipelines that have no result yet, and the pipelines with results to send.
    private var pipelined = 0
    private var answeredPipelines: [Int32] = []

    init(_ connection: GRPCConnection, _ keys: KeyMethods) {
        self.connection = connection
        self.keys = keys
        session = connection.session
        requests = keys.layer.requests(on: connection.loop)
    }

    /// Submits the call once its caller is known and its request has ended.
    func advance(_ stream: HTTP2Stream) throws(RPCError) {
        guard !stream.isInputOpen, stream.call.stage == .reading, let caller = stream.call.caller,
            let call = stream.call.key
        else { return }
        // The new call may raise the limit.
        release(0)
        let (id, message) = (stream.id, stream.call.nextMessage() ?? [])
        try stream.call.endInput()
        let isPlainPut =
            call.method == .put
            && KeyMethod.withPlainPut(message) {
                requests.submit($0, ticket(keys.operations.put, bytes: $0.byteCount, of: call, from: caller, Tag(id)))
            }
        if isPlainPut { return stream.keepIfSmall(consume message) }
        let request = try call.method.request(message)
        stream.keepIfSmall(consume message)
        switch consume request {
        case .one(let operation): submit(operation, of: call, from: caller, Tag(id))
        case .pipeline(let operations):
            pipelines[id] = try KeyPipeline(operations, beside: pipelined)
            pipelined += operations.count
            if operations.isEmpty { answeredPipelines.append(id) }
            for (position, operation) in operations.enumerated() {
                do throws(RPCError) {
                    submit(try KeyOperation(operation), of: call, from: caller, Tag(id, position: position))
                } catch {
                    noteResult(bytes: pipelines[id]?.refuse(error, at: position) ?? 0, of: id)
                }
            }
        }
    }

    private func submit(_ operation: KeyOperation, of call: KeyCall, from caller: Caller, _ tag: Tag) {
        let metrics = keys.operations.of(operation)
        requests.submit(operation, ticket(metrics, bytes: operation.byteCount, of: call, from: caller, tag))
    }

    @inline(__always)  // A call would copy the call.
    private func ticket(_ metrics: OperationMetrics, bytes: Int, of call: KeyCall, from caller: Caller, _ tag: Tag)
        -> KeyTicket
    {
        var request = KeyTicket(
            from: sender(of: call, from: caller), tag: tag.number, counting: .request(metrics), receivedBytes: bytes,
            begun: call.begun)
        // The server's own limit counts from here, because the request may have been long on its way.
        request.timeout = min(call.timeout ?? .max, MonotonicClock.now() - call.begun + request.timeout)
        return request
    }

    @inline(__always)
    private func sender(of call: KeyCall, from caller: Caller) -> KeySender {
        let isUsual = call.requestID == nil && call.trace == nil
        if isUsual, let usualSender, usualSender.caller === caller { return usualSender }
        return makeSender(of: call, from: caller, isUsual: isUsual)
    }

    @inline(never)  // Else each call would retain what a new sender needs.
    private func makeSender(of call: KeyCall, from caller: Caller, isUsual: Bool) -> KeySender {
        let sender = KeySender(self, caller: caller)
        (sender.id, sender.trace) = (call.requestID, call.trace)
        if isUsual { usualSender = sender }
        return sender
    }

    /// The connection has ended.
    func close() { usualSender = nil }

    func endPipeline(on stream: HTTP2Stream) {
        guard let pipeline = pipelines.removeValue(forKey: stream.id) else { return }
        pipelined -= pipeline.openCount
        countResults(bytes: -pipeline.heldBytes)
    }

    /// Bytes of answers were sent or dropped, so reads that wait may go on.
    func release(_ bytes: Int, isOfPipeline: Bool = false) {
        unsentBytes -= bytes
        if isOfPipeline { pipelineBytes -= bytes }
        guard isBackedUp, hasCapacity else { return }
        isBackedUp = false
        resumeLater()
    }

    /// A client reads the answer to a unary call at once. But it may read its pipelines in any order.
    private var hasCapacity: Bool {
        if unsentBytes <= UnaryAnswers.scarceBytesMax { return true }
        if unsentBytes < Self.unsentBytesMax {
            return !connection.holdsScarceMemory(unaryBytes: unsentBytes - pipelineBytes)
        }
        return pipelineBytes > 0 && session.streams.count > 1
            && connection.gate.memory.mayQueue(unread: unsentBytes / 2, atMost: Self.pipelineBytesMax / 2)
    }

    /// Whether a call waits for its first answer, because the answers of other calls are not read.
    var hasBlockedCall: Bool {
        isBackedUp
            && session.streams.values.contains {
                $0.call.key != nil && $0.call.stage == .answering && !$0.hasSentHeaders
            }
    }

    /// Reads wait for capacity without a deadline, also after their call has ended. Resuming them drops those.
    func noteCancelled() {
        guard isBackedUp else { return }
        cancelledCalls += 1
        if cancelledCalls.isMultiple(of: Self.cancelledCallsMax) { resumeLater() }
    }

    /// The connection may be closed by then; its reads end in either case.
    private func resumeLater() { connection.later { self.requests.resume(self) } }
}

// MARK: - Answers

extension KeyStreams: KeyClient {
    /// Names a call, and an operation of it if it is a pipeline.
    private struct Tag {
        let number: UInt64

        init(_ number: UInt64) { self.number = number }
        init(_ id: Int32, position: Int = 0) { number = UInt64(position) << 32 | UInt64(id) }

        var id: Int32 { Int32(number & 0xffff_ffff) }
        var position: Int { Int(number >> 32) }
    }

    func capacity(for tag: UInt64) -> AnswerCapacity {
        guard session.streams[Tag(tag).id]?.call.stage == .answering else { return .gone }
        if hasCapacity { return .free }
        isBackedUp = true
        return .full
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        let id = Tag(tag).id
        guard let stream = session.streams[id], stream.call.stage == .answering,
            case .key(let method) = stream.call.route
        else { return 0 }
        let sent = if case .value(let value?) = answer { value.count } else { 0 }
        if method == .pipeline {
            noteResult(bytes: pipelines[id]?.accept(answer, at: Tag(tag).position) ?? 0, of: id)
            return sent
        }
        do throws(RPCError) {
            unsentBytes += connection.send(try method.response(answer, in: &stream.buffer), on: stream)
            if sent > UnaryAnswers.scarceBytesMax { connection.limitHold(of: stream) }
            connection.succeed(stream)
        } catch {
            connection.finish(stream, with: error)
        }
        return sent
    }

    func sendAnswers() { connection.flush() }

    private func noteResult(bytes: Int, of id: Int32) {
        pipelined -= 1
        countResults(bytes: bytes)
        if answeredPipelines.last != id { answeredPipelines.append(id) }
    }

    /// A pipeline's results count as unsent before they are encoded.
    private func countResults(bytes: Int) {
        connection.unsent.change(by: bytes)
        release(-bytes, isOfPipeline: true)
    }

    /// Queues the results that the pipelines have so far, and ends each call after its last.
    func queueResults() {
        while let id = answeredPipelines.popLast() {
            guard let stream = session.streams[id], let messages = pipelines[id]?.drainMessages() else { continue }
            for (message, estimate) in messages {
                release(-connection.send(message, on: stream), isOfPipeline: true)
                countResults(bytes: -estimate)
            }
            if pipelines[id]?.openCount == 0 { connection.succeed(stream) }
        }
    }
}
