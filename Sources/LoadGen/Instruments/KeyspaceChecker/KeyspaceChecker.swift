// Judges transactions, expiry, leases and watches. Every answer names a revision, so it is compared with the known
// changes of its keys at that revision, and the revisions with real time. A slow cluster causes no anomaly, because the
// rules about time only assume that a server acts between a request's start and its end.
import Base

/// A pure checker of a ``KeyspaceHistory``.
package struct KeyspaceChecker {
    private typealias Call = KeyspaceHistory.Call

    /// One value of one key, by its place in the key's timeline.
    private struct Version: Hashable {
        var key: String
        var place: Int
    }

    /// The first proof that a value is gone.
    private struct Absence {
        var revision: UInt64
        var time: UInt64
    }

    /// The most calls of one run; a long run sends fewer each second. A history of this many calls takes a few hundred
    /// megabytes.
    package static let callsMax: Int = 200_000
    /// Servers count whole milliseconds, on clocks whose rates differ slightly.
    private static let slackNanoseconds: UInt64 = 20_000_000

    private let history: KeyspaceHistory
    private let timelines: KeyTimelines
    /// The revisions that some watcher saw completely; ascending and disjoint.
    private var watched: [Range<UInt64>] = []
    /// By lease: the time before which it must not expire, when its revocation began, and the revision of that.
    private var promised: [Int64: UInt64] = [:]
    private var revoking: [Int64: UInt64] = [:]
    private var revoked: [Int64: UInt64] = [:]
    /// The writes that may have happened unseen, by key, with their starts.
    private var doubtful: [String: [(write: KeyspaceHistory.Write, start: UInt64)]] = [:]
    private var absences: [Version: Absence] = [:]
    /// The highest revision at which each value was seen.
    private var presences: [Version: UInt64] = [:]
    private var verdict: KeyspaceVerdict

    package static func check(_ history: KeyspaceHistory) -> KeyspaceVerdict {
        var checker = KeyspaceChecker(history)
        checker.checkWatchers()
        checker.checkRealTime()
        checker.checkLeases()
        for place in history.calls.indices { checker.checkCall(place) }
        checker.checkEnds()
        checker.checkLastRead()
        return checker.verdict
    }

    private init(_ history: KeyspaceHistory) {
        var verdict = KeyspaceVerdict()
        timelines = KeyTimelines(history, &verdict)
        self.history = history
        self.verdict = verdict
        let spans = history.watchers.flatMap(\.spans).map(\.revisions)
        for span in spans.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = watched.last, span.lowerBound <= last.upperBound {
                watched[watched.count - 1] = last.lowerBound..<max(last.upperBound, span.upperBound)
            } else {
                watched.append(span)
            }
        }
        for (place, call) in history.calls.enumerated()
        where call.outcome == .unknown && timelines.commits[place] == nil {
            for write in call.writes { doubtful[write.key, default: []].append((write, call.start)) }
        }
    }

    /// Each span has every known change of its revisions, once and in order.
    private mutating func checkWatchers() {
        for (number, watcher) in history.watchers.enumerated() {
            for span in watcher.spans {
                var told: [String: Set<UInt64>] = [:]
                var newest = span.revisions.lowerBound
                for event in span.events {
                    if !told[event.key, default: []].insert(event.revision).inserted || event.revision < newest {
                        verdict.note(.disorder, "watcher \(number) got \(event.key) at \(event.revision) again or late")
                    }
                    newest = max(newest, event.revision)
                }
                verdict.events += UInt64(span.events.count)
                for (key, changes) in timelines.changes.sorted(by: { $0.key < $1.key }) {
                    let first = changes.partitioningIndex { $0.revision >= span.revisions.lowerBound }
                    for change in changes[first...].prefix(while: { span.revisions.contains($0.revision) })
                    where told[key]?.contains(change.revision) != true {
                        verdict.note(.droppedEvent, "watcher \(number) missed \(key) at \(change.revision)")
                    }
                }
            }
        }
    }

    /// A call's revision must be at least every revision that was seen before the call began. A commit's must be
    /// higher.
    private mutating func checkRealTime() {
        var known: [(time: UInt64, revision: UInt64)] = history.calls.compactMap { call in
            Self.revision(of: call).map { (call.end, $0) }
        }
        known += history.watchers.flatMap(\.spans).flatMap(\.events).map { ($0.time, $0.revision) }
        known.sort { $0.time < $1.time }
        for place in known.indices.dropFirst() {
            known[place].revision = max(known[place].revision, known[place - 1].revision)
        }
        for (place, call) in history.calls.enumerated() {
            let earlier: Int = known.partitioningIndex { $0.time >= call.start }
            guard earlier > 0, let revision = timelines.commits[place] ?? Self.revision(of: call) else { continue }
            let least: UInt64 = known[earlier - 1].revision
            if revision < least || revision == least && timelines.commits[place] != nil {
                verdict.note(.staleRead, "\(call.request) has revision \(revision), but began after \(least) was seen")
            }
        }
    }

    private static func revision(of call: Call) -> UInt64? {
        switch call.outcome {
        case .done(let revision), .found(_, let revision): revision
        case .leaseNotFound, .notApplied, .unknown: nil
        }
    }

    /// A lease lasts its time from the start of each acknowledged grant or renewal, unless it is revoked.
    private mutating func checkLeases() {
        var granted: [Int64: UInt64] = [:]
        for call in history.calls {
            guard case .grant(let id, let seconds) = call.request, case .done = call.outcome else { continue }
            granted[id] = seconds * 1_000_000_000
            promised[id] = call.start + seconds * 1_000_000_000
        }
        for call in history.calls {
            switch (call.request, call.outcome) {
            case (.renew(let id), .done): promised[id] = max(promised[id] ?? 0, call.start + (granted[id] ?? 0))
            case (.revoke(let id), .done(let revision)): (revoking[id], revoked[id]) = (call.start, revision)
            case (.revoke(let id), .unknown): revoking[id] = call.start
            default: break
            }
        }
        for call in history.calls where call.outcome == .leaseNotFound {
            switch call.request {
            case .renew(let id), .revoke(let id): checkEnd(ofLease: id, at: call.end)
            default:
                for write in call.writes {
                    if case .lease(let id) = write.lifetime { checkEnd(ofLease: id, at: call.end) }
                }
            }
        }
    }

    private mutating func checkEnd(ofLease id: Int64, at time: UInt64) {
        guard let until = promised[id], time + Self.slackNanoseconds < until, revoking[id] ?? .max > time else {
            return
        }
        verdict.note(.endedEarly, "lease \(id) was gone \((until - time) / 1_000_000) ms before its expiry")
    }

    /// A commit shows that its comparisons held just before it; any other answer shows the keys that it read.
    private mutating func checkCall(_ place: Int) {
        let call = history.calls[place]
        if let revision = timelines.commits[place] {
            verdict.commits += 1
            for write in call.writes {
                guard let expected = write.expected else { continue }
                observe(write.key, expected, at: max(revision, 1) - 1, by: call, isComparison: true)
            }
        }
        guard case .found(let records, let revision) = call.outcome else { return }
        func seen(_ key: String) -> UInt64 { records.first { $0.key == key }?.revision ?? 0 }
        let keys: [String] =
            switch call.request {
            case .read(let keys): keys
            case .list: timelines.changes.keys.sorted()
            default: call.writes.map(\.key)
            }
        for key in keys { observe(key, seen(key), at: revision, by: call, isComparison: false) }
        guard !call.writes.isEmpty else { return }
        verdict.conflicts += 1
        if call.writes.allSatisfy({ $0.expected == nil || $0.expected == seen($0.key) }) {
            verdict.note(.staleCompare, "\(call.request) failed at \(revision), although its comparisons held")
        }
    }

    /// Checks the claim that at `revision` a key's last change was `seen`, or that it was missing if that is 0.
    private mutating func observe(
        _ key: String, _ seen: UInt64, at revision: UInt64, by call: Call, isComparison: Bool
    ) {
        guard let place = timelines.place(of: key, at: revision), let change = timelines.changes[key]?[place] else {
            if seen > 0 {
                verdict.note(.inconsistentRevision, "\(key) showed an unknown change \(seen) at revision \(revision)")
            }
            return
        }
        let version = Version(key: key, place: place)
        guard seen > 0 else {
            if change.value != nil { noteAbsence(of: version, change, at: revision, by: call, isComparison) }
            return
        }
        guard seen == change.revision else {
            let hadEnded = change.value == nil && change.call == nil
            return verdict.note(
                isComparison ? .staleCompare : hadEnded ? .returned : .staleRead,
                "at revision \(revision), \(key) showed revision \(seen), but its last change was \(change.revision)")
        }
        presences[version] = max(presences[version] ?? 0, revision)
        if isOver(change, at: revision, for: call) {
            verdict.note(
                .outlived, "\(key), written at \(seen) with \(change.lifetime), still existed at revision \(revision)")
        }
    }

    private mutating func noteAbsence(
        of version: Version, _ change: KeyTimelines.Change, at revision: UInt64, by call: Call, _ isComparison: Bool
    ) {
        var revision = revision
        if isComparison, case .milliseconds = change.lifetime {
            // The transaction itself may have deleted the expired key, under its own revision.
            revision += 1
        } else if isWatched(after: change.revision, through: revision) {
            verdict.note(
                isComparison ? .staleCompare : .droppedEvent,
                "\(version.key), written at \(change.revision), was missing at \(revision) without a delete event")
        }
        // A commit whose answer was lost may be later than the end of its call.
        let time = call.outcome == .unknown ? .max - Self.slackNanoseconds : call.end
        let first = absences[version] ?? Absence(revision: revision, time: time)
        absences[version] = Absence(revision: min(first.revision, revision), time: min(first.time, time))
    }

    /// Whether a value had certainly ended before a call could see it.
    private func isOver(_ change: KeyTimelines.Change, at revision: UInt64, for call: Call) -> Bool {
        switch change.lifetime {
        case .forever: return false
        case .lease(let id): return revoked[id].map { $0 <= revision } ?? false
        case .milliseconds(let milliseconds):
            guard let writer = change.call.map({ history.calls[$0] }), writer.outcome != .unknown else { return false }
            return call.start > writer.end + milliseconds * 1_000_000 + Self.slackNanoseconds
                && areClocksTrue(from: writer.start, to: call.outcome == .unknown ? .max : call.end)
        }
    }

    /// A value that vanished without a client's deletion must have expired or lost its lease, and must not return.
    private mutating func checkEnds() {
        for (key, changes) in timelines.changes.sorted(by: { $0.key < $1.key }) {
            for (place, change) in changes.enumerated() where change.value != nil {
                let version = Version(key: key, place: place)
                var absence = absences[version]
                if let absence, let last = presences[version], last >= absence.revision {
                    verdict.note(.returned, "\(key) was missing at \(absence.revision), and is back at \(last)")
                }
                if let next = changes.dropFirst(place + 1).first, next.value == nil, next.call == nil {
                    absence = Absence(
                        revision: absence?.revision ?? next.revision,
                        time: min(absence?.time ?? .max, next.firstEventTime))
                }
                if let absence { checkEnd(of: change, key, absence) }
            }
        }
    }

    private mutating func checkEnd(of change: KeyTimelines.Change, _ key: String, _ absence: Absence) {
        let isComplete = isWatched(after: change.revision, through: absence.revision)
        let isInDoubt = doubtful[key, default: []].contains { write, start in
            write.value == nil ? write.expected == change.revision : !isComplete && start < absence.time
        }
        guard !isInDoubt else { return }
        switch change.lifetime {
        case .forever:
            verdict.note(.lost, "\(key), written at \(change.revision), is missing at revision \(absence.revision)")
        case .lease(let id):
            verdict.leaseEnds += 1
            checkEnd(ofLease: id, at: absence.time)
        case .milliseconds(let milliseconds):
            verdict.expiries += 1
            guard let start = change.call.map({ history.calls[$0].start }),
                absence.time + Self.slackNanoseconds < start + milliseconds * 1_000_000,
                areClocksTrue(from: start, to: absence.time)
            else { return }
            verdict.note(.endedEarly, "\(key), written at \(change.revision), expired before its \(milliseconds) ms")
        }
    }

    /// In the end no key has a lease, and every watcher has caught up.
    private mutating func checkLastRead() {
        guard let last = history.last else { return }
        for record in last.records {
            guard let place = timelines.place(of: record.key, at: record.revision),
                case .lease(let id)? = timelines.changes[record.key]?[place].lifetime
            else { continue }
            verdict.note(.outlived, "lease \(id) of \(record.key) never ended")
        }
        for (number, watcher) in history.watchers.enumerated() where watcher.next <= last.revision {
            verdict.note(.droppedEvent, "watcher \(number) never got revisions \(watcher.next) to \(last.revision)")
        }
    }

    private func isWatched(after first: UInt64, through last: UInt64) -> Bool {
        watched.contains { $0.contains(last) && $0.lowerBound <= first + 1 }
    }

    private func areClocksTrue(from start: UInt64, to end: UInt64) -> Bool {
        !history.clockFaults.contains { $0.lowerBound <= end && $0.upperBound >= start }
    }
}
