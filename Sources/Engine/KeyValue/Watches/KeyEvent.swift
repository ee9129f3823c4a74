// The query of a watch, and the events that it receives.
import Cluster

/// One change of one key.
package struct KeyEvent: Hashable, Sendable {
    package enum Kind: UInt8, Sendable { case put, delete }

    package var kind: Kind
    /// For a deletion, only the key, with the deletion's revision as `modRevision`.
    package var record: KeyRecord
    /// On request, the record that the change replaced.
    package var previous: KeyRecord?

    package init(_ kind: Kind, _ record: KeyRecord, previous: KeyRecord? = nil) {
        self.kind = kind
        self.record = record
        self.previous = previous
    }

    /// Whether the event is a put that creates its key. Only known with history.
    package var isCreation: Bool { kind == .put && record.createRevision == record.modRevision }

    /// Whether the event creates a key that was deleted in the same revision, or had expired.
    fileprivate var isRecreation: Bool { isCreation && previous?.modRevision ?? .max < record.modRevision }

    /// The memory of the event in a list, with the headers of its arrays.
    var memoryBytes: Int {
        MemoryLayout<KeyEvent>.stride + record.key.count + record.value.count + (previous?.value.count ?? 0) + 96
    }
}

extension [KeyEvent] {
    /// Whether ``shown(to:)`` adds a deletion.
    func gainsDeletion(for query: WatchQuery) -> Bool { query.splitsRecreations && contains(where: \.isRecreation) }

    /// The events as a watch has asked for them. They must have the records that they replaced.
    func shown(to query: WatchQuery) -> [KeyEvent] {
        var events = self
        if gainsDeletion(for: query) {
            events = flatMap { event -> [KeyEvent] in
                guard event.isRecreation else { return [event] }
                let deleted = KeyRecord(key: event.record.key, modRevision: event.record.modRevision)
                return [KeyEvent(.delete, deleted, previous: event.previous), KeyEvent(.put, event.record)]
            }
        }
        return query.returnsPrevious ? events : events.withoutPrevious
    }

    var withoutPrevious: [KeyEvent] {
        contains { $0.previous != nil } ? map { KeyEvent($0.kind, $0.record) } : self
    }
}

/// The changes that a watch is about.
package struct WatchQuery: Hashable, Sendable {
    package var range: KeyRange
    /// The first revision to report; nil for the changes from now on. One in the future waits.
    package var from: UInt64?
    /// Needs history.
    package var returnsPrevious: Bool
    /// The store keeps one change for a key in a revision. With this, a key that is deleted and put again gives a
    /// deletion and a put, as in etcd. It has no effect without history.
    package var splitsRecreations: Bool = false

    package init(_ range: KeyRange, from: UInt64? = nil, returnsPrevious: Bool = false) {
        self.range = range
        self.from = from
        self.returnsPrevious = returnsPrevious
    }
}

/// A watch's next events. A revision is never split over two batches.
package struct WatchBatch: Hashable, Sendable {
    package var events: [KeyEvent]
    /// The watch has now seen everything through this revision, so a client resumes at the one after it.
    package var revision: UInt64
    /// Counts the events of a large batch for as long as anybody has it.
    var grant: MemoryGrant?

    package init(events: [KeyEvent], revision: UInt64) {
        self.events = events
        self.revision = revision
    }

    package static func == (left: WatchBatch, right: WatchBatch) -> Bool {
        left.revision == right.revision && left.events == right.events
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(revision) }
}

extension MemoryBudget {
    /// The size after which the batch of a watch that is behind ends. Without memory, watches go on in small steps.
    var watchBatchBytes: Int {
        availableBytes(for: .changes) >= WatchLimits.batchBytes ? WatchLimits.batchBytes : WatchLimits.smallBatchBytes
    }

    /// Counts events; nil if they are few.
    func grant(for events: some Sequence<KeyEvent>) -> MemoryGrant? {
        let bytes = events.reduce(0) { $0 + $1.memoryBytes }
        return bytes > Self.smallBytesMax ? MemoryGrant(bytes, for: .changes, in: self) : nil
    }
}
