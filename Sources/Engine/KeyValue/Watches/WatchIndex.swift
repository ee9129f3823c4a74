// Finds the watchers of a changed key. A change that nobody watches costs one hash of its key, and one search of a tree
// if there are watches of other intervals than prefixes. Watchers of the same range form a group, and share its events.

/// The watchers by their ranges.
struct WatchIndex: Sendable {
    /// The changes of a slice that concern one group.
    struct Match {
        let watchers: [UInt64]
        var revisions: ClosedRange<UInt64>
        /// Where the changes are; nil if they are too many for one batch.
        var places: [Place]?
        fileprivate var byteCount: Int = 0
    }

    /// A change in a slice of the ring.
    struct Place: Hashable {
        let list: Int
        let offset: Int
    }

    private struct Group {
        var watchers: [UInt64] = []
        /// The handle in `spans`, if the range is there.
        var span: Int?
    }

    /// The places that the matches of one slice list together.
    private static let placesMax: Int = 65_536

    private var groups: [Group] = []
    private var free: [Int] = []
    private var byRange: [KeyRange: Int] = [:]
    private var prefixes: PrefixTable = PrefixTable()
    private var spans: SpanTree = SpanTree()

    mutating func add(_ watcher: UInt64, of range: KeyRange) {
        if let group = byRange[range] { return groups[group].watchers.append(watcher) }
        let group = free.popLast() ?? groups.count
        if group == groups.count { groups.append(Group()) }
        byRange[range] = group
        groups[group].watchers = [watcher]
        switch range {
        case .key(let key): prefixes.insert(key, isPrefix: false, value: group)
        case .span(let from, _) where range == .prefix(from): prefixes.insert(from, isPrefix: true, value: group)
        case .span(let from, let to): groups[group].span = spans.insert(from: from, to: to, value: group)
        }
    }

    mutating func remove(_ watcher: UInt64, of range: KeyRange) {
        guard let group = byRange[range], let place = groups[group].watchers.firstIndex(of: watcher) else {
            return
        }
        groups[group].watchers.remove(at: place)
        guard groups[group].watchers.isEmpty else { return }
        switch (range, groups[group].span) {
        case (_, let span?): spans.remove(span)
        case (.key(let key), nil): prefixes.remove(key, isPrefix: false, value: group)
        case (.span(let from, _), nil): prefixes.remove(from, isPrefix: true, value: group)
        }
        groups[group] = Group()
        byRange[range] = nil
        free.append(group)
    }

    /// The groups that the changes after a revision concern, in the order of their first changes.
    func matches(in slice: ChangeRing.Slice, after revision: UInt64) -> [Match] {
        var matches: [Match] = []
        var byGroup: [Int: Int] = [:]
        var placeCount = 0
        for (number, list) in slice.lists.enumerated() {
            list.forEach { change in
                guard change.revision > revision else { return true }
                forEachGroup(of: change.key) { group in
                    let match = byGroup[group] ?? matches.count
                    if match == matches.count {
                        byGroup[group] = match
                        let revisions = change.revision...change.revision
                        matches.append(Match(watchers: groups[group].watchers, revisions: revisions, places: []))
                    }
                    matches[match].revisions = matches[match].revisions.lowerBound...change.revision
                    if matches[match].byteCount >= WatchLimits.batchBytes || placeCount >= Self.placesMax {
                        matches[match].places = nil
                    } else {
                        matches[match].places?.append(Place(list: number, offset: change.offset))
                        matches[match].byteCount += change.byteCount + MemoryLayout<KeyEvent>.stride
                        placeCount += 1
                    }
                }
                return true
            }
        }
        return matches
    }

    private func forEachGroup(of key: UnsafeRawBufferPointer, _ body: (Int) -> Void) {
        prefixes.forEach(matching: key, body)
        spans.forEach(containing: key, body)
    }
}
