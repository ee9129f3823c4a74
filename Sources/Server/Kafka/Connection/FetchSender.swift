// Sends a connection's large answers to Fetch as fast as its socket takes them. A consumer may work for a long time
// between two reads. It then holds one chunk of the node's memory, and must not keep other consumers waiting.
import Cluster
import FrontEndKit
import NIOCore

/// The sender of one connection, on its event loop.
final class FetchSender {
    /// The interval at which an answer that waits for its socket is checked.
    static let checkPeriod: TimeAmount = .milliseconds(50)
    /// How long an answer keeps its batches without progress while the node has plenty of memory.
    static let holdTimeMax: TimeAmount = .seconds(5)
    /// How often in a row the node may have no memory to read dropped batches again.
    static let attemptsMax: Int = 10
    /// A chunk takes 1/512 of the available memory, within these bounds.
    private static let chunkRange: ClosedRange<Int> = (16 << 10)...(256 << 10)
    /// The chunk that is left to the channel of a full socket, to learn when the socket takes more. With TLS, the
    /// channel gets every chunk.
    private static let waitingBytes: Int = 4096

    private let flow: ConnectionFlow
    private let output: OutputBudget
    private let cut: (_ reason: String) -> Void
    private var answer: FetchAnswer?
    private var isReading: Bool = false
    private var attempts: Int = 0
    private var hasCheck: Bool = false
    /// The checks since the last chunk.
    private var stalledChecks: Int64 = 0

    /// - Parameter cut: closes the connection, because the answer can't be completed.
    init(_ flow: ConnectionFlow, output: OutputBudget, cut: @escaping (_ reason: String) -> Void) {
        (self.flow, self.output, self.cut) = (flow, output, cut)
    }

    var isSending: Bool { answer != nil }

    func begin(_ answer: consuming FetchAnswer) {
        assert(!isSending, "a Fetch runs alone")
        self.answer = answer
    }

    func abandon() { answer = nil }

    /// Sends chunks until the socket is full. Call it again when the flow has flushed.
    func advance() {
        var isFull = false
        while flow.isFlushed, let missing = answer.map(\.missing) {
            if missing != nil { return readAgain() }
            guard let chunk = answer?.chunk(bytesMax: isFull ? Self.waitingBytes : chunkBytes) else { return }
            let sent = isFull ? nil : flow.sendAtOnce(chunk)
            answer?.noteSent(sent ?? chunk.readableBytes)
            if answer?.unsentBytes == 0 { answer = nil }
            stalledChecks = 0
            isFull = sent ?? .max < chunk.readableBytes
            if sent == nil { flow.send(chunk, isAwaited: true) }
        }
        watch()
    }

    /// A power of two, as the capacity of a buffer is.
    private var chunkBytes: Int {
        let share = min(max(output.availableBytes / 512, Self.chunkRange.lowerBound), Self.chunkRange.upperBound)
        return 1 << (Int.bitWidth - 1 - share.leadingZeroBitCount)
    }

    private func watch() {
        guard !hasCheck, answer?.holdsBatches == true, let loop = flow.context?.eventLoop else { return }
        hasCheck = true
        loop.assumeIsolated().scheduleTask(in: Self.checkPeriod) { self.check() }
    }

    private func check() {
        hasCheck = false
        let stalled = Self.checkPeriod * stalledChecks
        stalledChecks += 1
        let isNeeded = output.memory.waitingCount(for: .answers) > 0 || stalled > .zero && output.isHalfSpent
        if isNeeded || stalled >= Self.holdTimeMax { answer?.dropBatches() } else { watch() }
    }

    private func readAgain() {
        guard !isReading, let position = answer?.missing, let loop = flow.context?.eventLoop else { return }
        isReading = true
        let sender = NIOLoopBound(self, eventLoop: loop)
        answer?.read(position) { result in sender.eventLoop.execute { sender.value.restore(result) } }
    }

    private func restore(_ result: Result<FetchRecords.Found, RequestError>) {
        isReading = false
        guard isSending else { return }
        switch result {
        case .failure(let error): return cut("the batches of its answer can't be read again: \(error)")
        case .success(let found) where found.bytes.isEmpty:
            attempts += 1
            guard attempts < Self.attemptsMax else { return cut("the batches of its answer were not read in time") }
        case .success(let found):
            attempts = 0
            guard answer?.restore(found) == true else { return cut("the batches of its answer were compacted") }
        }
        flow.proceed()
    }
}
