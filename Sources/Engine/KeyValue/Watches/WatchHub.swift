// Runs a node's watches. Requests of watchers and new changes are handled in passes, one pass at a time, on an
// executor. The thread that applies entries only wakes the hub, and only while somebody watches. History is read in
// tasks of its own, so that the disk never delays the watchers that keep up.
package import Cluster
import Synchronization

/// The changes that the store keeps. Its calls may block.
protocol WatchHistory: Sendable {
    /// The store's revision, and the first one that can be replayed; nil while history is off.
    func bounds() throws(KeyspaceError) -> (revision: UInt64, oldestRevision: UInt64?)

    /// The events of a revision, and of a few after it. Refused with `historyIsOff` or `compacted`.
    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch
}

/// The watches of one replica of the store.
package final class WatchHub: Sendable {
    /// Where changes are matched with watches.
    package struct Matching: Sendable {
        let executor: any BlockingExecutor
        let linger: (@Sendable () -> Void)?

        /// - Parameter linger: blocks for a moment. It is called after changes that concerned nobody, so that idle
        ///   watches do not cost a wake-up for each entry.
        package init(on executor: any BlockingExecutor, linger: (@Sendable () -> Void)? = nil) {
            self.executor = executor
            self.linger = linger
        }
    }

    private enum Message: Sendable {
        case add(UInt64, WatchQuery, from: UInt64)
        case pull(UInt64, WatchCursors.Completion)
        case rewind(UInt64, to: UInt64)
        case remove(UInt64)
        case replayed([UInt64], Result<WatchBatch, WatchEnd>)
    }

    /// The messages for the next pass. It holds at most one message of each kind for a watcher.
    private struct Mailbox {
        var messages: [Message] = []
        var progress: Set<UInt64> = []
        var isPassDue: Bool = false
        /// Whether anything has happened since the last pass began.
        var hasNews: Bool = false
        var isStopped: Bool = false
        var lastID: UInt64 = 0
        var watchCount: Int = 0
        var rangeBytes: Int = 0

        var memoryBytes: Int { watchCount * WatchLimits.bytesPerWatch + 3 * rangeBytes }
    }

    static let outOfService: WatchEnd = .failed(
        .unavailable("keyvalue is out of service on this node; resume the watch on another node"))
    private static let tooMany: WatchEnd = .refused(
        .exhausted(
            "this node has reached its limit of \(WatchLimits.watchesMax) watches, or of "
                + "\(WatchLimits.rangeBytesMax) bytes for their keys; "
                + "close some, or watch a prefix instead of many keys"))

    package let ring: ChangeRing
    private let history: any WatchHistory
    private let blocking: any BlockingExecutor
    private let matching: Matching
    /// Counts the memory of the open watches.
    private let grant: MemoryGrant
    private let mailbox: Mutex<Mailbox> = Mutex(Mailbox())
    /// Only passes take this lock, so nobody ever waits for it.
    private let cursors: Mutex<WatchCursors>

    /// - Parameter matching: nil to match on `blocking`, where history is read.
    init(ring: ChangeRing, history: any WatchHistory, blocking: any BlockingExecutor, matching: Matching? = nil) {
        self.ring = ring
        self.history = history
        self.blocking = blocking
        self.matching = matching ?? Matching(on: blocking)
        grant = MemoryGrant(for: .connections, in: ring.memory)
        cursors = Mutex(WatchCursors(ring: ring))
    }

    /// The open watches.
    package var watchCount: Int { mailbox.withLock { $0.watchCount } }

    /// The bytes of the ring that were read for watches that were behind.
    var catchUpBytes: Int { cursors.withLock { $0.catchUpBytes } }

    /// The newest revision that this node has applied.
    package var revision: UInt64 { ring.bounds.newest }

    /// Ends all watches, and refuses new ones.
    package func stop() {
        let hasWatches = mailbox.withLock { mailbox in
            mailbox.isStopped = true
            return mailbox.watchCount > 0
        }
        if hasWatches { post { _ in } }
    }

    /// Accepts watches again, after the replica was rebuilt.
    package func resume() { mailbox.withLock { $0.isStopped = false } }

    // MARK: Opening

    /// Opens a watch on a store that has revisions.
    func open(_ query: WatchQuery, completion: @escaping @Sendable (Result<Watcher, WatchEnd>) -> Void) {
        let bytes = query.range.watchedBytes
        let admission: Result<UInt64, WatchEnd> = mailbox.withLock { mailbox in
            if mailbox.isStopped { return .failure(Self.outOfService) }
            guard mailbox.watchCount < WatchLimits.watchesMax, mailbox.rangeBytes + bytes <= WatchLimits.rangeBytesMax
            else { return .failure(Self.tooMany) }
            mailbox.watchCount += 1
            mailbox.rangeBytes += bytes
            grant.resize(to: mailbox.memoryBytes)
            mailbox.lastID += 1
            return .success(mailbox.lastID)
        }
        switch admission {
        case .failure(let refusal): completion(.failure(refusal))
        case .success(let id):
            blocking.run { [self] in
                do throws(WatchEnd) {
                    let (revision, first): (UInt64, UInt64) = try start(of: query)
                    post { $0.messages.append(.add(id, query, from: first)) }
                    completion(.success(Watcher(hub: self, id: id, revision: revision, rangeBytes: bytes)))
                } catch {
                    close(id, rangeBytes: bytes)
                    completion(.failure(error))
                }
            }
        }
    }

    /// The store's revision, and the first one that the watch reports.
    private func start(of query: WatchQuery) throws(WatchEnd) -> (UInt64, UInt64) {
        let bounds: (revision: UInt64, oldestRevision: UInt64?)
        do throws(KeyspaceError) {
            bounds = try history.bounds()
        } catch {
            throw end(after: error)
        }
        if query.returnsPrevious, bounds.oldestRevision == nil { throw .refused(.historyIsOff) }
        guard let from = query.from else { return (bounds.revision, bounds.revision + 1) }
        let oldestRevision = bounds.oldestRevision ?? ring.bounds.start + 1
        // No change has the revision 0.
        guard max(from, 1) >= oldestRevision else { throw .refused(.compacted(oldestRevision: oldestRevision)) }
        return (bounds.revision, max(from, 1))
    }

    private func end(after error: KeyspaceError) -> WatchEnd {
        switch error {
        // Without history, the ring is all there is.
        case .refused(.historyIsOff): .refused(.compacted(oldestRevision: ring.bounds.start + 1))
        case .refused(.futureRevision): Self.outOfService
        case .refused(let refusal): .refused(refusal)
        case .storage(let error): .failed(.storage("\(error)"))
        }
    }

    // MARK: What watchers ask

    func pull(_ id: UInt64, _ completion: @escaping WatchCursors.Completion) {
        post { $0.messages.append(.pull(id, completion)) }
    }

    func rewind(_ id: UInt64, to revision: UInt64) { post { $0.messages.append(.rewind(id, to: revision)) } }

    func requestProgress(_ id: UInt64) { post { $0.progress.insert(id) } }

    func close(_ id: UInt64, rangeBytes: Int) {
        post { mailbox in
            mailbox.messages.append(.remove(id))
            mailbox.watchCount -= 1
            mailbox.rangeBytes -= rangeBytes
            grant.resize(to: mailbox.memoryBytes)
        }
    }

    // MARK: Passes

    /// Changes the mailbox, and makes sure that a pass begins afterwards.
    private func post(_ change: (inout Mailbox) -> Void) {
        let wasDue = mailbox.withLock { mailbox in
            change(&mailbox)
            mailbox.hasNews = true
            return exchange(&mailbox.isPassDue, with: true)
        }
        if !wasDue { matching.executor.run { [self] in runPass() } }
    }

    private struct Pass: Sendable {
        var replies: [(WatchCursors.Completion, Result<WatchBatch, WatchEnd>)] = []
        var replays: [ReplayQueue.Replay] = []
        /// The revision through which changes are matched; nil without watchers.
        var matched: UInt64?
        var hasBacklog: Bool = false
        var wasInVain: Bool = false
    }

    private func runPass() {
        let pass = step()
        for (completion, result) in pass.replies { completion(result) }
        for replay in pass.replays { blocking.run { [self] in read(replay) } }
        var goesOn = pass.hasBacklog
        if !goesOn, let matched = pass.matched {
            if pass.wasInVain, let linger = matching.linger, ring.bounds.newest <= matched { linger() }
            goesOn = !ring.wait(beyond: matched) { [weak self] in self?.post { _ in } }
        }
        let isDue = mailbox.withLock { mailbox in
            mailbox.isPassDue = goesOn || mailbox.hasNews
            return mailbox.isPassDue
        }
        if isDue { matching.executor.run { [self] in self.runPass() } }
    }

    private func step() -> Pass {
        let (messages, progress, isStopped) = mailbox.withLock { mailbox in
            mailbox.hasNews = false
            return (exchange(&mailbox.messages, with: []), exchange(&mailbox.progress, with: []), mailbox.isStopped)
        }
        return cursors.withLock { cursors in
            for message in messages {
                switch message {
                case .add(let id, let query, let first): cursors.add(id, query, from: first)
                case .pull(let id, let completion): cursors.pull(id, completion)
                case .rewind(let id, let revision): cursors.rewind(id, to: revision)
                case .remove(let id): cursors.remove(id)
                case .replayed(let ids, let result): cursors.finishReplay(of: ids, result)
                }
            }
            if isStopped { cursors.endAll(Self.outOfService) }
            for id in progress.sorted() { cursors.requestProgress(id) }
            var pass = Pass(wasInVain: cursors.match())
            cursors.catchUp()
            while let replay = cursors.beginReplay() { pass.replays.append(replay) }
            pass.replies = cursors.drainReplies()
            pass.matched = cursors.isEmpty ? nil : cursors.matched
            pass.hasBacklog = cursors.hasBacklog
            return pass
        }
    }

    private func read(_ replay: ReplayQueue.Replay) {
        let result: Result<WatchBatch, WatchEnd>
        do throws(KeyspaceError) {
            var batch = try history.replay(replay.query, from: replay.from)
            batch.grant = ring.memory.grant(for: batch.events)
            result = .success(batch)
        } catch {
            result = .failure(end(after: error))
        }
        post { $0.messages.append(.replayed(replay.watchers, result)) }
    }
}

extension KeyRange {
    fileprivate var watchedBytes: Int {
        switch self {
        case .key(let key): key.count
        case .span(let from, let to): from.count + (to?.count ?? 0)
        }
    }
}
