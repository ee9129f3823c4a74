// The calls of `KeyValue` on one connection. They go to the request layer and are answered on the event loop.
import Base
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore

/// A connection as the request layer's client.
final class KeyStreams {
    /// Bytes of answers that may wait for the client's window or the socket. Further reads wait.
    static let unsentBytesMax = 4 * 1024 * 1024
    /// Cancelled calls whose reads may still wait for room.
    static let cancelledCallsMax: Int = 16

    private let connection: GRPCConnection
    private let session: HTTP2Session
    private let keys: KeyMethods
    private let requests: KeyDispatcher

    private let unsent: UnsentBytes
    private var isBackedUp = false
    private var cancelledCalls = 0
    /// The calls of `Pipeline` whose operations are submitted.
    private var pipelines: [Int32: KeyPipeline] = [:]
    /// The operations of all pipelines that have no result yet, and the pipelines with results to send.
    private var pipelined = 0
    private var answeredPipelines: [Int32] = []

    init(_ connection: GRPCConnection, _ keys: KeyMethods, output: OutputBudget) {
        unsent = UnsentBytes(in: output)
        self.connection = connection
        self.keys = keys
        session = connection.session
        requests = keys.layer.requests(on: connection.loop)
    }

    /// Only credentials that are new on this connection need a task.
    func begin(_ call: consuming KeyCall, on stream: HTTP2Stream) {
        let (authorization, accepted): (String?, AcceptedConnection) = (call.authorization, connection.accepted)
        call.caller = keys.authenticator.knownCaller(authorization, on: accepted)
        let isKnown = call.caller != nil
        stream.call.begin(call)
        guard !isKnown else { return }
        connection.identify(authorization) { [id = stream.id] in self.identified(id, $0) }
    }

    private func identified(_ id: Int32, _ result: Result<Caller, AccessRefusal>) {
        guard let stream = session.streams[id], stream.call.key != nil else { return }
        switch result {
        case .success(let caller):
            stream.call.noteKeyCaller(caller)
            advance(stream)
        case .failure(let refusal): connection.fail(stream, RPCError(refusal))
        }
    }

    /// Submits the call once its caller is known and its request has ended.
    func advance(_ stream: HTTP2Stream) {
        guard !stream.isInputOpen, let caller = stream.call.key?.caller else {
            connection.hold(stream.call.key?.bufferedBytes ?? 0, for: stream)
            if let credit = stream.call.key?.drainCredit() { session.credit(credit, to: stream) }
            return
        }
        connection.hold(0, for: stream)
        let id = stream.id
        do throws(RPCError) {
            guard let request = try stream.call.key?.drainRequest(), let call = stream.call.key else { return }
            switch request {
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
        } catch {
            connection.fail(stream, error)
        }
    }

    private func submit(_ operation: KeyOperation, of call: KeyCall, from caller: Caller, _ tag: Tag) {
        let request = KeyTicket(
            from: self, tag: tag.number, caller: caller, operation: keys.operations.of(operation),
            receivedBytes: operation.byteCount, begun: call.begun)
        (request.sender.id, request.sender.trace) = (call.requestID, call.trace)
        request.sender.timeout = call.timeout(atMost: request.sender.timeout)
        requests.submit(operation, request)
    }

    func endCall(of stream: HTTP2Stream) {
        _ = stream.call.key.take()
        guard let pipeline = pipelines.removeValue(forKey: stream.id) else { return }
        pipelined -= pipeline.openCount
        noteSent(pipeline.heldBytes)
    }

    func noteSent(_ bytes: Int, on stream: HTTP2Stream) {
        stream.call.noteSent(bytes, left: stream.unsentBytes)
        noteSent(bytes)
    }

    /// Resets the calls that are not read while the node's budget is spent.
    func tick() {
        guard unsent.isOverBudget else { return }
        for stream in session.streams.values where stream.unsentBytes > 0 {
            guard case .key = stream.call.route,
                stream.call.noteStall(tickSeconds: ConnectionControl.tickSeconds) >= OutputBudget.holdSecondsMax
            else { continue }
            connection.reset(stream, .internalError)
            noteSent(session.dropOutbox(of: stream))
        }
    }

    private func noteSent(_ bytes: Int) {
        unsent.change(by: -bytes)
        guard isBackedUp, unsent.count < Self.unsentBytesMax else { return }
        isBackedUp = false
        resumeLater()
    }

    /// Reads wait for room without a deadline, also after their call has ended. Resuming them drops those.
    func noteClosed(_ stream: HTTP2Stream) {
        if isBackedUp, stream.call.key != nil {
            cancelledCalls += 1
            if cancelledCalls.isMultiple(of: Self.cancelledCallsMax) { resumeLater() }
        }
        noteSent(stream.unsentBytes)
    }

    /// The connection is closed.
    func close() { if isBackedUp { requests.resume(self) } }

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
        guard session.streams[Tag(tag).id]?.call.key?.method != nil else { return .gone }
        guard unsent.count >= Self.unsentBytesMax else { return .free }
        isBackedUp = true
        return .full
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        let id = Tag(tag).id
        guard let stream = session.streams[id], let method = stream.call.key?.method else { return 0 }
        let sent = if case .value(let value?) = answer { value.count } else { 0 }
        if method == .pipeline {
            noteResult(bytes: pipelines[id]?.accept(answer, at: Tag(tag).position) ?? 0, of: id)
            return sent
        }
        do throws(RPCError) {
            unsent.change(by: session.send(try method.response(answer), on: stream))
            connection.succeed(stream)
        } catch {
            connection.finish(stream, with: error)
        }
        return sent
    }

    func sendAnswers() { connection.flush() }

    private func noteResult(bytes: Int, of id: Int32) {
        pipelined -= 1
        unsent.change(by: bytes)
        if answeredPipelines.last != id { answeredPipelines.append(id) }
    }

    /// Queues the results that the pipelines have so far, and ends each call after its last.
    func queueResults() {
        while let id = answeredPipelines.popLast() {
            guard let stream = session.streams[id], let messages = pipelines[id]?.drainMessages() else { continue }
            for (message, estimate) in messages {
                unsent.change(by: session.send(message, on: stream))
                noteSent(estimate)
            }
            if pipelines[id]?.openCount == 0 { connection.succeed(stream) }
        }
    }
}
