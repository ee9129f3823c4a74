// The order in which watchers read the stored history. A round first serves the watchers whose changes are in the
// index, before the index drops them. Then one watcher reads new rows. Rounds alternate between two choices. One is the
// watcher that has waited longest, so that nobody starves. The other is the watcher that is furthest behind, so that it
// catches up with the others and shares their reads.

/// The watchers that wait for the stored history. Each is given with its query from its next revision on.
struct ReplayQueue: Sendable {
    /// A read of history for watchers with the same query and position.
    struct Replay: Sendable {
        var watchers: [UInt64]
        let query: WatchQuery

        var from: UInt64 { query.from ?? 0 }
    }

    private var round: ArraySlice<Replay> = []
    private var indexed: [Replay] = []
    private var placeOfIndexed: [WatchQuery: Int] = [:]
    private var unread: [Replay] = []
    private var readsFurthestBehind: Bool = true

    mutating func add(_ watcher: UInt64, _ query: WatchQuery, isIndexed: Bool) {
        guard isIndexed else { return unread.append(Replay(watchers: [watcher], query: query)) }
        if let place = placeOfIndexed[query] { return indexed[place].watchers.append(watcher) }
        placeOfIndexed[query] = indexed.count
        indexed.append(Replay(watchers: [watcher], query: query))
    }

    mutating func removeNext(isOpen: (_ watcher: UInt64) -> Bool) -> Replay? {
        while let replay = round.popFirst() {
            if replay.watchers.contains(where: isOpen) { return replay }
        }
        guard !indexed.isEmpty || !unread.isEmpty else { return nil }
        (round, indexed, placeOfIndexed) = (indexed[...], [], [:])
        unread = unread.filter { $0.watchers.contains(where: isOpen) }
        if let furthest = unread.indices.min(by: { unread[$0].from < unread[$1].from }) {
            readsFurthestBehind.toggle()
            round.append(unread.remove(at: readsFurthestBehind ? furthest : 0))
        }
        return removeNext(isOpen: isOpen)
    }

    /// At the end of a round, removes the watchers whose next revision has entered the index.
    mutating func removeWatchers(servedBy index: ChangeIndex) -> [UInt64] {
        guard round.isEmpty else { return [] }
        var served: [UInt64] = []
        unread = unread.filter { replay in
            guard index.chunk(with: replay.from) != nil else { return true }
            served += replay.watchers
            return false
        }
        return served
    }
}
