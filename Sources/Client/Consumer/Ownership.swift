// Tracks a member's partitions, its position in each, and when its ownership expires. Every record passes through here,
// so that none is delivered from a partition that another member may own. This type makes no network calls.
internal import Synchronization

final class Ownership: Sendable {
    fileprivate struct Slot {
        /// Buffered records; those from `taken` on are not delivered yet.
        var records: [IncomingRecord] = []
        var taken = 0
        /// The offset after the last processed record, and the committed offset.
        var processed: UInt64?
        var committed: UInt64?
        /// Where reading began, if the group had no offset. It is committed while no record is processed.
        var start: UInt64?
        /// Whether the group's committed offset has been fetched. The partition is then called "placed".
        var isPlaced = false
        /// The newest offsets that are known to hold no records. A commit goes past them.
        var hole: Range<UInt64>?
        /// Set by a rewind, until the partition is placed again.
        var isRewound: Bool = false
        /// The `start` before that rewind.
        var earlierStart: UInt64?
        /// Why the partition can't be read at the moment.
        var problem: ClientError?
        /// The partition moves to another member, so no more records are delivered.
        var isRevoked = false
        var reading: Task<Void, Never>?
        var giver: CheckedContinuation<Void, Never>?

        var waiting: Int { records.count - taken }
        var hasUncommitted: Bool { processed != nil && processed != committed }
        var unstoredStart: UInt64? { processed == nil && committed == nil ? start : nil }
    }

    fileprivate struct State {
        var slots: [OwnedPartition: Slot] = [:]
        /// The round-robin order of delivery, so that no partition starves.
        var order: [OwnedPartition] = []
        var cursor = 0
        /// The record that the reader is processing.
        var current: (partition: OwnedPartition, offset: UInt64)?
        /// Partitions were lost while they had delivered but uncommitted records.
        var hasLostRecords = false
        /// The end of the session. Until then no other member reads these partitions.
        var end: ClientClock.Instant?
        /// The deadline for releasing revoked partitions.
        var revocationEnd: ClientClock.Instant?
        var taker: CheckedContinuation<Void, Never>?
        var failure: ClientError?
        var isClosed = false
        /// The heartbeat loop, while it waits in `waitForReader(_:)`.
        var waiter: CheckedContinuation<Void, Never>?
        var mustReport = false
        /// A revoked partition is released only once its processed records are committed.
        var keepsUncommitted: Bool = false
    }

    private let recordsMax: Int
    private let clock: ClientClock
    private let state = Mutex(State())

    /// - Parameter recordsMax: the most buffered records per partition.
    init(recordsMax: Int, clock: ClientClock) {
        self.recordsMax = max(recordsMax, 1)
        self.clock = clock
    }

    // MARK: the reader

    fileprivate enum Step {
        case deliver(ConsumedRecord, giver: CheckedContinuation<Void, Never>?)
        case wait
        case end(ClientError?)
    }

    /// The next record; the one before counts as processed. Nil after ``close()`` or when the task is cancelled.
    func next() async throws(ClientError) -> ConsumedRecord? {
        finishCurrent()
        while !Task.isCancelled {
            switch state.withLock({ $0.next(at: clock.now, recordsMax) }) {
            case .deliver(let record, let giver):
                giver?.resume()
                return record
            case .end(let error?): throw error
            case .end(nil): return nil
            case .wait: break
            }
            await withTaskCancellationHandler {
                await withCheckedContinuation { continuation in
                    let goesOn = state.withLock { state in
                        if state.isClosed || state.failure != nil || Task.isCancelled || state.canDeliver(at: clock.now)
                        {
                            return true
                        }
                        state.taker = continuation
                        return false
                    }
                    if goesOn { continuation.resume() }
                }
            } onCancel: {
                wakeTaker()
            }
        }
        return nil
    }

    /// Like `next()`, but does not wait. Returns nil if no record is buffered.
    func nextIfBuffered() -> ConsumedRecord? {
        finishCurrent()
        guard case .deliver(let record, let giver) = state.withLock({ $0.next(at: clock.now, recordsMax) }) else {
            return nil
        }
        giver?.resume()
        return record
    }

    /// Counts the current record as processed.
    func finishCurrent() {
        let waiter = state.withLock { state -> CheckedContinuation<Void, Never>? in
            guard let (partition, offset) = state.current else { return nil }
            state.current = nil
            state.slots[partition]?.processed = offset + 1
            guard state.slots[partition]?.isRevoked == true else { return nil }
            state.mustReport = true
            defer { state.waiter = nil }
            return state.waiter
        }
        waiter?.resume()
    }

    private func wakeTaker() {
        state.withLock { state in
            defer { state.taker = nil }
            return state.taker
        }?.resume()
    }

    // MARK: the fetching tasks

    /// Enqueues a record. Waits while the partition's buffer is full.
    /// - Returns: false when the partition is no longer owned.
    func offer(_ record: IncomingRecord, of partition: OwnedPartition) async -> Bool {
        // A cancelled task must not fill the slot of a later assignment.
        while !Task.isCancelled {
            let (answer, taker) = state.withLock { state -> (Bool?, CheckedContinuation<Void, Never>?) in
                guard !Task.isCancelled, let waiting = state.waiting(of: partition) else { return (false, nil) }
                guard waiting < recordsMax else { return (nil, nil) }
                state.slots[partition]?.records.append(record)
                defer { state.taker = nil }
                return (true, state.taker)
            }
            taker?.resume()
            if let answer { return answer }
            await withCheckedContinuation { continuation in
                let goesOn = state.withLock { state in
                    guard let waiting = state.waiting(of: partition), waiting >= recordsMax else { return true }
                    state.slots[partition]?.giver = continuation
                    return false
                }
                if goesOn { continuation.resume() }
            }
        }
        return false
    }

    /// Sets where reading begins in a partition. It has no effect once the group has an offset.
    func noteStart(of partition: OwnedPartition, at offset: UInt64) {
        state.withLock { state in
            guard state.slots[partition]?.isPlaced == true, state.waiting(of: partition) != nil else { return }
            state.slots[partition]?.start = offset
        }
    }

    /// Records a range of offsets that hold no records. Nil forgets the known range.
    func noteHole(of partition: OwnedPartition, _ hole: Range<UInt64>?) {
        state.withLock { state in
            guard state.slots[partition]?.isPlaced == true, state.waiting(of: partition) != nil else { return }
            let known = state.slots[partition]?.hole
            state.slots[partition]?.hole = hole.map { hole in
                known.flatMap { $0.overlaps(hole) || $0.upperBound == hole.lowerBound ? $0 : nil }
                    .map { min($0.lowerBound, hole.lowerBound)..<max($0.upperBound, hole.upperBound) } ?? hole
            }
        }
    }

    /// Sets why a partition can't be read; nil when it can again.
    func noteProblem(of partition: OwnedPartition, _ problem: ClientError?) {
        state.withLock { $0.slots[partition]?.problem = problem }
    }

    /// The problems of the partitions being read, in their order.
    var problems: [ClientError] {
        state.withLock { state in
            state.order.compactMap { state.slots[$0].flatMap { $0.isRevoked ? nil : $0.problem } }
        }
    }

    // MARK: the group

    /// Adopts an assignment from the coordinator.
    /// - Parameters:
    ///   - end: the end of the session.
    ///   - revocationEnd: the deadline for releasing the partitions that are no longer assigned.
    /// - Returns: the partitions that are not placed yet, which the caller must begin to fetch.
    func assign(
        _ partitions: Set<OwnedPartition>, until end: ClientClock.Instant, revocationEnd: ClientClock.Instant
    ) -> [OwnedPartition] {
        let (new, idle, taker) = state.withLock { state in
            state.end = max(state.end ?? end, end)
            var idle: [Slot] = []
            for partition in state.slots.keys where !partitions.contains(partition) {
                guard state.slots[partition]?.isRevoked == false else { continue }
                state.revocationEnd = min(state.revocationEnd ?? revocationEnd, revocationEnd)
                idle += state.revoke(partition)
            }
            for partition in partitions where state.slots[partition] == nil { state.slots[partition] = Slot() }
            let new = state.slots.filter { !$0.value.isPlaced && !$0.value.isRevoked }.keys.sorted()
            state.order = state.slots.keys.sorted()
            defer { state.taker = nil }
            return (new, idle, state.taker)
        }
        for slot in idle { slot.stop() }
        taker?.resume()
        return new
    }

    /// Registers a partition's committed offset, and where reading begins if there is none and that is known.
    /// - Returns: where reading resumes; nil if it has not begun before.
    @discardableResult
    func place(_ partition: OwnedPartition, committed: UInt64?, start: UInt64?) -> UInt64? {
        state.withLock { state in
            let earlier = state.slots[partition]?.earlierStart.take()
            state.slots[partition]?.isRewound = false
            state.slots[partition]?.committed = committed
            state.slots[partition]?.start = earlier ?? start
            state.slots[partition]?.isPlaced = true
            return committed ?? earlier
        }
    }

    /// Registers a partition's fetching task, so that it can be cancelled.
    func begin(_ partition: OwnedPartition, _ reading: Task<Void, Never>) {
        let isOwned = state.withLock { state in
            guard state.waiting(of: partition) != nil else { return false }
            state.slots[partition]?.reading = reading
            return true
        }
        if !isOwned { reading.cancel() }
    }

    /// Whether the session or the revocation deadline has expired, so that other members may own the partitions.
    var isOver: Bool { state.withLock { $0.isOver(at: clock.now) } }

    /// Whether the reader is done with any revoked partition.
    var hasRevoked: Bool {
        state.withLock { !$0.releasable.isEmpty }
    }

    /// Releases the revoked partitions that the reader is done with. Commit first.
    func dropRevoked() {
        state.withLock { state in
            let gone = state.releasable
            state.noteLoss(of: gone)
            for partition in gone { state.slots[partition] = nil }
            state.order = state.slots.keys.sorted()
            if !state.slots.values.contains(where: \.isRevoked) { state.revocationEnd = nil }
            state.mustReport = false
        }
    }

    /// Drops all partitions at once.
    func loseAll() {
        let slots = state.withLock { state in
            let slots = Array(state.slots.values)
            state.noteLoss(of: Array(state.slots.keys))
            state.slots = [:]
            state.order = []
            state.current = nil
            state.end = nil
            state.revocationEnd = nil
            state.mustReport = false
            return slots
        }
        for slot in slots { slot.stop() }
    }

    /// All owned partitions, sorted, including revoked ones that are not released yet.
    var all: [OwnedPartition] { state.withLock { $0.slots.keys.sorted() } }
    /// The partitions being read; empty once the ownership has expired.
    var assigned: [OwnedPartition] {
        state.withLock { state in
            state.isOver(at: clock.now) ? [] : state.slots.filter { !$0.value.isRevoked }.keys.sorted()
        }
    }

    // MARK: offsets

    /// The processed offsets that are not committed yet, and the `unstoredStarts`.
    /// - Parameter includesCurrent: counts the current record as processed.
    func uncommitted(includesCurrent: Bool) -> [OwnedPartition: UInt64] {
        state.withLock { state in
            if includesCurrent, let (partition, offset) = state.current {
                state.slots[partition]?.processed = offset + 1
            }
            var offsets: [OwnedPartition: UInt64] = [:]
            for partition in state.order {
                guard let slot = state.slots[partition], var offset = slot.processed ?? slot.committed ?? slot.start
                else { continue }
                if let hole = slot.hole, hole.contains(offset) {
                    if state.current?.partition == partition, state.current?.offset ?? .max < offset {
                        state.current?.offset = hole.upperBound - 1
                    }
                    offset = hole.upperBound
                    if slot.processed != nil { state.slots[partition]?.processed = offset }
                }
                if offset != slot.committed { offsets[partition] = offset }
            }
            return offsets
        }
    }

    /// Where reading began in the partitions that have neither an offset nor a processed record.
    var unstoredStarts: [OwnedPartition: UInt64] { state.withLock { $0.slots.compactMapValues(\.unstoredStart) } }

    /// Returns and clears `hasLostRecords`.
    func takeLoss() -> Bool {
        state.withLock { state in
            defer { state.hasLostRecords = false }
            return state.hasLostRecords
        }
    }

    func noteCommitted(_ offsets: [OwnedPartition: UInt64]) {
        state.withLock { state -> CheckedContinuation<Void, Never>? in
            for (partition, offset) in offsets { state.slots[partition]?.committed = offset }
            guard state.keepsUncommitted, !state.releasable.isEmpty else { return nil }
            state.mustReport = true
            return state.waiter.take()
        }?.resume()
    }

    func keepUncommitted() { state.withLock { $0.keepsUncommitted = true } }

    /// Forgets the delivered records that are not committed. Their partitions are placed again.
    func rewind() {
        finishCurrent()
        let old = state.withLock { state in
            let old = state.slots.filter { $0.value.hasUncommitted }
            for (partition, slot) in old {
                state.slots[partition] = Slot(
                    isPlaced: true, isRewound: true, earlierStart: slot.start, isRevoked: slot.isRevoked)
            }
            state.hasLostRecords = false
            return old
        }
        // The old readers are cancelled before new ones can begin.
        for slot in old.values { slot.stop() }
        state.withLock { state -> CheckedContinuation<Void, Never>? in
            for partition in old.keys where state.slots[partition]?.isRewound == true {
                state.slots[partition]?.isPlaced = false
                state.mustReport = true
            }
            return state.mustReport ? state.waiter.take() : nil
        }?.resume()
    }

    // MARK: the end

    /// Waits until the reader is done with a revoked partition, at most for `duration`.
    func waitForReader(_ duration: Duration) async {
        let deadline = clock.now + duration
        let timer = Task {
            guard (try? await clock.sleep(until: deadline)) != nil else { return }
            wakeWaiter()
        }
        defer { timer.cancel() }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let goesOn = state.withLock { state in
                    // The timer may have fired before this waiter is registered.
                    let isOver = Task.isCancelled || clock.now >= deadline
                    if state.mustReport || state.isClosed || isOver { return true }
                    state.waiter = continuation
                    return false
                }
                if goesOn { continuation.resume() }
            }
        } onCancel: {
            wakeWaiter()
        }
        state.withLock { $0.mustReport = false }
    }

    private func wakeWaiter() {
        state.withLock { state in
            defer { state.waiter = nil }
            return state.waiter
        }?.resume()
    }

    /// Makes every later `next()` throw, unless its task is cancelled. The first error wins.
    func fail(_ error: ClientError) {
        state.withLock { $0.failure = $0.failure ?? error }
        wakeTaker()
    }

    /// No record is delivered any more.
    func close() {
        state.withLock { $0.isClosed = true }
        wakeTaker()
        wakeWaiter()
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }
}

extension Ownership.Slot {
    fileprivate func stop() {
        reading?.cancel()
        giver?.resume()
    }
}

extension Ownership.State {
    fileprivate func isOver(at now: ClientClock.Instant) -> Bool {
        guard let end else { return false }
        return now >= min(end, revocationEnd ?? end)
    }

    /// The number of buffered records; nil if the partition is revoked, rewound or not owned. It does not return the
    /// slot, because changing a slot while a copy exists would copy all its records.
    fileprivate func waiting(of partition: OwnedPartition) -> Int? {
        slots[partition].flatMap { $0.isRevoked || $0.isRewound ? nil : $0.waiting }
    }

    /// The revoked partitions that the reader is done with.
    fileprivate var releasable: [OwnedPartition] {
        slots.compactMap { partition, slot in
            let isInUse = current?.partition == partition || keepsUncommitted && slot.hasUncommitted
            return slot.isRevoked && !isInUse ? partition : nil
        }
    }

    fileprivate func canDeliver(at now: ClientClock.Instant) -> Bool {
        !isOver(at: now) && slots.values.contains { !$0.isRevoked && $0.waiting > 0 }
    }

    fileprivate mutating func next(at now: ClientClock.Instant, _ recordsMax: Int) -> Ownership.Step {
        if let failure { return .end(failure) }
        if isClosed { return .end(nil) }
        guard !isOver(at: now) else { return .wait }
        for _ in order.indices {
            cursor = cursor + 1 < order.count ? cursor + 1 : 0
            let partition = order[cursor]
            guard var slot = slots[partition], !slot.isRevoked, slot.waiting > 0 else { continue }
            // Remove the slot while changing it, so that its records are not copied.
            slots[partition] = nil
            let record = slot.records[slot.taken]
            slot.taken += 1
            var giver: CheckedContinuation<Void, Never>?
            if slot.taken == slot.records.count || slot.taken > recordsMax {
                slot.records.removeFirst(slot.taken)
                slot.taken = 0
            }
            if slot.waiting <= recordsMax / 2 {
                giver = slot.giver
                slot.giver = nil
            }
            slots[partition] = slot
            current = (partition, record.offset)
            return .deliver(ConsumedRecord(topic: partition.topic, record: record), giver: giver)
        }
        return .wait
    }

    fileprivate mutating func noteLoss(of partitions: [OwnedPartition]) {
        let isLoss = partitions.contains { partition in
            guard let slot = slots[partition] else { return false }
            let processed = current?.partition == partition ? current.map { $0.offset + 1 } : slot.processed
            return processed != nil && processed != slot.committed
        }
        if isLoss { hasLostRecords = true }
    }

    /// Stops the delivery of a partition.
    /// - Returns: the old slot, which the caller must stop.
    fileprivate mutating func revoke(_ partition: OwnedPartition) -> [Ownership.Slot] {
        guard let slot = slots[partition] else { return [] }
        slots[partition]?.isRevoked = true
        slots[partition]?.records = []
        slots[partition]?.taken = 0
        slots[partition]?.giver = nil
        slots[partition]?.reading = nil
        return [slot]
    }
}
