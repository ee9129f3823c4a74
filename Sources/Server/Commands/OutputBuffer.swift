// Buffered standard output for commands that print many lines. The buffer is flushed when it is full, and after a short
// delay because a user may be watching. A failed write is an error, unless the reader has closed the pipe, as `head`
// does: then the command ends normally.
import Glibc
import ServerConfig
import Synchronization

final class OutputBuffer: Sendable {
    /// Why no more is written.
    private enum End {
        case readerGone
        case failed(Int32)
    }

    private struct State {
        var bytes: [UInt8] = []
        var end: End?
    }

    private static let bytesMax = 64 * 1024
    /// How long a line may wait.
    private static let delay = Duration.milliseconds(20)

    private let descriptor: Int32
    private let state = Mutex(State())

    init(descriptor: Int32 = STDOUT_FILENO) {
        self.descriptor = descriptor
    }

    /// Lets `body` append to the buffer.
    /// - Returns: false if the reader has closed the output.
    /// - Throws: `CommandError` if this or an earlier write failed.
    func append(_ body: (inout [UInt8]) -> Void) throws(CommandError) -> Bool {
        let end = state.withLock { state in
            body(&state.bytes)
            if state.bytes.count >= Self.bytesMax { flush(&state) }
            return state.end
        }
        return try goesOn(end)
    }

    /// Writes everything.
    /// - Returns: false when nobody reads any more.
    @discardableResult
    func flush() throws(CommandError) -> Bool {
        let end = state.withLock { state in
            flush(&state)
            return state.end
        }
        return try goesOn(end)
    }

    /// Flushes periodically, until the task is cancelled or the output is no longer writable.
    func flushRegularly() async {
        while (try? await Task.sleep(for: Self.delay)) != nil {
            let isOver = state.withLock { state in
                flush(&state)
                if state.end == nil, isReaderGone { state.end = .readerGone }
                return state.end != nil
            }
            if isOver { return }
        }
    }

    /// Runs `body` with a buffer and flushes all that it appends. Cancels `body` when the output is no longer writable,
    /// so that it stops waiting for more to print.
    /// - Throws: the error of `body`, after flushing, or `CommandError` if a write failed.
    static func around(_ body: @escaping @Sendable (OutputBuffer) async throws -> Void) async throws {
        let output = OutputBuffer()
        do {
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await body(output) }
                tasks.addTask { await output.flushRegularly() }
                try await tasks.next()
                tasks.cancelAll()
                try await tasks.waitForAll()
            }
        } catch {
            try output.flush()
            throw error
        }
        try output.flush()
    }

    /// Detects, without writing, that the other end of a pipe or terminal was closed.
    private var isReaderGone: Bool {
        var output = pollfd(fd: descriptor, events: 0, revents: 0)
        return poll(&output, 1, 0) > 0 && output.revents & Int16(POLLERR | POLLHUP) != 0
    }

    private func goesOn(_ end: End?) throws(CommandError) -> Bool {
        switch end {
        case nil: return true
        case .readerGone: return false
        case .failed(let code):
            throw .failed("standard output can't be written: \(String(cString: strerror(code)).lowercased())")
        }
    }

    private func flush(_ state: inout State) {
        guard !state.bytes.isEmpty, state.end == nil else { return state.bytes.removeAll(keepingCapacity: true) }
        let failure = StandardOutput.write(state.bytes, to: descriptor)
        state.bytes.removeAll(keepingCapacity: true)
        if let failure { state.end = failure == EPIPE ? .readerGone : .failed(failure) }
    }
}
