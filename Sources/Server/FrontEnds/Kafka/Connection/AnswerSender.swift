// Sends a connection's large answers as fast as its socket takes them. A consumer may work for a long time
// between two reads. It then holds one chunk of the node's memory, and must not keep other consumers waiting.
import Cluster
import FrontEndKit
import NIOCore

/// What is left to send of an answer that can drop its bytes, and get them again.
protocol ChunkedAnswer: Sendable {
    /// The bytes are empty if the node had no memory for them in time.
    typealias Found = (bytes: [UInt8], grant: MemoryGrant?)

    /// The bytes of the whole answer.
    var byteCount: Int { get }
    var unsentBytes: Int { get }
    /// Whether it has bytes that it can drop.
    var holdsBytes: Bool { get }
    /// Whether it must get dropped bytes again before it can go on.
    var isMissing: Bool { get }
    /// Whether the node had no memory for the bytes. They are then dropped as soon as the socket is full.
    var isOverdrawn: Bool { get }
    /// How long it keeps its bytes without progress: while others need the memory, and otherwise.
    var holdTimes: ClosedRange<TimeAmount> { get }

    /// A copy of the next bytes, up to the first that are missing.
    func chunk(bytesMax: Int) -> ByteBuffer
    /// The next bytes without a copy, if many of them lie together.
    var span: ArraySlice<UInt8>? { get }
    /// Moves past bytes of the last chunk or span.
    mutating func noteSent(_ count: Int)
    mutating func dropBytes()
    /// Gets the missing bytes, and calls `completion` on any thread.
    func readAgain(_ completion: @escaping @Sendable (Result<Found, RequestError>) -> Void)
    /// Adopts the result of ``readAgain(_:)``. Returns false if it does not continue what was sent.
    mutating func restore(_ found: Found) -> Bool
}

/// The sender of one connection, on its event loop.
final class AnswerSender {
    /// The interval at which an answer that waits for its socket is checked.
    static let checkPeriod: TimeAmount = .milliseconds(50)
    /// The attempts in a row to read dropped bytes again that may find no memory. Then the connection is closed.
    static let attemptsMax: Int = 10
    /// A chunk takes 1/512 of the available memory, within these bounds.
    private static let chunkRange: ClosedRange<Int> = (16 << 10)...(256 << 10)
    /// The chunk that is left to the channel of a full socket, to learn when the socket takes more. With TLS, the
    /// channel gets every chunk.
    private static let waitingBytes: Int = 4096

    private let flow: ConnectionFlow
    private let output: OutputBudget
    private let cut: (_ reason: String) -> Void
    private var answer: (any ChunkedAnswer)?
    private var isReading: Bool = false
    private var attempts: Int = 0
    private var hasCheck: Bool = false
    /// The checks since the last chunk.
    private var stalledChecks: Int64 = 0

    /// - Parameter cut: closes the connection, because the answer can't be completed.
    init(_ flow: ConnectionFlow, output: OutputBudget, cut: @escaping (_ reason: String) -> Void) {
        (self.flow, self.output, self.cut) = (flow, output, cut)
        flow.expectBulkOutput()
    }

    var isSending: Bool { answer != nil }

    func begin(_ answer: consuming any ChunkedAnswer) {
        assert(!isSending, "a request with a large answer runs alone")
        self.answer = answer
    }

    func abandon() { answer = nil }

    /// Sends chunks until the socket is full. Call it again when the flow has flushed.
    func advance() {
        var isFull = false
        while flow.isFlushed, let isMissing = answer?.isMissing {
            if isMissing { return readAgain() }
            stalledChecks = 0
            if !isFull, let span = answer?.span, let sent = flow.sendAtOnce(span) {
                noteSent(sent)
                isFull = sent < span.count
                continue
            }
            guard let chunk = answer?.chunk(bytesMax: isFull ? Self.waitingBytes : chunkBytes) else { return }
            let sent = isFull ? nil : flow.sendAtOnce(chunk)
            noteSent(sent ?? chunk.readableBytes)
            isFull = sent ?? .max < chunk.readableBytes
            if sent == nil { flow.send(chunk, isAwaited: true) }
        }
        if answer?.isOverdrawn == true { answer?.dropBytes() }
        watch()
    }

    private func noteSent(_ count: Int) {
        answer?.noteSent(count)
        if answer?.unsentBytes == 0 { answer = nil }
    }

    /// A power of two, as the capacity of a buffer is.
    private var chunkBytes: Int {
        let share = min(max(output.availableBytes / 512, Self.chunkRange.lowerBound), Self.chunkRange.upperBound)
        return 1 << (Int.bitWidth - 1 - share.leadingZeroBitCount)
    }

    private func watch() {
        guard !hasCheck, answer?.holdsBytes == true, let loop = flow.context?.eventLoop else { return }
        hasCheck = true
        loop.assumeIsolated().scheduleTask(in: Self.checkPeriod) { self.check() }
    }

    private func check() {
        hasCheck = false
        guard let times = answer?.holdTimes else { return }
        let stalled = Self.checkPeriod * stalledChecks
        stalledChecks += 1
        let isNeeded = output.memory.waitingCount(for: .answers) > 0 || stalled > .zero && output.isHalfSpent
        if stalled >= (isNeeded ? times.lowerBound : times.upperBound) { answer?.dropBytes() } else { watch() }
    }

    private func readAgain() {
        guard !isReading, let loop = flow.context?.eventLoop else { return }
        isReading = true
        let sender = NIOLoopBound(self, eventLoop: loop)
        answer?.readAgain { result in sender.eventLoop.execute { sender.value.restore(result) } }
    }

    private func restore(_ result: Result<ChunkedAnswer.Found, RequestError>) {
        isReading = false
        guard isSending else { return }
        switch result {
        case .failure(let error): return cut("the unsent rest of its answer can't be read again: \(error)")
        case .success(let found) where found.bytes.isEmpty:
            attempts += 1
            guard attempts < Self.attemptsMax else {
                return cut("the unsent rest of its answer was not read again in time")
            }
        case .success(let found):
            attempts = 0
            guard answer?.restore(found) == true else { return cut("its answer has changed while it was sent") }
        }
        flow.proceed()
    }
}
