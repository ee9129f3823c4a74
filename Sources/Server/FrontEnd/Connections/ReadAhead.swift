// Serves a client that writes all its requests before it reads an answer, as redis-py does with a pipeline. The
// protocol stops reading when its answers pile up, and both sides would wait for good. So while the client reads
// nothing, this handler goes on reading, and keeps the input until the protocol asks for it.
//
// It must never refuse a client that reads while it sends, and never pass on input behind input that it has dropped.
import NIOCore

/// The event which tells a protocol that its input ends here, perhaps inside a request. The client has sent more than
/// the node can keep, and has read nothing.
package struct InputOverflow: Sendable {
    package static let message: String =
        "the pipeline is too long for this node's memory; this request and those behind it did not run; "
        + "send fewer at once, or read answers while you send"
}

/// Watches a connection with unsent answers, on its event loop. It enters the pipeline only when the client stalls.
final class ReadAhead: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = NIOAny

    /// Input is kept in chunks, so that it is copied once.
    static let chunkBytes: Int = 32 << 10
    /// What may be kept for each millisecond in which the client has read nothing. So a slow reader gets little.
    static let bytesPerMillisecond: Int = 64 << 10
    /// How long a client may read nothing if the budget has no room for its input.
    static let stallTimeMax: TimeAmount = .seconds(3)
    /// The time between two checks grows with the stall.
    private static let periods: ClosedRange<TimeAmount> = .milliseconds(20)...(.milliseconds(500))
    /// Lets the loop serve its other sockets between two chunks.
    private static let feedPause: TimeAmount = .microseconds(20)

    /// What is known of the client, since the last moment at which no input was kept.
    private enum Client {
        case unknown
        /// Its input has found no room in the budget.
        case blocked
        /// It has read answers after that, so it does not wait for the end of its own write.
        case reading
        /// Its input is dropped.
        case refused
    }

    private let budget: InputBudget
    /// Nil once the connection is closed, which breaks the cycle.
    private var flow: ConnectionFlow?
    private var context: ChannelHandlerContext?
    private var check: Scheduled<Void>?

    private var chunks: CircularBuffer<ByteBuffer> = CircularBuffer(initialCapacity: 1)
    /// The end of the input waits behind the chunks.
    private var isEndKept: Bool = false
    private var client: Client = .unknown
    /// For how long the client has read nothing.
    private var stall: TimeAmount = .zero
    /// Whether the protocol has asked for input and has not got it yet.
    private var isAsked: Bool = false
    private var isFeedDue: Bool = false

    init(of flow: ConnectionFlow, in budget: InputBudget) { (self.flow, self.budget) = (flow, budget) }

    /// Drops the input. The handler passes everything on from now on.
    func close() {
        check.take()?.cancel()
        dropChunks()
        (flow, stall, isEndKept) = (nil, .zero, false)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    private func dropChunks() {
        budget.changeAheadBytes(by: -chunks.count * Self.chunkBytes)
        chunks = CircularBuffer(initialCapacity: 1)
    }

    // MARK: The client's reading

    /// Checks on the client for as long as the connection waits for it to read.
    func watch() {
        guard check == nil, let flow, let loop = flow.context?.eventLoop else { return }
        let (before, period) = (flow.progress, min(max(stall, Self.periods.lowerBound), Self.periods.upperBound))
        check = loop.assumeIsolated().scheduleTask(in: period) { [self] in
            check = nil
            stall = flow.awaitsReader && !flow.progress.isBeyond(before) ? stall + period : .zero
            if stall > .zero { noteStall(of: flow) }
            if flow.awaitsReader { watch() }
        }
    }

    private func noteStall(of flow: ConnectionFlow) {
        flow.passTurn()
        if context == nil {
            guard flow.insertBeforeParser(self) else { return }
            // The protocol may have asked for input before this handler was there.
            flow.channel?.read()
        }
        // Only a client whose input is unfinished can be blocked in its write.
        guard let context, !isEndKept, !flow.isInputClosed else { return }
        guard !hasRoom else { return readOn(context) }
        if client == .unknown {
            client = .blocked
        } else if client == .blocked, stall >= Self.stallTimeMax {
            client = .refused
            dropChunks()
            flow.noteOverflow()
            context.fireUserInboundEventTriggered(InputOverflow())
            readOn(context)
        }
    }

    /// The first chunk always fits, so that a client which has stopped sending is not refused.
    private var hasRoom: Bool { chunks.count <= 1 || budget.admitsReadAhead }

    private func readOn(_ context: ChannelHandlerContext) {
        let allowedBytes = Int(stall.nanoseconds / 1_000_000) * Self.bytesPerMillisecond
        if client == .refused || chunks.count * Self.chunkBytes < allowedBytes && hasRoom { context.read() }
    }

    // MARK: Input

    private var passesInput: Bool { flow == nil || isAsked && chunks.isEmpty && client != .refused }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if passesInput { return context.fireChannelRead(data) }
        guard client != .refused else { return }
        var bytes = unwrapInboundIn(data)
        while bytes.readableBytes > 0 {
            if chunks.last?.writableBytes ?? 0 == 0 {
                chunks.append(ByteBufferAllocator().buffer(capacity: Self.chunkBytes))
                budget.changeAheadBytes(by: Self.chunkBytes)
            }
            var chunk = chunks.removeLast()
            if let part = bytes.readSlice(length: min(bytes.readableBytes, chunk.writableBytes)) {
                chunk.writeImmutableBuffer(part)
            }
            chunks.append(chunk)
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if passesInput { completeRead(context) } else { readOn(context) }
    }

    /// The channel asks for the next read only while none is pending, and this handler has reads of its own.
    private func completeRead(_ context: ChannelHandlerContext) {
        isAsked = false
        context.fireChannelReadComplete()
        flow?.channel?.read()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event, !chunks.isEmpty else {
            return context.fireUserInboundEventTriggered(event)
        }
        isEndKept = true
    }

    func read(context: ChannelHandlerContext) {
        isAsked = true
        guard !chunks.isEmpty else { return context.read() }
        guard !exchange(&isFeedDue, with: true) else { return }
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.feedPause) { self.feed() }
    }

    /// Passes the oldest chunk on, as if the socket had delivered it.
    private func feed() {
        isFeedDue = false
        guard let context, let chunk = chunks.popFirst() else { return }
        budget.changeAheadBytes(by: -Self.chunkBytes)
        if client == .blocked { client = .reading }
        if chunks.isEmpty { (client, chunks) = (.unknown, CircularBuffer(initialCapacity: 1)) }
        context.fireChannelRead(wrapInboundOut(chunk))
        completeRead(context)
        if chunks.isEmpty, exchange(&isEndKept, with: false) {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }
}
