// The output of `Server produce`: each message's partition and offset in input order, and progress on a terminal. It
// awaits every receipt, so that no failure is missed.
import Glibc
import ServerConfig
import StrataClient
import Synchronization

final class ProduceReport: Sendable {
    /// The limit of messages that are not yet reported. At the limit, `waitForCapacity()` waits.
    private static let pendingMax = 1 << 20
    private static let progressInterval = Duration.milliseconds(500)

    private let topic: String
    private let isQuiet: Bool
    private let showsProgress: Bool
    private let output = OutputBuffer()
    private let receipts: AsyncStream<PendingReceipt>
    private let next: AsyncStream<PendingReceipt>.Continuation
    private let pending = Atomic<Int>(0)
    private let stored = Atomic<Int>(0)

    /// Set `showsProgress` if there may be many messages. Progress appears only if standard error is a terminal and the
    /// offsets are not printed to one.
    init(topic: String, isQuiet: Bool, showsProgress: Bool) {
        self.topic = topic
        self.isQuiet = isQuiet
        let isSeen = isatty(STDERR_FILENO) == 1 && (isQuiet || isatty(STDOUT_FILENO) == 0)
        self.showsProgress = showsProgress && isSeen
        (receipts, next) = AsyncStream.makeStream()
    }

    func add(_ receipt: PendingReceipt) {
        pending.add(1, ordering: .relaxed)
        next.yield(receipt)
    }

    /// No more messages will come.
    func finish() { next.finish() }

    /// Waits while too many messages are unreported, for example because standard output is blocked.
    func waitForCapacity() async throws {
        while pending.load(ordering: .relaxed) >= Self.pendingMax { try await Task.sleep(for: .milliseconds(10)) }
    }

    /// Reports until `finish()` was called and every receipt has arrived.
    /// - Throws: the first failure.
    func run() async throws {
        async let _: Void = output.flushRegularly()
        async let _: Void = showProgress()
        do {
            for await receipt in receipts {
                let landed = try await receipt.receipt
                pending.subtract(1, ordering: .relaxed)
                stored.add(1, ordering: .relaxed)
                guard !isQuiet else { continue }
                let offset = landed.offset.map(String.init) ?? "?"
                // Keep storing messages even if the reader has closed the output.
                _ = try output.append { $0 += Array("\(topic)-\(landed.partition) @ \(offset)\n".utf8) }
            }
        } catch {
            try output.flush()
            throw error
        }
        try output.flush()
        if showsProgress { say(isLast: true) }
    }

    private func showProgress() async {
        guard showsProgress else { return }
        while (try? await Task.sleep(for: Self.progressInterval)) != nil { say(isLast: false) }
    }

    private func say(isLast: Bool) {
        let count = stored.load(ordering: .relaxed)
        StandardError.write("\r\(count) messages stored\(isLast ? "\n" : "")")
    }
}
