// The changes of each key in the order of their revisions, put together from answers, reads and events. Revisions give
// the order, so nothing is searched. A change that nobody saw is missing.
import Base

/// Every change that a history proves.
struct KeyTimelines {
    struct Change {
        var revision: UInt64
        /// Nil for a deletion.
        var value: String?
        /// The call that made it; nil for an initial value, an expiry, or a deletion whose answer was lost.
        var call: Int?
        var lifetime: KeyspaceHistory.Lifetime = .forever
        /// When a watcher first received the event of this change.
        var firstEventTime: UInt64 = .max
    }

    /// By key, ascending.
    private(set) var changes: [String: [Change]] = [:]
    /// The revision of each transaction that is known to have written, by its place among the calls.
    private(set) var commits: [Int: UInt64] = [:]
    private var unsorted: [String: [UInt64: Change]] = [:]

    init(_ history: KeyspaceHistory, _ verdict: inout KeyspaceVerdict) {
        var writers: [String: Int] = [:]
        for (place, call) in history.calls.enumerated() {
            for value in call.writes.compactMap(\.value) { writers[value] = place }
            if case .done(let revision) = call.outcome, !call.writes.isEmpty { commits[place] = revision }
        }
        let initial = Set(history.initial)
        for record in Self.records(in: history) where !initial.contains(record) {
            attribute(record, to: writers[record.value], history, &verdict)
        }
        for record in history.initial {
            add(Change(revision: record.revision, value: record.value), record.key, &verdict)
        }
        var revisions: Set<UInt64> = []
        for (place, revision) in commits.sorted(by: { $0.key < $1.key }) {
            if !revisions.insert(revision).inserted {
                verdict.note(.inconsistentRevision, "two transactions have revision \(revision)")
            }
            for write in history.calls[place].writes {
                let change = Change(
                    revision: revision, value: write.value, call: place, lifetime: write.lifetime)
                add(change, write.key, &verdict)
            }
        }
        for event in history.watchers.flatMap(\.spans).flatMap(\.events) where event.value == nil {
            add(Change(revision: event.revision, firstEventTime: event.time), event.key, &verdict)
        }
        changes = unsorted.mapValues { $0.values.sorted { $0.revision < $1.revision } }
        unsorted = [:]
    }

    /// The place of the key's last change at or before a revision.
    func place(of key: String, at revision: UInt64) -> Int? {
        let count = changes[key]?.partitioningIndex { $0.revision > revision } ?? 0
        return count > 0 ? count - 1 : nil
    }

    /// Every value that a read or an event showed, once.
    private static func records(in history: KeyspaceHistory) -> [KeyspaceHistory.Record] {
        var records: [KeyspaceHistory.Record] = []
        for call in history.calls {
            if case .found(let found, _) = call.outcome { records += found }
        }
        for event in history.watchers.flatMap(\.spans).flatMap(\.events) {
            guard let value = event.value else { continue }
            records.append(KeyspaceHistory.Record(event.key, value, revision: event.revision))
        }
        var known: Set<KeyspaceHistory.Record> = []
        return records.filter { known.insert($0).inserted }
    }

    /// A value that was seen proves that its whole transaction has committed, also if the answer was lost.
    private mutating func attribute(
        _ record: KeyspaceHistory.Record, to writer: Int?, _ history: KeyspaceHistory, _ verdict: inout KeyspaceVerdict
    ) {
        guard let writer, commits[writer] != nil || history.calls[writer].outcome == .unknown,
            history.calls[writer].writes.contains(where: { $0.key == record.key && $0.value == record.value })
        else { return verdict.note(.unexplained, "\(record.key) is \(record.value) at revision \(record.revision)") }
        let revision = commits[writer] ?? record.revision
        commits[writer] = revision
        guard revision != record.revision else { return }
        verdict.note(
            .inconsistentRevision, "the write of \(record.value) has revisions \(revision) and \(record.revision)")
    }

    private mutating func add(_ change: Change, _ key: String, _ verdict: inout KeyspaceVerdict) {
        var known = unsorted[key]?[change.revision] ?? change
        if known.value != change.value {
            verdict.note(.inconsistentRevision, "\(key) has two different changes at revision \(change.revision)")
        }
        known.firstEventTime = min(known.firstEventTime, change.firstEventTime)
        unsorted[key, default: [:]][change.revision] = known
    }
}
