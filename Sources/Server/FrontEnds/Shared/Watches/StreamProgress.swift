// Answers the progress requests of a stream. A client resumes every watch of the stream after the answer's revision. So
// each watch must have been sent all events through it, none may have been sent a later one, and none may start later.
//
// First all watches catch up with the store's revision, and nobody waits. If one has got further meanwhile, its
// revision becomes the goal, and later events wait until the others are there too. A single watch never waits.

/// The progress requests of one stream that have no answer yet.
struct StreamProgress {
    /// The latest revision after which the client would resume any watch.
    private var told: UInt64 = 0
    /// The requests of the next round, and of the one that is under way.
    private var asked: Int = 0
    private var answering: Int = 0
    private var goal: UInt64 = 0
    private var stopsAtGoal: Bool = false
    /// The watches that are not served through the goal.
    private var behind: Int = 0

    /// No later revision may be sent for now.
    var limit: UInt64 { answering > 0 && stopsAtGoal ? goal : .max }
    /// Whether ``advance(_:applied:)`` has work.
    var isDue: Bool { answering > 0 ? behind == 0 : asked > 0 }

    mutating func ask(pendingMax: Int) { asked = min(asked + 1, pendingMax) }

    mutating func tell(_ revision: UInt64) { told = max(told, revision) }

    /// Whether the round that is under way waits for a watch.
    func awaits(_ watch: WatchCursor) -> Bool { answering > 0 && watch.served < goal }

    mutating func add(_ watch: WatchCursor) {
        guard awaits(watch) else { return }
        behind += 1
        watch.requestProgress()
    }

    mutating func remove(_ watch: WatchCursor) {
        if awaits(watch) { behind -= 1 }
    }

    /// Notes that all events of a watch through a revision are on their way.
    mutating func serve(_ watch: WatchCursor, through revision: UInt64) {
        let wasAwaited = awaits(watch)
        watch.serve(through: revision)
        if wasAwaited, !awaits(watch) { behind -= 1 }
        assert(behind >= 0, "a watch reaches the goal once")
    }

    /// Begins or ends a round, or gives it a later goal.
    /// - Returns: the answers to send. As in etcd, there are none without a watch, or while one starts in the future.
    mutating func advance(_ watches: [Int64: WatchCursor], applied: UInt64) -> (revision: UInt64, count: Int)? {
        assert(isDue && !watches.values.contains(where: awaits), "a round goes on when no watch is behind")
        let newest = max(applied, told)
        guard answering > 0 else {
            answering = exchange(&asked, with: 0)
            aim(at: newest, stopping: false, watches)
            return nil
        }
        let needed = watches.values.reduce(told) { max($0, $1.beforeStart) }
        if needed > goal, needed <= newest {
            aim(at: needed, stopping: true, watches)
            return nil
        }
        let count = exchange(&answering, with: 0)
        guard needed <= goal, goal > 0, !watches.isEmpty else { return nil }
        tell(goal)
        return (goal, count)
    }

    private mutating func aim(at revision: UInt64, stopping: Bool, _ watches: [Int64: WatchCursor]) {
        (goal, stopsAtGoal, behind) = (revision, stopping, 0)
        for watch in watches.values { add(watch) }
    }
}
