// One read over many partitions with one budget of bytes, and one wait for more records in any of them. A wait holds no
// records, and must never miss a batch that was committed after the read began.
package import Cluster
import Raft
import SegmentedLog
import Synchronization

/// Where a consumer reads one partition.
package struct FetchPosition: Hashable, Sendable {
    package let topic: String
    package let partition: UInt32
    package var offset: UInt64
    /// The bytes that this partition may contribute.
    package var maxBytes: Int
    /// Whether the reader is known to hide a transaction's marker from its application.
    package var skipsMarkers: Bool = true
    /// Whether the reader can take ``FetchedBatches/spans``.
    package var takesSpans: Bool = false
    package var replica: ReadReplica = .leader
    /// Set if this read repeats an earlier one, to that read's ``FetchedBatches/partitionID``. The batches are
    /// committed, so this node's replica returns them again whatever its role. The read waits until there is memory for
    /// all of `maxBytes`.
    package var repeatsReadOf: UInt64?

    package init(topic: String, partition: UInt32, offset: UInt64, maxBytes: Int) {
        (self.topic, self.partition, self.offset, self.maxBytes) = (topic, partition, offset, maxBytes)
    }
}

/// What a read over many partitions found.
package struct FetchedPartitions: Sendable {
    /// The answer for one position.
    package struct Part: Sendable {
        /// The term of the leader that this replica follows or is; nil if it can't serve the partition.
        package let term: UInt64?
        package let batches: Result<FetchedBatches, RequestError>
    }

    /// The replica that serves a position.
    struct Replica: Sendable {
        let local: Partition
        /// Its Raft term, which is ahead of its entries while its disk hangs.
        let term: UInt64
        let isLeader: Bool

        init(_ local: Partition, _ status: GroupStatus?) {
            (self.local, term, isLeader) = (local, status?.term ?? 0, status?.role == .leader)
        }
    }

    /// A partition with its readable bytes before it was read.
    fileprivate typealias Mark = (partition: Partition, bytes: Int)

    /// The most batches that one fetch reads and then finds too large for its limit. Each has cost a read, so the later
    /// partitions are answered without records.
    static let missesMax: Int = 8

    /// In the order of the positions.
    package private(set) var parts: [Part] = []
    /// The bytes of all batches.
    package private(set) var byteCount: Int = 0
    /// The memory that the batches take.
    private(set) var heldBytes: Int = 0
    /// Counts the batches against the node's memory; nil if they are few. Keep it for as long as the batches.
    package internal(set) var grant: MemoryGrant?
    /// Whether committed records were left out. The consumer should then ask again, and not wait.
    package private(set) var isCut: Bool = false
    /// In the order of the positions; nil where this node serves no partition.
    private var marks: [Mark?] = []
    private var isolation: Isolation = .uncommitted
    private var missCount: Int = 0
    private var traffic: [(counters: TopicCounters, records: UInt64, bytes: Int)] = []
    /// Whether a read of ``Source/memory(maxBytes:)`` has given up. Its parts must not be used then.
    private(set) var needsDisk: Bool = false
    /// The reads that the consumer will ask for next.
    private(set) var nextReads: [(place: ReadsAhead.Place, read: SegmentedLog.OffsetRead)] = []

    /// Where a read looks for batches. `maxBytes` counts those of all partitions together.
    enum Source {
        /// It reads only the partitions' offsets.
        case none
        /// It never blocks, and gives up unless it finds all batches.
        case memory(maxBytes: Int)
        case disk(maxBytes: Int, ReadsAhead)
    }

    package init(failing count: Int, with error: RequestError) {
        parts = Array(repeating: Part(term: nil, batches: .failure(error)), count: count)
        marks = Array(repeating: nil, count: count)
    }

    /// - Parameters:
    ///   - pool: keeps the next batches of the partitions that were read to their end.
    ///   - confirmed: the partitions whose leader a majority has confirmed. Only these know their end.
    init(
        reading sources: [Result<Replica, RequestError>], at positions: [FetchPosition], from origin: Source,
        isolation: Isolation, confirmed: Set<GroupID>, pool: RecentBatchPool,
        damaged: (GroupID, SegmentedLogError) -> Void
    ) {
        self.isolation = isolation
        var windows = Self.windows(sources, positions, isolation, from: origin)
        parts.reserveCapacity(positions.count)
        marks.reserveCapacity(positions.count)
        for (source, position) in zip(sources, positions) where !needsDisk {
            let window = windows.removeValue(forKey: parts.count)
            switch source {
            case .failure(let error):
                marks.append(nil)
                parts.append(Part(term: nil, batches: .failure(error)))
            case .success(let replica):
                let local = replica.local
                marks.append((local, local.readableBytes(for: isolation)))
                let batches = Result { () throws(RequestError) in
                    let found = try read(local, at: position, from: origin, window, damaged)
                    if found.nextOffset >= found.end(for: isolation) { local.recent.follow(in: pool) }
                    guard confirmed.contains(local.group), local.isBeyondLog(position.offset) else { return found }
                    throw local.outside(position.offset, found)
                }
                parts.append(Part(term: max(local.appliedTerm, replica.term), batches: batches))
            }
        }
    }

    /// Collects the windows that were read ahead. If the backend gains from it, reads the others all at once.
    /// - Returns: the windows by the place of their partitions.
    private static func windows(
        _ sources: [Result<Replica, RequestError>], _ positions: [FetchPosition], _ isolation: Isolation,
        from origin: Source
    ) -> [Int: ReadWindow] {
        guard case .disk(var left, let ahead) = origin else { return [:] }
        var windows: [Int: ReadWindow] = [:]
        var (places, reads): ([Int], [SegmentedLog.OffsetRead]) = ([], [])
        for (place, (source, position)) in zip(sources, positions).enumerated() where left > 0 {
            guard let local = try? source.get().local, position.offset < local.end(for: isolation),
                position.offset >= local.baseEnd, !local.recent.holds(position.offset)
            else { continue }
            if let window = ahead.window(at: ReadsAhead.Place(group: local.group, offset: position.offset)) {
                windows[place] = window
                left -= max(position.maxBytes, 0)
            } else if local.log.gainsFromBatches {
                places.append(place)
                reads.append(SegmentedLog.OffsetRead(local.log, from: position.offset, maxBytes: position.maxBytes))
            }
        }
        for (place, window) in zip(places, SegmentedLog.windows(for: reads, bytesMax: left)) { windows[place] = window }
        return windows
    }

    private mutating func read(
        _ local: Partition, at position: FetchPosition, from origin: Source, _ window: ReadWindow?,
        _ damaged: (GroupID, SegmentedLogError) -> Void
    ) throws(RequestError) -> FetchedBatches {
        let offset = position.offset
        let known: PartitionOffsets? = if case .disk = origin { try local.readOffsets() } else { local.knownOffsets }
        guard let offsets = known else {
            if case .memory = origin { needsDisk = true }
            throw .unavailable("\(local.title) is reading its transactions; try again")
        }
        var found = try local.emptyBatches(at: offset, in: offsets)
        guard offset < found.end(for: isolation) else { return found }
        func manner(budget: Int, mayExceed: Bool) -> Partition.ReadManner {
            Partition.ReadManner(
                maxBytes: max(min(budget - byteCount, position.maxBytes), 0), mayExceed: mayExceed,
                isolation: isolation, keepsHoles: true, skipsMarkers: position.skipsMarkers,
                takesSpans: position.takesSpans && position.repeatsReadOf == nil)
        }
        switch origin {
        case .memory(let budget):
            let isRead = local.readRecent(into: &found, manner(budget: budget, mayExceed: false))
            needsDisk = !isRead || found.nextOffset < found.end(for: isolation)
            count(found, at: position, of: local)
        case .disk(let budget, _) where byteCount == 0 || byteCount < budget && missCount < Self.missesMax:
            let manner = manner(budget: budget, mayExceed: byteCount == 0)
            found = try local.read(from: offset, manner, window: window) { damaged(local.group, $0) }
            count(found, at: position, of: local)
            if position.repeatsReadOf == nil, found.nextOffset > offset,
                let next = local.readAhead(from: found.nextOffset, maxBytes: manner.maxBytes)
            {
                nextReads.append(next)
            }
        case .disk, .none: break
        }
        if found.nextOffset < found.end(for: isolation) { isCut = true }
        return found
    }

    private mutating func count(_ found: FetchedBatches, at position: FetchPosition, of local: Partition) {
        let (bytes, offset, maxBytes) = (found.byteCount, position.offset, position.maxBytes)
        byteCount += bytes
        heldBytes += found.spans.isEmpty ? found.bytes.capacity : max(bytes, min(2 * bytes, maxBytes))
        traffic.append((local.counters, found.recordCount ?? found.nextOffset - offset, bytes))
        if bytes == 0 { missCount += 1 }
    }

    /// Adds the batches to their topics' metrics. A read that is dropped for a larger one does not count.
    package func countAsConsumed() {
        for (counters, records, bytes) in traffic { counters.countConsumed(records: records, bytes: bytes) }
    }

    /// Frees the batches before a wait. Their parts then count among the ``outdatedPlaces``.
    package mutating func dropBatches() {
        (traffic, grant) = ([], nil)
        guard byteCount > 0 else { return }
        for place in parts.indices where (try? parts[place].batches.get().byteCount) ?? 0 > 0 {
            parts[place] = Part(term: nil, batches: .failure(.noMemoryForReads))
        }
    }

    /// The places of the parts that have failed or were dropped, or whose partitions have got records since the read.
    package var outdatedPlaces: [Int] {
        parts.indices.filter { place in
            guard case .success = parts[place].batches, let mark = marks[place] else { return true }
            return mark.partition.readableBytes(for: isolation) != mark.bytes
        }
    }

    /// Joins this read with a later one of its ``outdatedPlaces``.
    package func updated(at places: [Int], by later: FetchedPartitions) -> FetchedPartitions {
        assert(places.count == later.parts.count, "each place was read again")
        var (all, result) = (self, later)
        for (index, place) in places.enumerated() {
            (all.parts[place], all.marks[place]) = (later.parts[index], later.marks[index])
        }
        (result.parts, result.marks) = (all.parts, all.marks)
        return result
    }

    /// Calls `ready` once, on any thread, when the partitions have together committed `bytes` since they were read, or
    /// one of them has left this node. The caller must cancel the wait, at the latest when its own time is over.
    package func wait(forBytes bytes: Int, ready: @escaping @Sendable () -> Void) -> RecordWait {
        RecordWait(marks.compactMap(\.self), isolation, bytes: bytes, ready: ready)
    }
}

/// A wait for new records in any of several partitions.
package final class RecordWait: Sendable {
    let isolation: Isolation
    private let partitions: [Partition]
    private let state: Mutex<(missing: Int, ready: (@Sendable () -> Void)?)>

    fileprivate init(
        _ marks: [FetchedPartitions.Mark], _ isolation: Isolation, bytes: Int,
        ready: @escaping @Sendable () -> Void
    ) {
        self.isolation = isolation
        partitions = marks.map(\.partition)
        state = Mutex((max(bytes, 1), ready))
        for (partition, seen) in marks {
            if let announced = partition.add(self) { note(bytes: announced - seen) }
        }
    }

    /// Counts newly committed bytes. They are negative for bytes that the read saw before they were announced.
    func note(bytes: Int) {
        let ready: (@Sendable () -> Void)? = state.withLock { state in
            guard state.ready != nil else { return nil }
            guard bytes < state.missing else { return state.ready.take() }
            state.missing -= bytes
            return nil
        }
        ready?()
    }

    /// Takes the wait out of its partitions. `ready` is not called afterwards, unless its call has begun.
    package func cancel() {
        state.withLock { $0.ready = nil }
        for partition in partitions { partition.remove(self) }
    }
}
