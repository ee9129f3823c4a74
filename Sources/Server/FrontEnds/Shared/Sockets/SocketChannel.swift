// An accepted TCP connection on a ``SocketLoop``. Its bytes go through its pipeline, where TLS may stand. A protocol
// without TLS may read and write past the pipeline, whose steps cost more than the lookup of a key.
//
// No write may overtake an earlier one, whichever way each has taken.
//
// A client that has closed its socket answers our next write with a reset. Its requests may still wait in the socket or
// in a parser. So a protocol can outlive the reset: it then sees the end of the input, and its writes are dropped.
import Glibc
package import NIOCore
import Synchronization

/// The last handler of a connection, as its ``SocketChannel`` calls it past the pipeline. Other events still go through
/// the pipeline.
package protocol SocketReader: AnyObject {
    /// Called instead of `channelRead`.
    func take(_ bytes: ByteBuffer)

    /// Called instead of `channelReadComplete`. Returns true to go on reading; else the pipeline is asked.
    func completeReads() -> Bool
}

/// Unchecked: what is not atomic belongs to the loop's thread.
package final class SocketChannel: PolledChannel, @unchecked Sendable {
    private enum Output {
        case open
        /// It closes behind the queued writes.
        case closing(EventLoopPromise<Void>?)
        case closed
    }

    private enum ReadResult { case more, drained, ended }

    /// Writes are dropped after this pause, so that the loop serves its other sockets meanwhile.
    private static let dropPause: TimeAmount = .microseconds(20)

    private var reader: (any SocketReader)?
    /// Counts the bytes that bypass the pipeline.
    private var meter: ConnectionMeter?

    /// The buffers take turns if a protocol keeps its input until the next read.
    private var input: ByteBuffer = ByteBuffer()
    private var spareInput: ByteBuffer = ByteBuffer()
    private var inputSizes: AdaptiveRecvByteBufferAllocator = AdaptiveRecvByteBufferAllocator()
    private var readsPerPass: UInt = 4
    private var isReadWanted: Bool = false
    private var isInputOpen: Bool = true
    private var allowsHalfClosure: Bool = false

    private var writes: WriteQueue = WriteQueue()
    private var output: Output = .open
    private var isSending: Bool = false
    private var marks: ChannelOptions.Types.WriteBufferWaterMark = .init(low: 32 << 10, high: 64 << 10)
    private let isBelowMark: Atomic<Bool> = Atomic(true)

    private var timeAfterReset: TimeAmount?
    private var resetDeadline: Scheduled<Void>?
    private var isDropDue: Bool = false

    /// Whether the channel has outlived a reset.
    package var isReset: Bool { !isPolled }

    override package var isWritable: Bool { isBelowMark.load(ordering: .relaxed) }

    /// Gives all further input to `reader`, or to the pipeline again if that is nil.
    /// - Parameter meter: the one in the pipeline, if there is one.
    package func bypassPipeline(to reader: (any SocketReader)?, meter: ConnectionMeter? = nil) {
        if isOpen { (self.reader, self.meter) = (reader, meter ?? self.meter) }
    }

    override func didActivate() {
        watch(isReadWanted ? [.inputEnded, .readable] : .inputEnded, true)
        send()
        askForRead()
    }

    override func handle(_ events: SocketEvents) {
        if !events.isDisjoint(with: .broken) { return reset() }
        if events.contains(.writable) { send() }
        if events.contains(.inputEnded) { return readToEnd() }
        if events.contains(.readable), watched.contains(.readable) { _ = readAvailable() }
    }

    // MARK: Input

    override package func read0() {
        guard isInputOpen else { return }
        isReadWanted = true
        watch(.readable, true)
    }

    private func askForRead() {
        if !isReadWanted, readsAutomatically, isInputOpen, isActive { pipeline.syncOperations.read() }
    }

    /// Reads the remaining input, which is at most the socket's buffer. It reads even if no handler has asked, so that
    /// the end is seen.
    private func readToEnd() {
        watch(.inputEnded, false)
        while readAvailable() == .more {}
    }

    private func reset() {
        readToEnd()
        if !outlivesReset() { closeAfterReset() }
    }

    /// Returns `more` if it has read something.
    private func readAvailable() -> ReadResult {
        guard isOpen, isInputOpen else { return .ended }
        var result = ReadResult.drained
        for _ in 0..<readsPerPass {
            let count = receive()
            if count < 0, errno == EAGAIN || errno == EINTR { break }
            guard count > 0 else {
                endInput(code: count == 0 ? nil : errno)
                return .ended
            }
            (result, isReadWanted) = (.more, false)
            let isDrained = input.writableBytes > 0
            deliverInput()
            guard isOpen, isInputOpen else { return .ended }
            if isDrained { break }
        }
        completeReads()
        askForRead()
        if !isReadWanted { watch(.readable, false) }
        return result
    }

    /// Returns what the system call has returned.
    private func receive() -> Int {
        let size = inputSizes.nextBufferSize() ?? 0
        if input.capacity >= size, !Self.reuse(&input) { swap(&input, &spareInput) }
        if input.capacity < size || !Self.reuse(&input) {
            input = allocator.buffer(capacity: size)
            meter?.noteBuffer(bytes: size + spareInput.capacity)
        }
        var count = 0
        // The call writes no more than the buffer's free bytes.
        input.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { [descriptor] in
            count = recv(descriptor, $0.baseAddress, $0.count, 0)
            return max(count, 0)
        }
        if count > 0 { _ = inputSizes.record(actualReadBytes: count) }
        return count
    }

    /// Empties a buffer, unless a handler still refers to it.
    private static func reuse(_ buffer: inout ByteBuffer) -> Bool {
        buffer.modifyIfUniquelyOwned { $0.clear() } != nil
    }

    private func deliverInput() {
        guard let reader else { return pipeline.syncOperations.fireChannelRead(NIOAny(input)) }
        meter?.countReceived(bytes: input.readableBytes)
        reader.take(input)
    }

    private func completeReads() {
        guard let reader else { return pipeline.syncOperations.fireChannelReadComplete() }
        if reader.completeReads() { read0() }
    }

    /// - Parameter code: nil if the other side has closed its output.
    private func endInput(code: CInt?) {
        if let code, !outlivesReset() { return fail(IOError(errnoCode: code, reason: "read")) }
        completeReads()
        close0(error: ChannelError.eof, mode: allowsHalfClosure ? .input : .all, promise: nil)
    }

    // MARK: Output

    /// Whether the socket has taken all writes.
    package var isDrained: Bool { writes.isEmpty }

    /// Returns how many bytes the socket has taken. Write the others to the channel, which then meets any error.
    package func sendAtOnce(_ bytes: borrowing ByteBuffer) -> Int { bytes.withUnsafeReadableBytes(sendAtOnce) }

    /// Unsafe: the bytes are only read during the call, which does not block.
    package func sendAtOnce(_ bytes: UnsafeRawBufferPointer) -> Int {
        guard writes.isEmpty, case .open = output, isActive else { return 0 }
        let count = Glibc.send(descriptor, bytes.baseAddress, bytes.count, CInt(MSG_NOSIGNAL))
        guard count > 0 else { return 0 }
        meter?.countSent(bytes: count)
        return count
    }

    override package func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard isOpen else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        guard case .open = output else { return promise?.fail(ChannelError.outputClosed) ?? () }
        writes.append(unwrapData(data, as: ByteBuffer.self), promise: promise)
        if writes.byteCount > marks.high { setWritable(false) }
    }

    override package func flush0() {
        writes.flush()
        if isActive, !watched.contains(.writable) { send() }
    }

    /// Sends the flushed writes. If a completion handler flushes more meanwhile, the same call sends those too.
    private func send() {
        guard !exchange(&isSending, with: true) else { return }
        defer { isSending = false }
        var (hasCapacity, sent): (Bool, [EventLoopPromise<Void>]) = (true, [])
        while hasCapacity, writes.hasFlushed {
            do { hasCapacity = try writes.send(to: descriptor, sent: &sent) } catch {
                if outlivesReset() { return }
                // The other side may have said why it has closed.
                while isReadWanted, readAvailable() == .more {}
                return close0(error: error, mode: .all, promise: nil)
            }
            if !sent.isEmpty { for promise in exchange(&sent, with: []) { promise.succeed() } }
            if writes.byteCount < marks.low, isOpen { setWritable(true) }
        }
        watch(.writable, writes.hasFlushed)
        if case .closing(let promise) = output, writes.isEmpty { closeOutput(promise) }
    }

    private func setWritable(_ isWritable: Bool) {
        guard isWritable != self.isWritable else { return }
        isBelowMark.store(isWritable, ordering: .relaxed)
        pipeline.syncOperations.fireChannelWritabilityChanged()
    }

    // MARK: After a reset

    /// Keeps the channel open for at most `time` after a reset. With nil, a reset closes it, also an earlier one.
    package func outliveReset(for time: TimeAmount?) {
        timeAfterReset = time
        if isOpen, isReset { dropWritesSoon() }
    }

    /// Call it when the socket has failed. Returns false if the channel must close.
    private func outlivesReset() -> Bool {
        guard isOpen, let time = timeAfterReset, case .open = output else { return false }
        if !isReset {
            stopPolling()
            // Whatever the error was, all writes fail from now on, and reads end behind the bytes that have arrived.
            shutdown(descriptor, CInt(SHUT_RDWR))
            resetDeadline = loop.scheduleTask(in: time) { self.closeAfterReset() }
        }
        dropWritesSoon()
        return true
    }

    private func dropWritesSoon() {
        guard !exchange(&isDropDue, with: true) else { return }
        loop.scheduleTask(in: Self.dropPause) { self.dropWrites() }
    }

    /// Delivers the rest of the input, and completes the queued writes as if the socket had taken them.
    private func dropWrites() {
        isDropDue = false
        guard timeAfterReset != nil, case .open = output else { return closeAfterReset() }
        readToEnd()
        for promise in writes.removeAll() { promise.succeed() }
        if writes.byteCount < marks.low, isOpen { setWritable(true) }
    }

    private func closeAfterReset() {
        close0(error: IOError(errnoCode: ECONNRESET, reason: "connection reset"), mode: .all, promise: nil)
    }

    // MARK: The end

    override package func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch (isOpen ? mode : .all, output) {
        case (.all, _), (.input, .closed): super.close0(error: error, mode: .all, promise: promise)
        case (.output, .open) where writes.isEmpty: closeOutput(promise)
        case (.output, .open): output = .closing(promise)
        case (.output, _): promise?.fail(ChannelError.outputClosed)
        case (.input, _):
            guard exchange(&isInputOpen, with: false) else { return promise?.fail(ChannelError.inputClosed) ?? () }
            isReadWanted = false
            watch([.readable, .inputEnded], false)
            promise?.succeed()
            pipeline.syncOperations.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }

    private func closeOutput(_ promise: EventLoopPromise<Void>?) {
        output = .closed
        guard isInputOpen else { return super.close0(error: ChannelError.outputClosed, mode: .all, promise: promise) }
        let isShut = shutdown(descriptor, CInt(SHUT_WR)) == 0
        promise?.completeWith(isShut ? .success(()) : .failure(IOError(errnoCode: errno, reason: "shutdown")))
        pipeline.syncOperations.fireUserInboundEventTriggered(ChannelEvent.outputClosed)
    }

    override func didClose(because error: any Error) {
        (reader, meter, input, spareInput) = (nil, nil, ByteBuffer(), ByteBuffer())
        resetDeadline.take()?.cancel()
        let before = exchange(&output, with: .closed)
        for promise in writes.removeAll() { promise.fail(error) }
        if case .closing(let promise) = before { promise?.fail(error) }
    }

    // MARK: Options

    override func set(_ option: any ChannelOption, to value: Any) throws {
        switch (option, value) {
        case (is ChannelOptions.Types.AllowRemoteHalfClosureOption, let isOn as Bool): allowsHalfClosure = isOn
        case (_, let sizes as AdaptiveRecvByteBufferAllocator): inputSizes = sizes
        case (_, let marks as ChannelOptions.Types.WriteBufferWaterMark): self.marks = marks
        case (is ChannelOptions.Types.MaxMessagesPerReadOption, let count as UInt):
            readsPerPass = max(count, 1)
            if count <= 1 { spareInput = ByteBuffer() }
        default: try super.set(option, to: value)
        }
    }

    override func value(of option: any ChannelOption) -> Any? {
        switch option {
        case is ChannelOptions.Types.BufferedWritableBytesOption: writes.byteCount
        case is ChannelOptions.Types.AllowRemoteHalfClosureOption: allowsHalfClosure
        case is ChannelOptions.Types.MaxMessagesPerReadOption: readsPerPass
        default: super.value(of: option)
        }
    }
}
