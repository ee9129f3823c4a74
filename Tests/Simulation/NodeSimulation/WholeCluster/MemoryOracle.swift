// Holds each node to its memory budget after every event of the world. The counts could lie, so it also compares them
// with what the groups hold, and demands that an idle node has given everything back.
import SimulatedIO
import Storage
import StrataNode

@testable import Cluster

final class MemoryOracle {
    /// The largest value or batch of the loads, with its headers.
    private static let entryBytesMax: Int = 34 << 10
    /// The uses that hold nothing without clients. The others are state, or caches.
    private static let passing: [MemoryBudget.Use] =
        [.requests, .writes, .answers, .log, .peers, .maintenance] + MemoryBudget.Use.reservations

    private let site: ClusterSite
    /// The large entry that each node had last. The search for one is too slow to repeat after each event.
    private var joinedEntries: [String: (group: GroupID, index: UInt64)] = [:]

    init(_ site: ClusterSite) {
        self.site = site
        guard site.plan.memoryBytes != nil else { return }
        let others = site.world.afterEvent
        site.world.afterEvent = { [weak self] in
            others()
            self?.checkCeilings()
        }
    }

    private func checkCeilings() {
        for server in site.servers {
            guard let host = server.node.node?.host else { continue }
            let memory = host.inbox.memory
            for use in MemoryBudget.Use.limited where memory.usedBytes(of: use) > memory.ceilingBytes(of: use) {
                let (used, bound) = (memory.usedBytes(of: use), memory.ceilingBytes(of: use) + overdraft(of: use, host))
                if used > bound, use != .log || !hasJoinedEntry(ofAtLeast: used - bound, in: host) {
                    site.story.fail("a node keeps its budget", "\(server.name): \(use) \(used) > \(bound)")
                }
            }
        }
    }

    /// What a use may hold beyond its ceiling, so that the largest request and all small ones are served.
    private func overdraft(of use: MemoryBudget.Use, _ host: ClusterHost) -> Int {
        let memory = host.inbox.memory
        switch use {
        case .log:
            // Entries that peers have sent can't be refused, and each group may have a few of its own.
            return 2 * memory.shareBytes(of: .peers) + (site.servers.count + 2) * Self.entryBytesMax
                + host.groups.all.count * MemoryBudget.smallBytesMax
        case .changes:
            // The ring keeps the newest entry and one that is not matched yet. An entry joins all writes that wait.
            return 5 * (memory.ceilingBytes(of: .writes) + Self.entryBytesMax)
        default: return memory.shareBytes(of: use) + 2 * Self.entryBytesMax
        }
    }

    /// Whether an entry in memory joins several writes, and has so many bytes. It goes whole through any window, and
    /// the budgets here are so small that it can be larger than the log's share.
    private func hasJoinedEntry(ofAtLeast bytes: Int, in host: ClusterHost) -> Bool {
        func isLarge(_ group: Group, _ index: UInt64) -> Bool {
            group.log.entry(at: index)?.payload.count ?? 0 >= max(bytes, Self.entryBytesMax + 1)
        }
        if let (id, index) = joinedEntries[host.member.name], let group = host.groups[id], isLarge(group, index) {
            return true
        }
        for group in host.groups.all {
            guard let first = group.log.firstInMemory, let last = group.log.lastInMemory,
                let index = (first...last).last(where: { isLarge(group, $0) })
            else { continue }
            joinedEntries[host.member.name] = (group.id, index)
            return true
        }
        return false
    }

    /// Compares the counts with the groups and the store.
    func advance() {
        for server in site.servers {
            guard let node = server.node.node else { continue }
            let memory = node.host.inbox.memory
            let (counted, held) = (
                memory.usedBytes(of: .log), node.host.groups.all.reduce(0) { $0 + $1.log.memoryBytes }
            )
            if counted < held { site.story.fail("the budget counts all", "\(server.name): log \(counted) < \(held)") }
            guard site.plan.memoryBytes != nil else { continue }
            if counted > memory.shareBytes(of: .log) / 2 { site.story.count(ClusterStory.Repair.shortOfMemory) }
            // A store on a full disk can't flush, and must still apply deletions.
            guard site.cluster.engine == .lsm, site.plan.diskBytes == nil, !site.plan.faults.contains(.fullDisk),
                let unwritten = node.store?.memory.unwrittenBytes
            else { continue }
            // A memtable ends only between two entries, and with history it has each of their values twice.
            let entryBytes = memory.ceilingBytes(of: .log) + overdraft(of: .log, node.host)
            let copies = site.plan.hasHistory ? 2 : 1
            let bound = 4 * site.plan.memtableBytes + copies * entryBytes
            if unwritten > bound, !hasJoinedEntry(ofAtLeast: (unwritten - bound + copies - 1) / copies, in: node.host) {
                site.story.fail("a store waits for its flushes", "\(server.name) holds \(unwritten) > \(bound)")
            }
        }
    }

    /// What a node still holds for work, if any does.
    var leftover: String? {
        for server in site.servers {
            guard let memory = server.node.node?.host.inbox.memory else { continue }
            for use in Self.passing where memory.usedBytes(of: use) > 0 || memory.waitingCount(for: use) > 0 {
                return "\(server.name) holds \(memory.usedBytes(of: use)) bytes for \(use)"
            }
            let removedBytes = server.node.fileSystem.removedOpenBytes
            if removedBytes > 0 { return "\(server.name) keeps \(removedBytes) bytes of removed files open" }
        }
        return nil
    }
}
