// Breaks the cluster with the faults of the plan, and ends each after a while or when it is told to. Damage never ends:
// the cluster must mend it, or call the operator if no replica of a group is whole.
import Base
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import StrataNode

@testable import Cluster

final class Nemesis {
    /// The forms of faults that the story counts besides the faults themselves.
    enum Variant: String, CaseIterable {
        case damageAlike, readErrorAlike, fullDiskAlike, belowCache, eviction
    }

    private struct Active {
        let fault: ClusterPlan.Fault
        let server: SimulatedServer
        let until: UInt64
        let end: () -> Void
    }

    /// The faults that a node may keep while the others must serve without it.
    private static let lasting: [ClusterPlan.Fault] = [
        .crash, .pause, .cut, .oneWayCut, .diskStall, .slowReads, .slowFlush, .fullDisk,
    ]

    private static let ampleBytes: Int = 1 << 40

    private let site: ClusterSite
    private var active: [Active] = []
    private var nextFault: UInt64 = 0
    /// Each group's members when a replica last ran. A node that has just started has not opened its partitions.
    private var members: [GroupID: [Configuration]] = [:]
    private static let storeEndings: [String] = [".sst", ".data"]
    /// The nodes whose files may be damaged, and those whose files were. The first damage chooses them, because the
    /// founders may be gone by then.
    private lazy var fragile: [NodeID] = site.servers.map(\.id).shuffled(using: &world.random)
        .suffix(site.plan.fragileCount)
    private(set) var damaged: Set<NodeID> = []
    /// The nodes that have given a replica up, until it has caught up. Lasting read errors cause that too.
    private var rebuilt: Set<NodeID> = []
    private var flips: [(node: NodeID, path: String, position: UInt64)] = []
    /// Whether a start has cut a flipped bit off as a torn write. No node can tell the two apart (decision 34).
    private(set) var hasFakedTornWrite: Bool = false
    /// Nodes that hear the others, but whose own messages are lost.
    private var muted: Set<NodeID> = []
    /// The times in which some clock was wrong.
    private(set) var clockFaults: [ClosedRange<UInt64>] = []

    private var world: SimulatedWorld { site.world }

    init(_ site: ClusterSite) {
        self.site = site
        site.cluster.admits = { [unowned self] _, _, from, _ in !muted.contains(from) }
    }

    /// Whether a fault keeps this node down, so that nobody may start it.
    func holdsDown(_ server: SimulatedServer) -> Bool { has([.crash, .powerCut], server) }

    /// Whether a fault explains the error with which a node's process has ended.
    func explains(_ failure: String) -> Bool {
        failure.contains("has no power")
            || site.plan.faults.contains(.readError) && failure.contains("simulated fault")
            || site.plan.faults.contains(.fullDisk)
                && ["No space left", "nearly full"].contains(where: failure.contains)
    }

    private func has(_ faults: [ClusterPlan.Fault], _ server: SimulatedServer) -> Bool {
        active.contains { $0.server === server && faults.contains($0.fault) }
    }

    /// Ends the faults whose time is over, and perhaps begins one.
    func advance() throws {
        end { $0.until <= world.now }
        guard world.now >= nextFault, let fault = site.pick(site.plan.faults) else { return }
        nextFault = world.now + site.milliseconds(50...900)
        // While a majority is broken, little happens. So most faults hit the nodes that have one already.
        let broken = site.servers.filter { server in active.contains { $0.server === server } }
        let isEnough = !broken.isEmpty && broken.count >= site.servers.count / 2 && site.chance(0.7)
        let leader = site.servers.filter { $0.node === site.cluster.leader }
        guard let server = site.pick(isEnough ? broken : site.chance(0.3) ? leader : site.servers) else { return }
        let isLong = broken.isEmpty && site.servers.count > 1 && Self.lasting.contains(fault) && site.chance(0.4)
        let duration = site.milliseconds(isLong ? 3000...12000 : 50...1500)
        guard site.plan.strikesAlike, fault == .readError || fault == .fullDisk else {
            return try begin(fault, at: fault == .powerCut ? site.servers : [server], for: duration)
        }
        site.story.count(fault == .readError ? Variant.readErrorAlike : .fullDiskAlike)
        try begin(fault, at: several(of: site.servers), for: duration)
    }

    /// Repairs all nodes but a minority of each group, and breaks those for good. Returns them.
    func repairMajority() throws -> [SimulatedServer] {
        noteMembers()
        let (suffering, configurations) = (active.map(\.server), members.values.joined())
        var broken: [SimulatedServer] = []
        for server in site.running where server.node.node?.statuses.outages.isEmpty == true {
            let groups = server.node.node?.host.groups.all ?? []
            if !groups.contains(where: { $0.core.isRecovering }) { rebuilt.remove(server.id) }
        }
        for server in suffering + site.servers.shuffled(using: &world.random) {
            guard site.servers.contains(where: { $0 === server }), !broken.contains(where: { $0 === server }) else {
                continue
            }
            // A damaged replica may have lost entries, so it does not count for a majority.
            let unable = damaged.union(rebuilt).union((broken + [server]).map(\.id))
            // The promotion of a learner may be under way.
            let voters = configurations.flatMap { [$0.voters, $0.outgoing, $0.members] }.filter { !$0.isEmpty }
            let isKnown = site.running.count > site.servers.count / 2
            if isKnown, voters.allSatisfy({ $0.count { !unable.contains($0) } > $0.count / 2 }) {
                broken.append(server)
            }
        }
        end { fault in !broken.contains { $0 === fault.server } || !Self.lasting.contains(fault.fault) }
        let choices = site.plan.faults.filter(Self.lasting.contains)
        for server in broken where !has(Self.lasting, server) {
            try begin(site.pick(choices) ?? .crash, at: [server], for: 0)
        }
        return broken
    }

    func noteRebuild(at server: SimulatedServer) { rebuilt.insert(server.id) }

    private func noteMembers() {
        members.merge(Dictionary(site.configurations.map { ($0.group, [$0.configuration]) }, uniquingKeysWith: +)) {
            $1
        }
    }

    func repairAll() { end { _ in true } }

    private func end(where isOver: (Active) -> Bool) {
        let over = active.filter(isOver)
        active.removeAll(where: isOver)
        for fault in over {
            site.story.tell("\(fault.fault) of \(fault.server.name) ends")
            fault.end()
        }
    }

    private func begin(_ fault: ClusterPlan.Fault, at victims: [SimulatedServer], for duration: UInt64) throws {
        guard fault != .damage else { return try damage() }
        noteMembers()
        // Each victim makes the same choices.
        let choices = SeededRandom(seed: world.random.next())
        for victim in victims where !has([fault], victim) {
            site.story.tell("\(fault) of \(victim.name)")
            site.story.count(fault)
            let end = try inflict(fault, on: victim, choices)
            active.append(Active(fault: fault, server: victim, until: world.now + duration, end: end))
        }
    }

    /// All of these nodes, those that don't lead the keys, or as many as make a majority.
    private func several(of servers: [SimulatedServer]) -> [SimulatedServer] {
        switch world.random.below(3) {
        case 0: servers
        case 1: servers.filter { $0.node !== site.cluster.leader }
        default: servers.shuffled(using: &world.random).suffix(site.servers.count / 2 + 1)
        }
    }

    /// Returns what ends the fault.
    private func inflict(_ fault: ClusterPlan.Fault, on server: SimulatedServer, _ choices: SeededRandom) throws -> ()
        -> Void
    {
        let (node, cluster, id) = (server.node, site.cluster, server.id)
        switch fault {
        case .crash, .powerCut, .damage:
            node.crash()
            return {}
        case .crashInWrite:
            node.fileSystem.cutPower(afterChanges: 1 + world.random.below(30))
            return { if node.isUp { node.crash() } else { node.cutPower() } }
        case .pause:
            node.pausedUntil = .max
            return { node.pausedUntil = 0 }
        case .cut:
            cluster.isolated.append(id)
            return { [unowned self] in
                cluster.isolated.removeAll { $0 == id }
                breakConnections(of: node)
            }
        case .oneWayCut:
            muted.insert(id)
            return { [unowned self] in
                muted.remove(id)
                breakConnections(of: node)
            }
        case .loss:
            cluster.lossProbability = 0.05
            return { cluster.lossProbability = 0 }
        case .diskStall:
            node.diskStalledUntil = .max
            return { node.diskStalledUntil = 0 }
        case .slowReads:
            node.applyTime = site.milliseconds(5...60)
            return { node.applyTime = 0 }
        case .slowFlush:
            server.flushesSlowly = true
            return { server.flushesSlowly = false }
        case .fullDisk:
            return try fill(node.fileSystem, choices)
        case .readError:
            return failReads(of: node.fileSystem, choices)
        case .clock:
            node.setWallClock(aheadMilliseconds: site.pick([-3_600_000, -300, 300, 3_600_000]) ?? 0)
            return { [unowned self, begun = world.now] in
                clockFaults.append(begun...site.cluster.clockFaultEnd)
                node.setWallClock(aheadMilliseconds: 0)
            }
        }
    }

    /// Ends a cut as TCP does: a connection that has lost a message delivers no later one. Only pipelines rely on that.
    private func breakConnections(of node: SimulatedNode) {
        guard site.plan.loads.contains(.pipelines) else { return }
        for other in site.cluster.nodes where other !== node {
            other.post(.disconnected(node.member.id), lane: .control)
            node.post(.disconnected(other.member.id), lane: .control)
        }
    }

    /// Fails the next read, the next few, or all until the fault ends. The files stay whole.
    private func failReads(of disk: SimulatedFileSystem, _ choices: SeededRandom) -> () -> Void {
        var random = choices
        let count = [1, 1, 3, .max][random.below(4)]
        let reason: FileIOError.Reason = random.chance(0.7) ? .device : .other
        let endings = [Self.storeEndings, Self.storeEndings, [".log"], [""]][random.below(4)]
        site.story.tell("  \(count == .max ? "all" : "\(count)") reads of \(endings) fail: \(reason)")
        disk.failReads(count, reason: reason, pathSuffixes: endings)
        return { disk.failReads(0) }
    }

    /// Leaves less free space than the disk's reserve, with the file of another program.
    private func fill(_ disk: SimulatedFileSystem, _ choices: SeededRandom) throws -> () -> Void {
        var random = choices
        guard (try? disk.exists("data")) == true else { return {} }
        let capacity = site.plan.diskBytes
        disk.capacityBytes = Self.ampleBytes
        let used = Self.ampleBytes - Int(try disk.space(at: "data")?.freeBytes ?? 0)
        let total = capacity ?? used + (8 << 20)
        disk.capacityBytes = total
        let free = total / 20 * (30 + random.below(60)) / 100
        // A power cut may come in between, and the file may not survive one.
        try? disk.open("foreign", .createOrOpen).truncate(to: UInt64(max(total - used - free, 0)))
        return {
            disk.capacityBytes = capacity ?? Self.ampleBytes
            if (try? disk.remove("foreign")) != nil { try? disk.syncDirectory(".") }
        }
    }

    /// Flips one bit of a table, of a segment, or of any other file. If faults strike alike, other nodes get the same
    /// damage: in the same record if they have it, and otherwise in a file of the same kind.
    private func damage() throws {
        let exposed = site.servers.filter { fragile.contains($0.id) && !has([.crashInWrite], $0) }
        if site.chance(0.15) { evictCaches() }
        let isAlike = site.plan.strikesAlike && site.chance(0.7)
        let victims = isAlike ? several(of: exposed) : site.pick(exposed).map { [$0] } ?? []
        let endings = site.pick([Self.storeEndings, [".log"], isAlike ? Self.storeEndings : [".log"], [""]]) ?? []
        let isBelowCache = site.chance(0.3)
        var (folder, record): (String, ArraySlice<UInt8>) = ("data", [])
        for victim in victims {
            // The nemesis's own reads must not meet the faults of the disk.
            let disk = victim.node.fileSystem.copy(withFlaws: [])
            let paths = try Self.files(below: folder, on: disk).filter { endings.contains(where: $0.hasSuffix) }
            guard let (path, position) = try find(record, in: paths, on: disk) ?? anyByte(of: paths, on: disk) else {
                continue
            }
            try victim.node.fileSystem.damage(
                path, at: UInt64(position), mask: 1 << UInt8(world.random.below(8)), isBelowCache: isBelowCache,
                mark: world.now)
            damaged.insert(victim.id)
            flips.append((victim.id, path, UInt64(position)))
            site.story.tell("damage of \(victim.name): byte \(position) in \(path)\(isBelowCache ? ", cached" : "")")
            site.story.count(ClusterPlan.Fault.damage)
            if isBelowCache { site.story.count(Variant.belowCache) }
            if !record.isEmpty { site.story.count(Variant.damageAlike) }
            (folder, record) = (disk.directory(of: path), try disk.readFile(path)?[position...].prefix(16) ?? [])
        }
    }

    private func find(_ bytes: ArraySlice<UInt8>, in paths: [String], on disk: SimulatedFileSystem) throws -> (
        String, Int
    )? {
        // Zeros would match in the unused end of any segment.
        guard bytes.count(where: { $0 != 0 }) > 8 else { return nil }
        for path in paths {
            let content = try disk.readFile(path) ?? []
            let found = content.indices.first { content[$0] == bytes.first && content[$0...].starts(with: bytes) }
            if let found { return (path, found) }
        }
        return nil
    }

    private func anyByte(of paths: [String], on disk: SimulatedFileSystem) throws -> (String, Int)? {
        guard let path = site.pick(paths), let end = try disk.readFile(path)?.lastIndex(where: { $0 != 0 }) else {
            return nil
        }
        return (path, world.random.below(end + 1))
    }

    /// Lets every read see the damage on the devices.
    func evictCaches() {
        guard !damaged.isEmpty else { return }
        site.story.tell("the page caches are dropped")
        site.story.count(Variant.eviction)
        for server in site.servers { server.node.fileSystem.evictCache() }
    }

    /// Reads a node's message about a torn write.
    func noteTornWrite(_ message: String, at server: SimulatedServer) {
        let words = message.split { $0 == " " || $0 == ":" }
        guard let cut = words.drop(while: { $0 != "byte" }).dropFirst().first.flatMap({ UInt64($0) }),
            // The loss of a marker or of an empty entry costs no write.
            let count = UInt64(words[1]), count > FrameHeader.byteCount,
            flips.contains(where: {
                $0.node == server.id && $0.path == words[0] && (cut..<cut + count).contains($0.position)
            })
        else { return }
        hasFakedTornWrite = true
        site.story.count(ClusterStory.Repair.damagedTail)
    }

    private static func files(below path: String, on disk: SimulatedFileSystem) throws -> [String] {
        guard let names = try? disk.list(path) else { return try disk.exists(path) ? [path] : [] }
        return try names.flatMap { try files(below: "\(path)/\($0)", on: disk) }
    }
}
