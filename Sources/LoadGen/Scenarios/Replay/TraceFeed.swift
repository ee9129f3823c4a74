// Reads a trace on its own thread, a bounded distance ahead of the replay, and gives each operation its exact time.
import Base
import Dispatch
import LoadCore
import Synchronization

/// Spreads the operations of each whole second evenly over it.
struct TraceTimes {
    private let reader: TraceReader
    private let survey: TraceSurvey
    /// The current second, and how many of its operations have been returned.
    private var second: (start: UInt64, passed: Int) = (0, 0)

    init(_ reader: TraceReader, _ survey: TraceSurvey) { (self.reader, self.survey) = (reader, survey) }

    /// Nil at the end of what was surveyed.
    mutating func next() throws(LoadGenError) -> TraceOperation? {
        guard var operation = try reader.next() else { return nil }
        if survey.hasWholeSeconds {
            if second.start != operation.nanoseconds { second = (operation.nanoseconds, 0) }
            let count = survey.operationsBySecond[second.start] ?? 1
            operation.nanoseconds += UInt64((Double(min(second.passed, count - 1)) / Double(count) * 1e9).rounded())
            second.passed += 1
        }
        return operation.nanoseconds < survey.nanoseconds ? operation : nil
    }
}

/// One thread takes the operations, and must call ``stop()`` at the end.
final class TraceFeed {
    /// An empty chunk is the end.
    private typealias Chunk = Result<[TraceOperation], LoadGenError>

    private final class Queue: Sendable {
        let chunks: Mutex<[Chunk]> = Mutex([])
        let isStopped: Atomic<Bool> = Atomic(false)
        let filled: DispatchSemaphore = DispatchSemaphore(value: 0)
        let free: DispatchSemaphore = DispatchSemaphore(value: 0)
    }

    /// Unchecked: after the start, only the feed's thread touches it.
    private struct Source: @unchecked Sendable {
        var times: TraceTimes
    }

    /// The most chunks that are read ahead; then the reading waits. They hold 16,384 operations, which is over a tenth
    /// of a second of what one thread can send.
    private static let chunksMax: Int = 64
    private static let chunkOperations: Int = 256
    private static let waitSecondsMax: Double = 60

    /// How long the replay has waited for the file, after the first operation.
    private(set) var waitedSeconds: Double = 0
    private let queue: Queue
    private let thread: WorkerThread
    private var current: ArraySlice<TraceOperation> = []
    private var hasBegun: Bool = false

    init(_ times: TraceTimes) {
        let (queue, source) = (Queue(), Source(times: times))
        self.queue = queue
        for _ in 0..<Self.chunksMax { queue.free.signal() }
        thread = WorkerThread(name: "trace") {
            var times = source.times
            while !queue.isStopped.load(ordering: .relaxed) {
                guard queue.free.wait(timeout: .now() + 1) == .success else { continue }
                let chunk = Self.chunk(from: &times)
                queue.chunks.withLock { $0.append(chunk) }
                queue.filled.signal()
                guard case .success(let operations) = chunk, !operations.isEmpty else { return }
            }
        }
    }

    private static func chunk(from times: inout TraceTimes) -> Chunk {
        var operations: [TraceOperation] = []
        do throws(LoadGenError) {
            while operations.count < chunkOperations, let operation = try times.next() { operations.append(operation) }
        } catch {
            return .failure(.failed("the trace has changed since the run began: \(error)"))
        }
        return .success(operations)
    }

    /// Waits if the reading is behind. Don't call it again after nil or an error.
    func next() throws(LoadGenError) -> TraceOperation? {
        if let operation = current.popFirst() { return operation }
        let began = MonotonicClock.now()
        guard queue.filled.wait(timeout: .now() + Self.waitSecondsMax) == .success else {
            throw .failed("the trace's file gave no operation for a minute")
        }
        if hasBegun { waitedSeconds += MonotonicClock.seconds(from: began, to: MonotonicClock.now()) }
        hasBegun = true
        current = try queue.chunks.withLock { $0.removeFirst() }.get()[...]
        queue.free.signal()
        return current.popFirst()
    }

    func stop() {
        queue.isStopped.store(true, ordering: .relaxed)
        queue.free.signal()
        _ = thread.join(seconds: Self.waitSecondsMax)
    }
}
