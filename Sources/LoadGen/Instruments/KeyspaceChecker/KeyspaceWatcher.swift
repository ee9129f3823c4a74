// A client that watches all keys of a workload, and resumes by revision on whichever member it reaches.

/// The events that one watcher received, and the revision at which it resumes.
package struct KeyspaceWatcher: Sendable {
    /// One change of one key.
    package struct Event: Hashable, Sendable {
        package var key: String
        /// Nil for a deletion.
        package var value: String?
        package var revision: UInt64
        /// When it arrived.
        package var time: UInt64

        package init(_ key: String, _ value: String?, revision: UInt64, time: UInt64) {
            self.key = key
            self.value = value
            self.revision = revision
            self.time = time
        }
    }

    /// Revisions of which the watcher must have seen every change, however often it reconnected.
    package struct Span: Sendable {
        package var revisions: Range<UInt64>
        package var events: [Event] = []
    }

    /// Never empty. A new one begins when no member has the events that would continue the last.
    package private(set) var spans: [Span]
    /// The oldest revision of each member that refused to resume since the last progress.
    private var oldestRevisions: [UInt64] = []

    package init(from revision: UInt64) {
        spans = [Span(revisions: revision..<revision)]
    }

    /// The revision at which to resume.
    package var next: UInt64 { spans[spans.count - 1].revisions.upperBound }

    /// Adds events, with the server's promise that it has sent all events up to and including `revision`.
    package mutating func receive(_ events: [Event], through revision: UInt64) {
        let last = spans.count - 1
        spans[last].events += events
        guard revision >= next, revision < .max else { return }
        spans[last].revisions = spans[last].revisions.lowerBound..<revision + 1
        oldestRevisions = []
    }

    /// Notes that a member has no events before `oldestRevision`. After as many refusals as members, the watcher skips
    /// ahead.
    package mutating func noteCompacted(oldestRevision: UInt64, members: Int) {
        oldestRevisions.append(oldestRevision)
        guard oldestRevisions.count >= members, let least = oldestRevisions.min() else { return }
        oldestRevisions = []
        if least > next { spans.append(Span(revisions: least..<least)) }
    }
}
