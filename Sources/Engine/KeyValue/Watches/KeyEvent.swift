// What a watch asks for, and what it is told.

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
}

/// The changes that a watch is about.
package struct WatchQuery: Hashable, Sendable {
    package var range: KeyRange
    /// The first revision to report; nil for the changes from now on. One in the future waits.
    package var from: UInt64?
    /// Needs history.
    package var returnsPrevious: Bool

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

    package init(events: [KeyEvent], revision: UInt64) {
        self.events = events
        self.revision = revision
    }
}
