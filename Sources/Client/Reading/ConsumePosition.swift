// Tracks the position of a read, so that a broken stream can resume. It also separates errors of the consumer's code,
// which end the read, from connection errors, which don't.
internal import Synchronization

final class ConsumePosition: Sendable {
    private struct State {
        var start: ConsumeStart
        /// The high watermark in the stream's first message. A read without `follows` ends there.
        var goal: UInt64?
        var hasDelivered = false
        /// The server's id for the partition, which detects a recreated topic; 0 if unknown.
        var partitionID: UInt64 = 0
    }
    private let state: Mutex<State>
    private let onStream: (@Sendable (UInt64) -> Void)?
    private let onHole: (@Sendable (Range<UInt64>) -> Void)?

    /// - Parameters:
    ///   - partitionID: the id from an earlier read; 0 accepts any partition with the name.
    ///   - onStream: receives the offset at which each stream begins.
    ///   - onHole: receives the offsets without records that a stream has passed after its last record.
    init(
        _ start: ConsumeStart, of partitionID: UInt64 = 0, onStream: (@Sendable (UInt64) -> Void)? = nil,
        onHole: (@Sendable (Range<UInt64>) -> Void)? = nil
    ) {
        (self.onStream, self.onHole) = (onStream, onHole)
        state = Mutex(State(start: start, partitionID: partitionID))
    }

    var start: ConsumeStart { state.withLock { $0.start } }
    var partitionID: UInt64 { state.withLock { $0.partitionID } }

    /// The next offset to read; 0 if the server has not reported the start offset.
    var offset: UInt64 {
        if case .offset(let offset) = start { offset } else { 0 }
    }

    func advance(to offset: UInt64) {
        state.withLock { $0.start = .offset(offset) }
    }

    var wantsHoles: Bool { onHole != nil }

    /// The server says that there are no records from the position up to `end`.
    func skip(to end: UInt64) {
        guard case .offset(let offset) = start, offset < end else { return }
        advance(to: end)
        onHole?(offset..<end)
    }

    /// Another stream begins.
    func beginStream() {
        state.withLock { state in
            state.goal = nil
            state.hasDelivered = false
        }
    }

    /// The server says where the stream begins.
    func beginStream(at offset: UInt64, highWatermark: UInt64, of partitionID: UInt64) {
        state.withLock { state in
            state.partitionID = partitionID
            state.start = .offset(offset)
            state.goal = highWatermark
        }
        onStream?(offset)
    }

    /// The stream delivered something.
    func noteMessage(highWatermark: UInt64) {
        state.withLock { state in
            if state.goal == nil { state.goal = highWatermark }
            state.hasDelivered = true
        }
    }

    var hasDelivered: Bool { state.withLock { $0.hasDelivered } }

    /// Whether the current stream has delivered all records that existed when it began.
    var isAtEnd: Bool {
        state.withLock { state in
            guard let goal = state.goal, case .offset(let offset) = state.start else { return true }
            return offset >= goal
        }
    }

    /// Runs the consumer's code and wraps its errors in `ConsumerBodyError`.
    func call<Value: Sendable>(_ body: () async throws -> Value) async throws -> Value {
        do {
            return try await body()
        } catch {
            throw ConsumerBodyError(underlying: error)
        }
    }
}

/// Something that the consumer's own code threw.
struct ConsumerBodyError: Error {
    var underlying: any Error
}

/// Why a stream ended without an error.
enum StreamOutcome: Sendable {
    /// The consumer stopped reading.
    case stopped
    /// The server closed it.
    case closed
}
