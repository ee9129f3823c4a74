// The operator of a simulated cluster, who restarts, adds, drains and removes nodes by the manual, one step at a time.
// Nodes that have ended are started, as a supervisor would. Nothing is repaired unless a node's advice says how.
import Base
import Broker
import Cluster
import FileIO
import Raft
import SimulatedIO
import StrataNode
import Synchronization

final class SimulatedOperator {
    /// Does the next part of a step, and returns true when the step is complete.
    private typealias Task = () throws -> Bool

    private let site: ClusterSite
    private let nemesis: Nemesis
    private var task: Task?
    /// Goes on beside the planned step, and in every phase.
    private var replacements: [Task] = []
    private var nextLook: UInt64 = 0
    /// The groups of which a node has said that no replica is whole.
    private(set) var reportedLost: Set<String> = []
    private var addedCount: Int = 0
    /// Whether the operator knows that no node with a replica is away, and so may accept a loss.
    var mayAcceptLoss: Bool = false
    /// Whether acknowledged writes may be gone, so that the oracles prove nothing any more.
    private(set) var hasAcceptedLoss: Bool = false
    /// How often the cluster has rightly waited for a person.
    private(set) var decisionCount: Int = 0

    private var world: SimulatedWorld { site.world }
    private var story: ClusterStory { site.story }
    var isIdle: Bool { task == nil && replacements.isEmpty }

    init(_ site: ClusterSite, nemesis: Nemesis) { (self.site, self.nemesis) = (site, nemesis) }

    /// - Parameters:
    ///   - continues: whether the step under way goes on.
    ///   - begins: whether a new step of the plan may begin.
    func advance(continues: Bool, begins: Bool) throws {
        guard world.now >= nextLook else { return }
        nextLook = world.now + site.milliseconds(50...250)
        for server in site.servers { try supervise(server) }
        if try replacements.first?() == true { replacements.removeFirst() }
        if continues, try task?() == true { task = nil }
        if begins, isIdle, site.chance(0.2), let step = site.pick(site.plan.steps) { try begin(step) }
    }

    private func supervise(_ server: SimulatedServer) throws {
        let node = server.node
        if node.hasDeparted {
            story.tell("\(server.name) has left")
            return site.retire(server)
        }
        if let failure = node.node?.host.failure {
            story.tell("\(server.name) ends: \(failure)")
            if !nemesis.explains(failure) { story.fail("a node ends only if its disk fails", failure) }
            node.crash()
        }
        try followAdvice(of: server)
        guard !node.isUp, !nemesis.holdsDown(server), site.servers.contains(where: { $0 === server }) else { return }
        do {
            try node.start()
            story.tell("\(server.name) starts")
        } catch let error as NodeError {
            story.tell("\(server.name) does not start: \(error)")
            // The end of the process gives its locks back.
            node.cutPower()
            guard try !followAdvice(of: server), !nemesis.explains(error.description) else { return }
            story.fail("a refusal names its remedy", "\(error)")
        }
    }

    // MARK: Repairs

    /// Does what a node has asked for since the last look. Returns whether it has asked for anything.
    @discardableResult private func followAdvice(of server: SimulatedServer) throws -> Bool {
        let all = server.node.advice.drain().map(\.message)
        for advice in all where advice.remedy != .startNodes && nemesis.damaged.isEmpty {
            story.fail("errors that pass need no operator", "\(server.name) asks for \(advice)")
        }
        // A command stops the node. It asks again for whatever it still needs.
        for advice in all where try follow(advice, at: server) { break }
        return !all.isEmpty
    }

    /// Returns whether the node was stopped for it.
    private func follow(_ advice: Advice, at server: SimulatedServer) throws -> Bool {
        let name = advice.replica
        switch advice.remedy {
        case .startNodes:
            // The supervisor starts all nodes anyway.
            return false
        case .recover, .reassign,
            .acceptLoss where site.servers.count == 1:
            reportedLost.insert(name)
            return false
        case .restart:
            story.tell("the operator restarts \(server.name), as it asks")
            server.node.crash()
        case .replaceMember:
            replace(server)
        case .rewriteRegistry:
            story.tell("the operator writes the registry of \(server.name) anew")
            try server.repair { _ = try GroupRegistry.rebuild(directory: "data", fileSystem: $0) }
        case .rebuild:
            guard decide(on: advice, at: server) else { return false }
            story.count(ClusterStory.Repair.givenUp)
            try server.repair { _ = try GroupRepair.giveUp(name, of: server.node.formed, in: "data", fileSystem: $0) }
        case .acceptLoss:
            guard decide(on: advice, at: server) else { return false }
            story.count(ClusterStory.Repair.acceptedLoss)
            hasAcceptedLoss = true
            try server.repair { _ = try GroupRepair.acceptLoss(ofRebuilt: name, in: "data", fileSystem: $0) }
        }
        return true
    }

    /// Whether to follow advice that may lose data.
    private func decide(on advice: Advice, at server: SimulatedServer) -> Bool {
        guard mayAcceptLoss else { return false }
        if nemesis.damaged.count < 2, !nemesis.hasFakedTornWrite {
            story.fail("one damaged node needs no operator", "\(server.name) asks for \(advice)")
        }
        story.tell("the operator: \(advice.remedy) for \(advice.replica) of \(server.name)")
        decisionCount += 1
        return true
    }

    private func replace(_ server: SimulatedServer) {
        story.tell("the operator replaces \(server.name)")
        story.count(ClusterStory.Repair.replacement)
        site.retire(server)
        var adding: Task?
        replacements.append { [unowned self] in
            if let adding { return try adding() }
            if holds({ $0.member(server.id) == nil }, orSend: .remove(name: server.name), but: server) {
                adding = try addNode()
            }
            return false
        }
    }

    // MARK: Planned steps

    func begin(_ step: ClusterPlan.Step) throws {
        guard let server = site.pick(site.running), let node = server.node.node else { return }
        switch step {
        case .restart:
            task = restart(server)
        case .add:
            guard site.servers.count < 5 else { return }
            return task = try addNode()
        case .remove:
            guard site.membership?.voters.count ?? 0 > 3, site.membership?.member(server.id) != nil else { return }
            task = drainAndRemove(server)
        case .move:
            guard site.servers.count > 3, let topic = site.pick(node.topics.records.filter { !$0.isInternal }) else {
                return
            }
            move(topic, through: node.broker)
        case .transfer:
            node.administration.transfer(group: nil, to: server.name) { _ in }
        }
        story.tell("the operator: \(step) \(server.name)")
        story.count(step)
    }

    /// Replaces a member that works, by the manual.
    func beginReplacing(_ server: SimulatedServer) throws {
        let (adding, removing) = (try addNode(), drainAndRemove(server))
        var isAdded = false
        task = {
            if !isAdded { isAdded = try adding() }
            return try isAdded && removing()
        }
    }

    /// Gives each partition a replica on every node.
    func spreadTopics() throws {
        let names = site.servers.map(\.name)
        for topic in site.running.first?.node.node?.topics.records ?? [] where !topic.isInternal {
            let all = Dictionary(uniqueKeysWithValues: (0..<topic.partitionCount).map { ($0, Optional(names)) })
            let refusals: [UInt32: RequestError] = try site.cluster.ask {
                $0.broker.reassign(all, of: topic.name, keepsFactor: false, completion: $1)
            }
            if let refusal = refusals.values.first { throw refusal }
        }
    }

    /// Moves a partition in one of the ways of Strata's tools and of Kafka's, or cancels all moves.
    private func move(_ topic: TopicRecord, through broker: ReplicatedBroker) {
        let names = site.servers.shuffled(using: &world.random).map(\.name)
        func reassign(_ replicas: [String]?) {
            let all = (0..<topic.partitionCount).map { ($0, replicas) }
            broker.reassign(Dictionary(uniqueKeysWithValues: all), of: topic.name, keepsFactor: false) { _ in }
        }
        switch world.random.below(4) {
        case 0: broker.place(topic: topic.name, partition: 0, on: Array(names.prefix(3)), isDryRun: false) { _ in }
        case 1: reassign(nil)
        case let choice: reassign(Array(names.prefix(choice + 1)))
        }
    }

    private func restart(_ server: SimulatedServer) -> Task {
        let (node, epoch, end) = (server.node, server.node.epoch, world.now + 5 * SimulatedTime.second)
        let handedOver = Mailbox<Bool>(world)
        node.post(.run { $0.handOver(patience: SimulatedTime.second) { handedOver.post($0) } }, lane: .control)
        return { [world] in
            guard node.epoch == epoch else { return true }
            guard !handedOver.drain().isEmpty || world.now >= end else { return false }
            // A process that hangs is killed.
            if node.pausedUntil > world.now || node.diskStalledUntil > world.now { node.crash() } else { node.stop() }
            return true
        }
    }

    private func addNode() throws -> Task {
        addedCount += 1
        let server = try site.add("added\(addedCount)")
        story.tell("the operator: add \(server.name)")
        story.count(ClusterPlan.Step.add)
        return { [unowned self] in
            guard !holds({ $0.member(server.id) != nil }, orSend: .add(server.node.member, .voter), but: server) else {
                return site.configurations.allSatisfy {
                    $0.group >= .firstPartition || $0.configuration.voters.contains(server.id)
                }
            }
            return false
        }
    }

    private func drainAndRemove(_ server: SimulatedServer) -> Task {
        { [unowned self] in
            let isDemoted = { (members: ClusterMembership) in !members.voters.contains(server.id) }
            guard holds(isDemoted, orSend: .setRole(name: server.name, .learner), but: server) else { return false }
            let others = site.running.filter { $0 !== server }.flatMap { $0.node.node?.host.groupMemberships ?? [] }
            guard site.running.count == site.servers.count,
                !others.contains(where: { ($0.configuration.voters + $0.configuration.outgoing).contains(server.id) }),
                holds({ $0.member(server.id) == nil }, orSend: .remove(name: server.name), but: server)
            else { return false }
            // A node that was away at the time never learns of its removal from the log. Its peers refuse it.
            if site.servers.contains(where: { $0 === server }), site.chance(0.1) { site.retire(server) }
            return !site.servers.contains { $0 === server }
        }
    }

    /// Whether the members are as wanted. If not, it sends the command to some other node.
    private func holds(
        _ isWanted: (ClusterMembership) -> Bool, orSend command: MembershipCommand, but server: SimulatedServer
    ) -> Bool {
        let others = site.running.filter { $0 !== server }.compactMap(\.node.node)
        if let newest = others.map(\.host.members.current).max(by: { $0.version < $1.version }), isWanted(newest) {
            return true
        }
        site.pick(others)?.administration.change(command) { _ in }
        return false
    }
}
