// The life of one client connection, for RESP, HTTP and Kafka. The protocol's handler parses and encodes; this pauses
// reads, counts what is unsent, cuts clients that send or read too slowly, and ends the connection in order:
//
//   open - finishing - flushing - lingering - closed
//
// Closing a socket with unread input resets it, which discards answers in transit. So a connection that ends closes
// only its output, and lets the client close first.
package import Cluster
package import NIOCore
import ServerConfig

/// The state machine of one connection. It lives on the connection's event loop.
package final class ConnectionFlow {
    /// A connection only moves forward through these, and may skip any.
    package enum Stage: Comparable {
        case open
        /// No request starts; those that have started are still answered.
        case finishing
        /// The last answer is written, but the socket has not taken all of it.
        case flushing
        /// The output is closed, and input is discarded.
        case lingering
        case closed
    }

    /// Keeps a write that completes at once from re-entering the owner.
    private enum Activity {
        case idle, busy
        /// The owner must advance once more when the running call has returned.
        case mustRepeat
    }

    /// The time limits that differ between protocols.
    package struct Timeouts: Sendable {
        /// From the end of `open` until the socket has taken the last answer.
        var closing: TimeAmount
        /// How long the client may then be silent, and how long it may go on sending.
        var silence: TimeAmount
        var linger: TimeAmount
        /// Replaces `linger` while the node stops.
        var lingerAtStop: TimeAmount
        /// How long a connection may have no requests; nil for no limit.
        var idle: TimeAmount?

        package init(
            closing: TimeAmount, silence: TimeAmount, linger: TimeAmount, lingerAtStop: TimeAmount? = nil,
            idle: TimeAmount? = nil
        ) {
            (self.closing, self.silence, self.linger) = (closing, silence, linger)
            (self.lingerAtStop, self.idle) = (lingerAtStop ?? linger, idle)
        }
    }

    /// How long a client may read none of its unsent answers. Then the node cuts the connection.
    package static let unreadTimeMax: TimeAmount = .seconds(120)
    /// How long the received requests of a RESP or Kafka client may still start after it has reset its connection.
    /// Later ones don't run.
    package static let goneTimeMax: TimeAmount = .seconds(120)
    /// The most input that the node discards after the last answer. If the client sends more, its connection is cut.
    package static let discardedBytesMax: Int = 64 * 1024 * 1024
    /// The interval at which ``watchRequests()`` checks the connection.
    package static let watchPeriod: TimeAmount = .seconds(10)
    /// Small writes are counted together, so that few of them need a promise.
    private static let uncountedBytesMax: Int = 4096
    private static let readerPeriod: TimeAmount = .seconds(1)
    private static let holdTimeMax: TimeAmount = .seconds(Int64(OutputBudget.holdSecondsMax))

    package private(set) var stage: Stage = .open
    package private(set) var isInputClosed: Bool = false
    /// Whether the node has asked the connection to end.
    package private(set) var isStopping: Bool = false
    /// Whether more answers may be made. While memory is short, the socket must first take the earlier ones.
    package private(set) var isWritable: Bool = true
    /// The context of the handler through which all reads and writes pass. Nil once closed.
    package private(set) var context: ChannelHandlerContext?
    /// The context's channel. It is kept because asking the context for it is slow.
    package private(set) var channel: (any Channel)?
    /// Nil unless the protocol has asked for it, and nothing stands between the protocol and the socket.
    private var direct: SocketChannel?
    /// Nil while the meter is in the pipeline.
    private var meter: ConnectionMeter?
    /// Nil once closed, which breaks the cycle.
    private var owner: (any FlowOwner)?

    private let timeouts: Timeouts
    private let gate: ConnectionGate
    private var isReadWanted: Bool = false
    private var activity: Activity = .idle
    private var isAdvanceScheduled: Bool = false

    private var input: InputShare
    /// Nil until the connection first waits for its client to read.
    private var readAhead: ReadAhead?
    private var record: ReadingRecord = ReadingRecord()
    private let unsent: UnsentBytes
    /// Answers that are not written yet.
    private let unwritten: UnsentBytes
    private var uncountedBytes: Int = 0
    /// Only writes with a promise are counted in these two.
    private var openWrites: Int = 0
    private var completedWrites: UInt64 = 0
    private var discardedBytes: Int = 0
    private var lastInput: NIODeadline = .distantPast

    private var deadline: Scheduled<Void>?
    private var readerCheck: Scheduled<Void>?
    private var requestCheck: Scheduled<Void>?
    private var inputCheck: Scheduled<Void>?
    private var unfinished: UnfinishedRequest = UnfinishedRequest()
    private var idle: (next: UInt64, since: NIODeadline)?

    package init(_ timeouts: Timeouts, gate: ConnectionGate) {
        self.timeouts = timeouts
        self.gate = gate
        input = InputShare(in: gate.memory)
        unsent = UnsentBytes(in: gate.output)
        unwritten = UnsentBytes(in: gate.output)
    }

    /// Whether answers can still be written.
    package var takesAnswers: Bool { stage == .open || stage == .finishing }
    /// The bytes that the socket has not taken, except for the last few small writes.
    package var unsentBytes: Int { unsent.count }
    /// Whether the socket has taken every write that was awaited.
    package var isFlushed: Bool { openWrites == 0 }
    /// Whether the client has closed both directions, so that answers are dropped.
    package var isClientGone: Bool { isInputClosed && (channel as? SocketChannel)?.isReset == true }
    /// Whether so much is unsent that the protocol may stop reading.
    private var hasBacklog: Bool { unsent.count >= UnsentBytes.stepBytes }
    /// Whether input may be left unread until the client has read its answers.
    var awaitsReader: Bool { hasBacklog || isReadWanted && openWrites > 0 }
    /// Whether the next large answer need not wait for memory. Its holders may be waiting for this connection's slot.
    package var mayOverdraw: Bool { readAhead?.hasSlot == true && !hasBacklog && gate.output.isHalfSpent }
    package var rank: Claimant.Rank { record.rank(unsentBytes: unsent.count) }
    /// Whether only the owner could make ``read()`` wait.
    var readsFreely: Bool { stage == .open && !input.isCounted }
    var refusesEachRequest: Bool { owner?.refusesEachRequest == true }
    var progress: OutputProgress { OutputProgress(of: channel, completedWrites: completedWrites) }

    /// Sets the protocol that the flow drives; nil once that has left the pipeline.
    package func drive(_ owner: (any FlowOwner)?) { self.owner = owner }

    package func attach(to context: ChannelHandlerContext) {
        self.context = context
        channel = context.channel
        owner?.flowChanged(to: .open)
    }

    /// Lets input and ``send(_:isAwaited:)`` bypass the pipeline, if there is no TLS.
    package func bypassPipeline(to reader: any SocketReader) {
        direct = channel.flatMap { gate.bypassPipeline(of: $0, to: reader) }
    }

    /// Takes the connection's meter out of a pipeline that is not bypassed. Call it before any input.
    package func adoptMeter() {
        guard direct == nil, let pipeline = channel?.pipeline.syncOperations else { return }
        meter = try? pipeline.handler(type: ConnectionMeter.self)
        if let meter { pipeline.removeHandler(meter, promise: nil) }
    }

    /// The channel is closed, or another handler has taken it over.
    package func detach() {
        guard stage != .closed else { return }
        for timer in [deadline.take(), readerCheck.take(), requestCheck.take(), inputCheck.take()] { timer?.cancel() }
        input.hold(0, awaitsAnswer: false)
        readAhead.take()?.close()
        unsent.change(by: -unsent.count)
        unwritten.change(by: -unwritten.count)
        direct?.bypassPipeline(to: nil)
        (channel as? SocketChannel)?.outliveReset(for: nil)
        (context, channel, direct) = (nil, nil, nil)
        enter(.closed)
        owner = nil
    }

    private func enter(_ next: Stage) {
        assert(next > stage, "a connection only moves forward")
        stage = next
        owner?.flowChanged(to: next)
    }
}

// MARK: - Input

extension ConnectionFlow {
    /// Lets the owner advance. A write can lead here again; such a call waits for the end of the running one.
    package func proceed() {
        guard exchange(&activity, with: .mustRepeat) == .idle else { return }
        while exchange(&activity, with: .busy) == .mustRepeat, let owner {
            noteWritability()
            owner.advance()
            if stage == .finishing, owner.isAnswered { end() }
            if isReadWanted { read() }
        }
        activity = .idle
    }

    /// Runs `body`, and then lets the owner advance once for all that it has done.
    package func proceed(after body: () -> Void) {
        let before = exchange(&activity, with: .busy)
        body()
        activity = before
        proceed()
    }

    /// Lets the owner advance in a later task of the loop, for a caller that must not be re-entered.
    package func proceedLater() {
        guard let context, !exchange(&isAdvanceScheduled, with: true) else { return }
        context.eventLoop.assumeIsolated().execute {
            self.isAdvanceScheduled = false
            self.proceed()
        }
    }

    /// Runs `body`. If that makes progress possible, the owner advances later.
    package func withoutProceeding(_ body: () -> Void) {
        guard activity == .idle else { return body() }
        activity = .busy
        body()
        if exchange(&activity, with: .idle) == .mustRepeat { proceedLater() }
    }

    /// Passes a read on to the channel, or keeps it pending until the owner and the node's budget take input again.
    package func read() {
        isReadWanted = stage == .open && (owner?.takesInput == false || input.isCounted && !askToRead())
        if !isReadWanted { context?.read() } else if openWrites > 0 { watchStall() }
    }

    private func watchStall() {
        guard stage != .closed else { return }
        if readAhead == nil { readAhead = ReadAhead(of: self, in: gate.readAhead) }
        readAhead?.watch()
    }

    /// Counts the connection's unanswered requests, whole or not, against the node's budget.
    /// - Parameters:
    ///   - awaitsAnswer: some of them will end without further input.
    ///   - memoryBytes: what the connection's own buffers take, if that is not `bytes`. The engine counts its writes.
    package func holdInput(bytes: Int, awaitsAnswer: Bool, memoryBytes: Int? = nil) {
        let isLarge = max(bytes, memoryBytes ?? 0) > MemoryBudget.smallBytesMax
        guard isLarge || input.isCounted || input.holdsMemory, stage != .closed else { return }
        input.hold(bytes, awaitsAnswer: awaitsAnswer, memoryBytes: memoryBytes)
        if inputCheck == nil, input.isCounted { watchInput() }
        if isReadWanted { read() }
    }

    private func askToRead() -> Bool {
        // Its input is in memory already, and the connection that has the quota may be waiting for it.
        if readAhead?.hasSlot == true { return true }
        guard let loop = context?.eventLoop else { return false }
        let flow = NIOLoopBound(self, eventLoop: loop)
        let verdict = input.ask { flow.eventLoop.execute { flow.value.proceed() } }
        if verdict == .close { evict() }
        return verdict == .read
    }

    private func watchInput() {
        inputCheck = context?.eventLoop.assumeIsolated().scheduleTask(in: InputShare.period) { [self] in
            inputCheck = nil
            if input.isBlockingOthers() { evict() } else if input.isCounted { watchInput() }
        }
    }

    private func evict() {
        gate.count(.evicted)
        cut()
    }

    func releaseQuota() { input.releaseQuota() }

    /// Returns false if the protocol has left the pipeline.
    func insertBeforeParser(_ handler: ReadAhead) -> Bool {
        guard let parser = owner?.parsingHandler, let pipeline = channel?.pipeline.syncOperations else { return false }
        direct?.bypassPipeline(to: nil)
        // The meter must see the input as it arrives.
        if let meter = meter.take() { try? pipeline.addHandler(meter, position: .before(parser)) }
        return (try? pipeline.addHandler(handler, position: .before(parser))) != nil
    }

    func noteOverflow() { gate.count(.slowReader) }

    /// Counts input, and returns whether it is in time to be served.
    package func admit(_ bytes: ByteBuffer) -> Bool {
        meter?.countReceived(bytes)
        guard stage != .open else { return true }
        discard(bytes: bytes.readableBytes)
        return false
    }

    /// Counts input that comes too late to be served.
    package func discard(bytes: Int) {
        guard let context else { return }
        lastInput = context.eventLoop.now
        discardedBytes += bytes
        if discardedBytes > Self.discardedBytesMax, stage != .finishing { cut() }
    }

    /// Call it when a request begins although all earlier ones are answered.
    package func noteNewRound() { if isFlushed { record.noteNewRound() } }

    package func noteInputClosed() {
        isInputClosed = true
        if stage == .lingering { cut() }
    }

    package func noteStop() { isStopping = true }

    package func noteWritability() {
        isWritable =
            direct?.isDrained == true || channel?.isWritable == true && !(hasBacklog && gate.output.isHalfSpent)
    }

    /// From now on, cuts a client that sends one request for too long, or that is idle for too long. A connection
    /// that is idle for a whole period gives its buffers back.
    package func watchRequests() {
        requestCheck = context?.eventLoop.assumeIsolated().scheduleTask(in: Self.watchPeriod) { self.checkRequests() }
    }

    private func checkRequests() {
        guard let now = context?.eventLoop.now, let owner else { return }
        let (next, isQuiet) = (owner.nextRequest, owner.isAnswered && isFlushed)
        if !isQuiet || idle?.next != next.number { idle = isQuiet ? (next.number, now) : nil }
        if unfinished.isOverdue(isQuiet && next.isUnfinished ? next.number : nil, now: now) { return cut() }
        if let idle, let limit = timeouts.idle, now - idle.since >= limit { return cut() }
        if let idle, (Self.watchPeriod..<Self.watchPeriod * 2).contains(now - idle.since) { releaseBuffers() }
        watchRequests()
    }

    private func releaseBuffers() {
        owner?.releaseBuffers()
        // An accepted socket keeps spare receive buffers, unless it reads once in a pass. An option fails only once it
        // is closed.
        guard channel is SocketChannel || channel?.parent != nil, let options = channel?.syncOptions,
            let reads = try? options.getOption(.maxMessagesPerRead)
        else { return }
        for count in [1, reads] { try? options.setOption(.maxMessagesPerRead, value: count) }
    }
}

// MARK: - Output

extension ConnectionFlow {
    /// Sets the size of the answers that are made, or are being made, and are not written yet.
    package func holdAnswers(bytes: Int) {
        if bytes != unwritten.count, stage != .closed { unwritten.change(by: bytes - unwritten.count) }
    }

    /// Writes without a flush.
    /// - Parameter isAwaited: whether ``end()`` and ``isFlushed`` wait for it. The last write must be.
    package func write(_ data: NIOAny, bytes: Int, isAwaited: Bool = false, promise: EventLoopPromise<Void>? = nil) {
        guard let context else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        meter?.countSent(data)
        uncountedBytes += bytes
        record.noteWritten(bytes)
        guard isAwaited || uncountedBytes >= Self.uncountedBytesMax else {
            return context.write(data, promise: promise)
        }
        let counted = exchange(&uncountedBytes, with: 0)
        unsent.change(by: counted)
        openWrites += 1
        let sent = promise ?? context.eventLoop.makePromise()
        sent.futureResult.assumeIsolated().whenComplete { _ in self.didSend(counted) }
        context.write(data, promise: sent)
    }

    /// Writes and flushes.
    /// - Parameter isAwaited: as for a write, if the socket does not take all bytes at once.
    package func send(_ bytes: ByteBuffer, isAwaited: Bool = false) {
        let sent = sendAtOnce(bytes) ?? 0
        record.noteWritten(sent)
        guard sent < bytes.readableBytes, stage != .closed else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: sent)
        write(NIOAny(rest), bytes: rest.unsentBytes, isAwaited: isAwaited)
        flush()
    }

    /// Sends what the socket takes now, and keeps nothing. Returns the bytes taken; nil if the pipeline is needed.
    package func sendAtOnce(_ bytes: ByteBuffer) -> Int? {
        // Unmanaged: the call runs no handler, so the flow keeps the socket.
        direct.map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef { $0.sendAtOnce(bytes) }
    }

    /// The same for bytes that are in no buffer of the channel's kind, which spares their copy.
    package func sendAtOnce(_ bytes: ArraySlice<UInt8>) -> Int? { direct.map { bytes.withUnsafeBytes($0.sendAtOnce) } }

    /// Prepares the socket for large answers.
    package func expectBulkOutput() {
        if let socket = channel as? SocketChannel, socket.isOpen { TCPPacing(of: socket.descriptor).dontPaceNearPeer() }
    }

    package func flush() {
        context?.flush()
        guard openWrites > 0 else { return }
        if readerCheck == nil { watchReader(waited: .zero) }
        if hasBacklog { noteWritability() }
        if awaitsReader { watchStall() }
    }

    private func didSend(_ bytes: Int) {
        guard stage != .closed else { return }
        unsent.change(by: -bytes)
        openWrites -= 1
        completedWrites += 1
        assert(openWrites > 0 || openWrites == 0 && unsent.count == 0, "unsent bytes belong to open writes")
        if stage == .flushing, isFlushed { return linger() }
        // The channel reports only the changes of its own writability.
        if !isWritable, !hasBacklog { proceedLater() }
        owner?.didSend(bytes)
    }

    /// The timer is left to run out, because cancelling one searches all timers of the loop.
    private func watchReader(waited: TimeAmount) {
        let before = progress
        readerCheck = context?.eventLoop.assumeIsolated().scheduleTask(in: Self.readerPeriod) { [self] in
            readerCheck = nil
            guard openWrites > 0 else { return }
            guard !progress.isBeyond(before) else { return watchReader(waited: .zero) }
            let waited = waited + Self.readerPeriod
            let isInTheWay = waited >= Self.holdTimeMax && unsent.isOverBudget && readAhead?.isWriting != true
            guard waited >= Self.unreadTimeMax || isInTheWay else { return watchReader(waited: waited) }
            gate.count(.slowReader)
            cut()
        }
    }
}

// MARK: - The end

extension ConnectionFlow {
    /// Starts no more requests. The connection ends once the others are answered.
    package func finish() {
        guard stage == .open else { return }
        cut(after: timeouts.closing)
        enter(.finishing)
    }

    /// Ends the connection once the socket has taken what was written.
    package func end() {
        guard takesAnswers else { return }
        if stage == .open { cut(after: timeouts.closing) }
        // The owner may still write, so that its last write is awaited.
        openWrites += 1
        enter(.flushing)
        flush()
        didSend(0)
        // The client's close must be noticed.
        if isReadWanted { read() }
    }

    /// Closes the connection with whatever is unsent.
    package func cut() {
        context?.close(promise: nil)
        detach()
    }

    private func linger() {
        guard let context, !isInputClosed else { return cut() }
        enter(.lingering)
        lastInput = context.eventLoop.now
        awaitClose(until: lastInput + (isStopping ? timeouts.lingerAtStop : timeouts.linger))
        context.close(mode: .output, promise: nil)
        self.context?.read()
    }

    private func awaitClose(until end: NIODeadline) {
        guard let loop = context?.eventLoop else { return }
        let due = min(end, lastInput + timeouts.silence)
        guard loop.now < due else { return cut() }
        deadline?.cancel()
        deadline = loop.assumeIsolated().scheduleTask(deadline: due) { self.awaitClose(until: end) }
    }

    private func cut(after time: TimeAmount) {
        deadline = context?.eventLoop.assumeIsolated().scheduleTask(in: time) { self.cut() }
    }
}
