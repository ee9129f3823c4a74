// A leader's use of the node's ``SendWindows``. It tells the core how much it may send to each follower, counts what
// the core has sent, and reads the entries that are only on disk. Those are sent when they arrive, and are never kept.
// A new replica also needs grants of the node's ``CopyPace``, until it has been sent the whole log.
import Raft
import SegmentedLog

final class FollowerLinks {
    /// Nanoseconds between a failed read and the next one.
    static let readRetryInterval: UInt64 = 1_000_000_000

    private struct Link {
        let peer: NodeID
        let window: SendWindow
        /// The unacknowledged bytes that count in the window.
        var sentBytes: Int = 0
        /// The bytes of the window that are reserved for a running read from disk.
        var readBytes: Int = 0
        /// The bytes that the core may send in its next step, after the window has given this group a quota.
        var quotaBytes: Int = 0
        var isQueued: Bool = false
        /// The follower's position at the last sweep, if entries were in flight then.
        var sweptMatch: LogIndex?
        /// The follower acknowledges nothing of this group, as when it has no disk space or no running replica. Its
        /// entries then leave the window to other groups, and it gets no more.
        var isStalled: Bool = false
        /// The time until which reads pause after a failure.
        var pausedUntil: UInt64?
        var hasCaughtUp: Bool = false
        /// Whether the follower gets entries only for its credit: grants, and the bytes that were appended meanwhile.
        var isPaced: Bool = false
        var creditBytes: Int = 0
        var awaitsGrant: Bool = false

        var mayUseQuota: Bool { !isStalled && readBytes == 0 && pausedUntil == nil && (!isPaced || creditBytes > 0) }
    }

    private let context: HostContext
    /// One link for each other member while this node leads, in the order of the core.
    private var links: [Link] = []
    private var isClosed: Bool = false

    init(context: HostContext) { self.context = context }

    // MARK: around each step of the core

    /// Sets how much the core may send in its next step.
    func limit(_ core: inout RaftCore) {
        for place in links.indices {
            let quota = exchange(&links[place].quotaBytes, with: 0)
            if links[place].isPaced, quota == 0 {
                core.hold(follower: place)
                continue
            }
            let open = links[place].isStalled ? 0 : links[place].window.openBytes
            core.allow(quota > 0 ? quota : open, toFollower: place)
        }
    }

    /// Counts what the core has in flight, and queues the group for the followers that wait for entries.
    func count(_ core: inout RaftCore, of group: Group) {
        let count = isClosed || core.role != .leader ? 0 : core.followerCount
        if count != links.count { relink(&core, of: group) }
        for place in 0..<count {
            let flow = core.flow(toFollower: place)
            if flow.member != links[place].peer { relink(&core, of: group) }
            if links[place].sweptMatch != nil, links[place].sweptMatch != flow.match || flow.bytes == 0 {
                (links[place].sweptMatch, links[place].isStalled) = (nil, false)
            }
            let sent = links[place].isStalled ? 0 : flow.bytes
            let more = sent - exchange(&links[place].sentBytes, with: sent)
            if more != 0 { links[place].window.change(by: more) }
            if !flow.isVoter || links[place].isPaced {
                pace(place, flow, sentBytes: max(more, 0), isAllSent: flow.next > core.lastIndex, of: group)
            }
            if flow.awaitsEntries { enqueue(place, of: group) }
        }
    }

    private func enqueue(_ place: Int, of group: Group) {
        guard !links[place].isQueued, links[place].mayUseQuota else { return }
        links[place].isQueued = true
        context.windows.enqueue(group, in: links[place].window)
    }

    /// Follows a change of the members or of the role.
    private func relink(_ core: inout RaftCore, of group: Group) {
        let peers = (0..<core.followerCount).map { core.flow(toFollower: $0).member }
        for link in links where !peers.contains(link.peer) { release(link, of: group) }
        links = peers.map { peer in
            links.first { $0.peer == peer } ?? Link(peer: peer, window: context.windows.window(to: peer, for: group.id))
        }
    }

    private func release(_ link: Link, of group: Group) {
        link.window.change(by: -link.sentBytes - link.readBytes)
        if link.isQueued { link.window.remove(group) }
        if link.isPaced { leavePace(link, of: group) }
    }

    /// Leaves the windows, because the group closes.
    func close(_ group: Group) {
        isClosed = true
        for link in exchange(&links, with: []) { release(link, of: group) }
    }

    /// Finds the followers that have acknowledged nothing since the last sweep.
    func findStalled(_ core: inout RaftCore, of group: Group) {
        for place in links.indices {
            let flow = core.flow(toFollower: place)
            guard flow.bytes > 0 else { continue }
            links[place].isStalled = links[place].sweptMatch == flow.match
            links[place].sweptMatch = flow.match
        }
        count(&core, of: group)
    }

    // MARK: the pace of copies

    /// Whether a follower is a new replica that has yet to be sent the whole log.
    func isCopying(to peer: NodeID) -> Bool { links.contains { $0.peer == peer && $0.isPaced } }

    /// Charges a learner for what it was sent, and asks for the next grant.
    @inline(never)
    private func pace(_ place: Int, _ flow: RaftCore.Flow, sentBytes: Int, isAllSent: Bool, of group: Group) {
        var link = links[place]
        if link.isPaced { link.creditBytes -= sentBytes }
        link.hasCaughtUp = flow.match > 0 && (link.hasCaughtUp || isAllSent)
        // A joining node needs the controller before it can do anything else, and that group is small.
        let isPaced = !flow.isVoter && !link.hasCaughtUp && group.id != .controller
        if link.isPaced, !isPaced {
            leavePace(link, of: group)
            (link.creditBytes, link.awaitsGrant) = (0, false)
        }
        link.isPaced = isPaced
        links[place] = link
        if isPaced, flow.awaitsEntries { askForGrant(place, of: group) }
    }

    private func askForGrant(_ place: Int, of group: Group) {
        guard links[place].creditBytes <= 0, !links[place].awaitsGrant else { return }
        links[place].awaitsGrant = true
        context.copyPace.enqueue(group, for: links[place].peer)
    }

    /// The bytes that a snapshot may send to a follower now; `Int.max` unless that one is paced.
    func credit(of peer: NodeID?) -> Int { links.first { $0.peer == peer && $0.isPaced }?.creditBytes ?? .max }

    /// Takes back what a snapshot has left of ``credit(of:)``.
    func keep(credit: Int, of peer: NodeID?, in group: Group) {
        guard let place = links.firstIndex(where: { $0.peer == peer && $0.isPaced }) else { return }
        links[place].creditBytes = credit
        askForGrant(place, of: group)
    }

    private func leavePace(_ link: Link, of group: Group) {
        if link.awaitsGrant { context.copyPace.remove(group, for: link.peer) }
        context.copyPace.spend(-link.creditBytes, on: link.peer)
    }

    /// Raises a follower's credit to `bytes`, and returns what that has cost.
    func grant(_ bytes: Int, for peer: NodeID, in group: Group) -> Int {
        guard let place = links.firstIndex(where: { $0.peer == peer }) else { return 0 }
        let cost = max(bytes - links[place].creditBytes, 0)
        links[place].creditBytes += cost
        links[place].awaitsGrant = false
        enqueue(place, of: group)
        return cost
    }

    /// New entries don't count towards the pace, or a busy partition would never finish its move.
    func noteAppended(_ entries: [ProposedEntry]) {
        for place in links.indices where links[place].isPaced {
            let credit = entries.reduce(links[place].creditBytes) { $0 + Int($1.byteCount) }
            links[place].creditBytes = min(credit, SendWindows.bytesMax)
        }
    }

    // MARK: quotas and reads

    /// Sends up to `bytes` to a follower that waits, or begins to read its entries.
    func useQuota(for peer: NodeID, bytes: Int, in group: Group) {
        guard let place = links.firstIndex(where: { $0.peer == peer }) else { return }
        links[place].isQueued = false
        let flow = group.ask { $0.flow(toFollower: place) }
        guard flow.awaitsEntries, links[place].mayUseQuota else { return }
        let credit = links[place].isPaced ? links[place].creditBytes : .max
        guard group.log.isOnlyOnDisk(flow.next) else {
            links[place].quotaBytes = min(bytes, credit)
            return group.step(.entriesAvailable)
        }
        let bytesMax = min(links[place].window.quotaBytes, max(credit, SendWindows.bytesMin))
        links[place].readBytes = bytesMax
        links[place].window.change(by: bytesMax)
        context.environment.fetch(
            LogFetch(
                group: group.id, purpose: .replication, log: group.log.file, from: flow.next,
                through: group.core.lastIndex, maxBytes: bytesMax, follower: peer,
                grant: MemoryGrant(for: .log, in: context.inbox.memory)))
    }

    /// Sends the entries that were read for a follower.
    func finish(_ result: LogFetchResult, in group: Group) {
        // A truncation or a snapshot may have made these frames obsolete.
        let isCurrent = result.frames.headers.last.map { group.core.term(at: $0.index) == $0.term } ?? false
        if let place = links.firstIndex(where: { $0.peer == result.fetch.follower }) {
            links[place].window.change(by: -exchange(&links[place].readBytes, with: 0))
            if isCurrent, !links[place].isStalled { links[place].quotaBytes = result.frames.byteCount }
            if result.failure != nil { links[place].pausedUntil = context.now + Self.readRetryInterval }
        }
        group.log.offer(isCurrent ? result.frames : FrameBatch()) { group.step(.entriesAvailable) }
    }

    var isReadingPaused: Bool { links.indices.contains { links[$0].pausedUntil != nil } }

    /// Whether a pause after a failed read has just ended.
    func resumesReading(now: UInt64) -> Bool {
        guard let place = links.indices.first(where: { links[$0].pausedUntil ?? .max <= now }) else { return false }
        links[place].pausedUntil = nil
        return true
    }
}
