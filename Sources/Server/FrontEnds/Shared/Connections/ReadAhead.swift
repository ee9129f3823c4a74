// Serves a client that writes all its requests before it reads an answer, as redis-py does with a pipeline. The
// protocol stops reading when its answers pile up, and both sides would wait for good. So while the client reads
// nothing, this handler goes on reading, and keeps the input until the protocol asks for it.
//
// Many such clients could fill the memory with halves of pipelines. So when their shared part is full they take turns,
// oldest first. One client has the ``Slot``, until the protocol has taken all its input that was kept.
//
// It must never refuse a client that reads while it sends, and never pass on input behind input that it has dropped.
import Cluster
import NIOCore
import Synchronization

/// The event which tells a protocol that the client has sent more than the node can keep, and has read nothing. The
/// input ends here, perhaps inside a request, unless the protocol ``FlowOwner/refusesEachRequest``.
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
    /// The input that may be kept for each millisecond in which the client has read nothing. So a client that only
    /// reads slowly takes little memory.
    static let bytesPerMillisecond: Int = 64 << 10
    /// How long the client with the slot may read nothing, if its input does not fit, or if it has stopped sending
    /// while others wait. Then the requests that have started are answered, later ones are refused with
    /// ``InputOverflow``, and the connection closes.
    static let stallTimeMax: TimeAmount = .seconds(3)
    /// How long a client waits for the slot while no client is served. Then it is refused with ``InputOverflow``.
    static let standstillTimeMax: TimeAmount = .seconds(10)
    /// How long a client waits for the slot in all. It is refused before it would be closed for not reading.
    static let waitTimeMax: TimeAmount = ConnectionFlow.unreadTimeMax - .seconds(10)
    /// The time between two checks grows with the stall.
    private static let periods: ClosedRange<TimeAmount> = .milliseconds(20)...(.milliseconds(500))
    /// Lets the loop serve its other sockets between two chunks.
    private static let feedPause: TimeAmount = .microseconds(20)

    /// What the handlers of a node share. Any thread may use it.
    final class Pool: Sendable {
        let memory: MemoryBudget
        /// Grows while the connection with the slot is served.
        let progress: Atomic<UInt64> = Atomic(0)
        private let bytes: Atomic<Int> = Atomic(0)

        init(in memory: MemoryBudget) { self.memory = memory }

        /// Counts chunks. They are not in `intake`, because only their own client can make them leave.
        func changeBytes(by more: Int) {
            bytes.add(more, ordering: .relaxed)
            memory.change(.requests, by: more)
        }

        /// Whether a handler without the slot may keep more input. Clients that do not read share a quarter of the
        /// memory for requests, so that they delay nobody else.
        var hasCapacity: Bool {
            bytes.load(ordering: .relaxed) < memory.limitBytes(of: .requests) / 4
                && memory.availableBytes(for: .requests) > 0
        }

        /// The input that the handler with the slot may keep. It is constant, so a pipeline that fits alone also fits
        /// beside others.
        var slotBytesMax: Int { memory.ceilingBytes(of: .requests) / 2 }
    }

    /// The client's observed behaviour, since the last moment at which no input was kept.
    private enum Client {
        case unknown
        /// Its input did not fit, although it had the slot.
        case blocked
        /// It has read answers after that, so it does not wait for the end of its own write.
        case reading
        /// The protocol takes its input only to refuse each request.
        case draining
        /// Its input is dropped.
        case refused
    }

    private enum Slot {
        case none
        /// `progress` is the last value seen of ``Pool/progress``, and `since` is when it was new.
        case awaited(PendingGrant, progress: UInt64, since: NIODeadline)
        case held(PendingGrant)
    }

    private let pool: Pool
    /// Nil once the connection is closed, which breaks the cycle.
    private var flow: ConnectionFlow?
    private var context: ChannelHandlerContext?
    private var check: Scheduled<Void>?

    private var chunks: CircularBuffer<ByteBuffer> = CircularBuffer(initialCapacity: 1)
    /// The end of the input waits behind the chunks.
    private var isEndKept: Bool = false
    private var client: Client = .unknown
    private var slot: Slot = .none
    /// When the client last filled a chunk, or was kept from sending.
    private var lastWrite: NIODeadline = .distantPast
    /// For how long the client has read nothing.
    private var stall: TimeAmount = .zero
    /// Whether the protocol has asked for input and has not got it yet.
    private var isAsked: Bool = false
    private var isFeedDue: Bool = false

    init(of flow: ConnectionFlow, in pool: Pool) { (self.flow, self.pool) = (flow, pool) }

    var hasSlot: Bool { if case .held = slot { true } else { false } }

    /// Whether the client may still be in its write, so that it can't be blamed for not reading.
    var isWriting: Bool { context.map { $0.eventLoop.now < lastWrite + Self.stallTimeMax } ?? false }

    /// Drops the input. The handler passes everything on from now on.
    func close() {
        check.take()?.cancel()
        dropChunks()
        (flow, stall, isEndKept) = (nil, .zero, false)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    private func dropChunks() {
        pool.changeBytes(by: -chunks.count * Self.chunkBytes)
        (chunks, slot) = (CircularBuffer(initialCapacity: 1), .none)
    }

    // MARK: The client's reading

    /// Checks on the client for as long as the connection waits for it to read.
    func watch() {
        guard check == nil, let flow, let loop = flow.context?.eventLoop else { return }
        let (before, period) = (flow.progress, min(max(stall, Self.periods.lowerBound), Self.periods.upperBound))
        check = loop.assumeIsolated().scheduleTask(in: period) { [self] in
            check = nil
            let progress = flow.progress
            // A full socket may still take a few bytes although its client reads nothing.
            if !hasSlot, progress.hasCompletedWrite(since: before) || !flow.awaitsReader { slot = .none }
            stall = flow.awaitsReader && !progress.isBeyond(before) ? stall + period : .zero
            if stall > .zero { noteStall(of: flow) }
            if flow.awaitsReader { watch() }
        }
    }

    private func noteStall(of flow: ConnectionFlow) {
        flow.releaseQuota()
        if context == nil {
            guard flow.insertBeforeParser(self) else { return }
            // The protocol may have asked for input before this handler was there.
            flow.channel?.read()
        }
        // Only a client whose input is unfinished can be blocked in its write.
        guard let context, !isEndKept, !flow.isInputClosed else { return }
        if !hasCapacity, case .none = slot { askForSlot(on: context.eventLoop) }
        if hasSlot, !hasCapacity, client == .unknown { client = .blocked }
        if isOverdue(now: context.eventLoop.now), client == .unknown || client == .blocked { refuse(context, of: flow) }
        readOn(context)
    }

    /// The first chunk always fits, so that a client which has stopped sending is not refused.
    private var hasCapacity: Bool {
        chunks.count <= 1 || (hasSlot ? chunks.count * Self.chunkBytes < pool.slotBytesMax : pool.hasCapacity)
    }

    private func askForSlot(on loop: any EventLoop) {
        let handler = NIOLoopBound(self, eventLoop: loop)
        let place = PendingGrant(1, of: .readAhead, in: pool.memory) {
            handler.eventLoop.execute { handler.value.acquireSlot() }
        }
        slot = .awaited(place, progress: pool.progress.load(ordering: .relaxed), since: loop.now)
        acquireSlot()
    }

    private func acquireSlot() {
        guard case .awaited(let place, _, _) = slot, place.grant != nil, let context else { return }
        (slot, lastWrite) = (.held(place), context.eventLoop.now)
        pool.progress.wrappingAdd(1, ordering: .relaxed)
        readOn(context)
    }

    /// Whether a stalled client has waited long enough, or has kept others waiting long enough.
    private func isOverdue(now: NIODeadline) -> Bool {
        switch slot {
        case .none: return false
        case .held:
            let isWanted = pool.memory.waitingCount(for: .readAhead) > 0
            return stall >= Self.stallTimeMax && (!hasCapacity || !isWriting && isWanted)
        case .awaited(let place, let seen, let since):
            guard !hasCapacity else { return false }
            let progress = pool.progress.load(ordering: .relaxed)
            if progress != seen { slot = .awaited(place, progress: progress, since: now) }
            lastWrite = now
            return stall >= Self.waitTimeMax || progress == seen && now - since >= Self.standstillTimeMax
        }
    }

    private func refuse(_ context: ChannelHandlerContext, of flow: ConnectionFlow) {
        (client, lastWrite) = (flow.refusesEachRequest ? .draining : .refused, context.eventLoop.now)
        if client == .refused { dropChunks() }
        flow.noteOverflow()
        context.fireUserInboundEventTriggered(InputOverflow())
    }

    private func readOn(_ context: ChannelHandlerContext) {
        let allowedBytes = Int(stall.nanoseconds / 1_000_000) * Self.bytesPerMillisecond
        if client == .refused || chunks.count * Self.chunkBytes < allowedBytes && hasCapacity { context.read() }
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
                pool.changeBytes(by: Self.chunkBytes)
                lastWrite = context.eventLoop.now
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
        pool.changeBytes(by: -Self.chunkBytes)
        if client == .blocked { client = .reading }
        if hasSlot { pool.progress.wrappingAdd(1, ordering: .relaxed) }
        if chunks.isEmpty { (client, chunks, slot) = (.unknown, CircularBuffer(initialCapacity: 1), .none) }
        context.fireChannelRead(wrapInboundOut(chunk))
        completeRead(context)
        if chunks.isEmpty, exchange(&isEndKept, with: false) {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }
}
