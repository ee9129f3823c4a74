// One call between its connection's event loop and the task that runs its service. The loop never waits for the task.
// Both directions are bounded: messages in by the stream's window, messages out by `unsentBytesMax`.
import FrontEndKit
import GRPCCore
import Synchronization

/// A call that grpc-swift routes to a service.
final class ServiceCall: Sendable {
    /// An output of the service, for the connection to send or to handle.
    enum Output: Sendable {
        case headers(Metadata)
        case message([UInt8])
        case status(Status, Metadata)
        /// The service has taken messages; see ``ServiceCall/buffer(watchedFrom:)``.
        case messagesTaken
        /// Resets the stream, unless it has a status.
        case end
    }

    /// A writer waits while this much of its call's messages has not left for the socket.
    static let unsentBytesMax = 64 * 1024

    private typealias Part = RPCRequestPart<[UInt8]>

    private struct State {
        /// Nil once the service has read it.
        var metadata: Metadata?
        var messages: MessageReader
        /// The connection is told once the whole messages take no more than this.
        var watchedBytes: Int?
        /// The end of the request or its failure, which the service gets after the last message.
        var end: Result<Void, RPCError>?
        var reader: CheckedContinuation<Part?, any Error>?
        var outbox: [Output] = []
        var unsentBytes = 0
        var writers: [CheckedContinuation<Void, Never>] = []
        var isClosed = false
        var isCancelled = false
        var cancellation: ServerContext.RPCCancellationHandle?
    }

    /// The time that the client has given to the call of this task; nil without a deadline.
    @TaskLocal static var timeout: Duration?

    let path: String
    private let timeout: Duration?
    /// Set for a method that reads records or files.
    let slot: ReadSlot?
    private let connection: AcceptedConnection
    private let wake: @Sendable () -> Void
    private let state: Mutex<State>

    /// - Parameter wake: makes the connection call ``drainOutput()`` soon. Any thread calls it.
    init(
        path: String, metadata: Metadata, bytesMax: Int, on connection: AcceptedConnection, slot: ReadSlot? = nil,
        timeoutNanoseconds: UInt64? = nil, wake: @escaping @Sendable () -> Void
    ) {
        (self.path, self.slot) = (path, slot)
        timeout = timeoutNanoseconds.map { .nanoseconds($0) }
        self.connection = connection
        self.wake = wake
        state = Mutex(State(metadata: metadata, messages: MessageReader(bytesMax: bytesMax)))
    }

    /// How long a call that has made partitions waits for their leaders. The rest of its time lets the client learn of
    /// its success.
    static var creationWait: Duration { (timeout ?? .milliseconds(PendingRequests.millisecondsMax)) / 2 }

    /// Runs the service, and returns when it has ended.
    func run(_ method: MethodDescriptor, _ handler: GRPCTransport.Handler) async {
        await withServerContextRPCCancellationHandle { handle in
            let isCancelled = state.withLock { state in
                state.cancellation = handle
                return state.isCancelled
            }
            if isCancelled { handle.cancel() }
            var context = ServerContext(
                descriptor: method, remotePeer: connection.ends.remote, localPeer: connection.ends.local,
                cancellation: handle)
            context.transportSpecific = connection
            let stream = RPCStream(
                descriptor: method, inbound: GRPCTransport.Inbound(wrapping: Requests(call: self)),
                outbound: GRPCTransport.Outbound(wrapping: Responses(call: self)))
            guard let slot else { return await Self.$timeout.withValue(timeout) { await handler(stream, context) } }
            await ReadSlot.$ofCall.withValue(slot) { await handler(stream, context) }
        }
    }

    /// Changes the state, then wakes whoever can go on. After a failure, ``close()`` does the waking.
    private func change<Value, Failure>(_ body: (inout State) throws(Failure) -> Value) throws(Failure) -> Value {
        var reading: (reader: CheckedContinuation<Part?, any Error>, part: Result<Part?, RPCError>)?
        var writers: [CheckedContinuation<Void, Never>] = []
        var mustWake = false
        let value = try state.withLock { state throws(Failure) in
            let wasEmpty = state.outbox.isEmpty
            let value = try body(&state)
            assert(state.unsentBytes >= 0, "more was sent than the service wrote")
            if let reader = state.reader, let part = Self.nextPart(&state) {
                (reading, state.reader) = ((reader, part), nil)
            }
            if let watched = state.watchedBytes, state.messages.buffer.wholeBytes <= watched {
                state.watchedBytes = nil
                state.outbox.append(.messagesTaken)
            }
            if state.isClosed || state.unsentBytes < Self.unsentBytesMax { swap(&writers, &state.writers) }
            mustWake = wasEmpty && !state.outbox.isEmpty
            return value
        }
        if let reading { reading.reader.resume(with: reading.part) }
        for writer in writers { writer.resume() }
        if mustWake { wake() }
        return value
    }

    /// Nil if the reader has to wait. Whole messages are delivered even if the connection has broken since.
    private static func nextPart(_ state: inout State) -> Result<Part?, RPCError>? {
        if let metadata = state.metadata.take() { return .success(.metadata(metadata)) }
        if let message = state.messages.next() { return .success(.message(message)) }
        return state.end?.map { nil }
    }
}

// MARK: - For the connection

extension ServiceCall {
    func receive(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
        try change { state throws(RPCError) in try state.messages.append(bytes) }
    }

    /// The sizes of the request messages that the call holds.
    /// - Parameter watchedFrom: if the whole messages take this much, the connection is told when half of it is taken.
    func buffer(watchedFrom: Int) -> MessageReader.Buffer {
        state.withLock { state in
            let buffer = state.messages.buffer
            state.watchedBytes = buffer.wholeBytes >= watchedFrom ? buffer.wholeBytes / 2 : nil
            return buffer
        }
    }

    /// The client has sent its last byte.
    func endInput() throws(RPCError) {
        try change { state throws(RPCError) in
            try state.messages.checkEnd()
            state.end = .success(())
        }
    }

    /// The number of the message whose rest the service waits for.
    var awaitedMessage: UInt64? { state.withLock { $0.reader == nil ? nil : $0.messages.unfinishedMessage } }

    var hasStarted: Bool { state.withLock { $0.cancellation != nil } }

    func drainOutput() -> [Output] { state.withLock { exchange(&$0.outbox, with: []) } }

    /// Bytes of the call's messages have left for the socket.
    func noteSent(bytes: Int) { change { $0.unsentBytes -= bytes } }

    /// Asks the service to end. It may still answer.
    func cancel() {
        let handle = state.withLock { state in
            state.isCancelled = true
            return state.cancellation
        }
        handle?.cancel()
        slot?.cancel()
    }

    /// Nothing arrives or leaves any more.
    func close() {
        change { state in
            state.isClosed = true
            state.end = state.end ?? .failure(Self.closed)
        }
        cancel()
    }

    private static let closed = RPCError(code: .unavailable, message: "the stream is closed")
}

// MARK: - For the service

extension ServiceCall {
    private struct Requests: AsyncSequence, AsyncIteratorProtocol, Sendable {
        let call: ServiceCall

        func makeAsyncIterator() -> Requests { self }

        /// Each message is checked here, in the service's task and outside the lock, just before it is decoded.
        func next() async throws -> RPCRequestPart<[UInt8]>? {
            let part: RPCRequestPart<[UInt8]>? = try await call.read()
            if case .message(let bytes)? = part { try RequestShape.check(bytes, to: call.path) }
            return part
        }
    }

    private struct Responses: ClosableRPCWriterProtocol {
        let call: ServiceCall

        func write(_ part: RPCResponsePart<[UInt8]>) async throws {
            if try call.enqueue(part), call.slot?.writes != .oneMessage { try await call.waitUntilSent() }
        }

        func write(contentsOf parts: some Sequence<RPCResponsePart<[UInt8]>>) async throws {
            for part in parts { try await write(part) }
        }

        func finish() { call.change { if !$0.isClosed { $0.outbox.append(.end) } } }

        func finish(throwing error: any Error) { finish() }
    }

    private func read() async throws -> Part? {
        if let part = change({ Self.nextPart(&$0) }) { return try part.get() }
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { reader in
                // Asked under the lock: the handler below either comes later, or has found no reader.
                let isWaiting = change { state in
                    guard !Task.isCancelled, state.reader == nil else { return false }
                    state.reader = reader
                    return true
                }
                if !isWaiting { reader.resume(throwing: CancellationError()) }
            }
        } onCancel: {
            state.withLock { $0.reader.take() }?.resume(throwing: CancellationError())
        }
    }

    /// Hands a part of the answer to the connection. Returns whether the writer must wait before the next.
    func enqueue(_ part: RPCResponsePart<[UInt8]>) throws(RPCError) -> Bool {
        let output: Output
        var bytes = 0
        switch part {
        case .metadata(let metadata): output = .headers(metadata)
        case .status(let status, let metadata): output = .status(status, metadata)
        case .message(let message):
            output = .message(message)
            bytes = MessageReader.prefixBytes + message.count
        }
        let unsent: Int? = change { state in
            guard !state.isClosed else { return nil }
            state.outbox.append(output)
            state.unsentBytes += bytes
            return state.unsentBytes
        }
        guard let unsent else { throw Self.closed }
        guard bytes > 0 else { return false }
        slot?.noteWritten(bytes: bytes)
        return unsent >= Self.unsentBytesMax
    }

    private func waitUntilSent() async throws {
        await withTaskCancellationHandler {
            await withCheckedContinuation { writer in
                let isWaiting = change { state in
                    guard !Task.isCancelled else { return false }
                    state.writers.append(writer)
                    return true
                }
                if !isWaiting { writer.resume() }
            }
        } onCancel: {
            for writer in state.withLock({ exchange(&$0.writers, with: []) }) { writer.resume() }
        }
        try Task.checkCancellation()
    }
}
