// Joins a connection's ``ReadSchedule`` to the tasks that read, to its event loop and to the node's budget.
import Cluster
import GRPCCore
import StrataProtocol
import Synchronization

/// The read slots of the streams that send records or files on one connection. Any thread may use it.
final class ReadSlots: Sendable {
    /// A connection's ``ReadSchedule/capacityBytes`` is an eighth of the share for answers, and at most this. When its
    /// streams hold that much, they take turns to read.
    static let capacityBytesMax: Int = 64 * 1024 * 1024
    /// How long a stream with a closed window may hold the bytes that another stream of its connection waits for. Then
    /// it is reset with INTERNAL_ERROR.
    static let blockSecondsMax: Int = 30

    fileprivate typealias Waiter = CheckedContinuation<Int?, Never>

    fileprivate struct State {
        var schedule: ReadSchedule
        var waiters: [Int32: Waiter] = [:]
    }

    fileprivate let memory: MemoryBudget
    fileprivate let capacityBytes: Int
    private let grant: MemoryGrant
    private let state: Mutex<State>

    init(in memory: MemoryBudget) {
        self.memory = memory
        capacityBytes = min(memory.shareBytes(of: .answers) / 8, Self.capacityBytesMax)
        grant = MemoryGrant(for: .answers, in: memory)
        state = Mutex(State(schedule: ReadSchedule(capacityBytes: capacityBytes)))
    }

    /// See ``ReadSchedule/checkBlocked()``.
    func checkBlocked() -> Bool { change { $0.schedule.checkBlocked() } }

    func add(_ id: Int32, window: ReadSchedule.Window, writes: ReadSlot.Writes) -> ReadSlot {
        change { $0.schedule.add(id, window: window) }
        return ReadSlot(id, writes: writes, in: self)
    }

    /// Only the connection's event loop calls it.
    /// - Parameter bytes: are being sent, and the session has not taken them from the window yet.
    func noteWindow(of stream: HTTP2Stream, in session: HTTP2Session, sending bytes: Int = 0) {
        guard stream.call.usesReadSlots else { return }
        var window = ReadSchedule.Window(of: stream, in: session)
        window.openBytes -= bytes
        change { $0.schedule.setWindow(window, of: stream.id) }
    }

    func noteWindows(in session: HTTP2Session) {
        for stream in session.streams.values { noteWindow(of: stream, in: session) }
    }

    /// Call it when the stream is closed, after ``ReadSlot/cancel()``.
    func remove(_ id: Int32) {
        change { state in
            state.schedule.remove(id)
            if state.waiters.isEmpty { state.waiters = [:] }
        }
    }

    /// Changes the state, then wakes the streams that get a slot.
    fileprivate func change<Value>(_ body: (inout State) -> Value) -> Value {
        var woken: [(waiter: Waiter, bytes: Int)] = []
        let value = state.withLock { state in
            state.schedule.isShortOfMemory = memory.availableBytes(for: .answers) < memory.shareBytes(of: .answers) / 2
            let value = body(&state)
            while let (id, bytes) = state.schedule.nextSlot() {
                if let waiter = state.waiters.removeValue(forKey: id) { woken.append((waiter, bytes)) }
            }
            let bytes = state.schedule.uncountedBytes
            grant.resize(to: bytes - bytes % MemoryBudget.smallBytesMax)
            return value
        }
        for (waiter, bytes) in woken { waiter.resume(returning: bytes) }
        return value
    }
}

extension ReadSchedule.Window {
    init(of stream: HTTP2Stream, in session: HTTP2Session) {
        self.init(
            sentBytes: stream.call.sentBytes, openBytes: session.sendWindow(of: stream),
            initialBytes: session.initialSendWindow)
    }
}

/// One stream's part of ``ReadSlots``. Its task waits for a slot, reads, reports the bytes that it keeps, writes, and
/// ends the slot.
final class ReadSlot: Sendable {
    /// How many messages a stream writes in one slot.
    enum Writes {
        /// The write returns at once, so that the copies of the message are freed. The stream waits for its next slot
        /// instead.
        case oneMessage
        case manyMessages

        /// Nil for a method that needs no slots.
        init?(path: String) {
            guard let writes = Self.byPath[path] else { return nil }
            self = writes
        }

        private static let byPath: [String: Writes] = [
            "/" + Strata_V1_LogBroker.Method.Consume.descriptor.fullyQualifiedMethod: .manyMessages,
            "/" + Strata_V1_LogBroker.Method.ConsumeBatches.descriptor.fullyQualifiedMethod: .oneMessage,
            "/" + Strata_V1_Backup.Method.CopyGroup.descriptor.fullyQualifiedMethod: .oneMessage,
        ]
    }

    /// The slot of the call that this task serves.
    static var current: ReadSlot {
        let window = ReadSchedule.Window(openBytes: .max / 2)
        return ofCall ?? ReadSlots(in: .unlimited).add(0, window: window, writes: .manyMessages)
    }

    @TaskLocal static var ofCall: ReadSlot?

    let writes: Writes
    private let id: Int32
    private let slots: ReadSlots
    private let writtenBytes: Atomic<Int> = Atomic(0)
    private let lastMessageBytes: Atomic<Int> = Atomic(0)
    private let isCancelled: Atomic<Bool> = Atomic(false)

    fileprivate init(_ id: Int32, writes: Writes, in slots: ReadSlots) {
        (self.id, self.writes, self.slots) = (id, writes, slots)
    }

    var memory: MemoryBudget { slots.memory }
    /// The most that one read should ask for.
    var bytesMax: Int { max(slots.capacityBytes, MemoryBudget.smallBytesMax) }
    /// Whether others wait for memory, so that the stream should not hold its records back.
    var isAwaited: Bool { memory.waitingCount(for: .answers) > 0 || slots.change { $0.schedule.hasWaiters } }

    /// Ends the previous slot, and waits for the next. The wait ends with the call, or with its client's reading.
    /// - Returns: the reserved bytes, which may be fewer or more than `bytes`; nil if the call is cancelled.
    func begin(for bytes: Int) async -> Int? {
        await withTaskCancellationHandler {
            await withCheckedContinuation { waiter in
                let isWaiting = slots.change { state in
                    end(in: &state)
                    // Asked under the lock: `cancel` either comes later, or has found no waiter.
                    guard !isCancelled.load(ordering: .sequentiallyConsistent) else { return false }
                    state.waiters[id] = waiter
                    state.schedule.ask(for: bytes, by: id)
                    return true
                }
                if !isWaiting { waiter.resume(returning: nil) }
            }
        } onCancel: {
            cancel()
        }
    }

    /// See ``ReadSchedule/keep(_:copiedBytes:by:)``.
    /// - Parameter copiedBytes: the bytes that the stream allocates in this slot, besides the bytes that the broker
    ///   counts.
    func keep(_ bytes: Int, copiedBytes: Int = 0) -> Bool {
        slots.change { $0.schedule.keep(bytes, copiedBytes: copiedBytes, by: id) }
    }

    func end() { slots.change { end(in: &$0) } }

    func noteWritten(bytes: Int) {
        writtenBytes.add(bytes, ordering: .relaxed)
        lastMessageBytes.store(bytes, ordering: .relaxed)
    }

    /// Ends the wait for a slot. The stream gets no further slot.
    func cancel() {
        isCancelled.store(true, ordering: .sequentiallyConsistent)
        let waiter: ReadSlots.Waiter? = slots.change { state in
            guard let waiter = state.waiters.removeValue(forKey: id) else { return nil }
            end(in: &state)
            return waiter
        }
        waiter?.resume(returning: nil)
    }

    private func end(in state: inout ReadSlots.State) {
        state.schedule.endSlot(
            of: id, writtenBytes: writtenBytes.load(ordering: .relaxed),
            lastMessageBytes: lastMessageBytes.load(ordering: .relaxed))
    }
}
