// Members of a classic group (JoinGroup, SyncGroup) use the service behind the front ends. They are killed and paused,
// and their coordinators crash and are isolated. No part may have two owners at any time.
import Cluster
import ConsumerGroups
import GroupService
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

private let second: UInt64 = 1_000_000_000
private let parts: UInt8 = 8

/// A classic client with the eager protocol: it gives everything up before it joins again.
private final class ClassicClient: Sendable {
    fileprivate enum Phase { case join, sync, work }

    fileprivate struct State {
        var id: String
        var isNew = true
        var phase = Phase.join
        var generation: Int32 = 0
        /// The assignments that the group's leader sends with its next sync.
        var division: [ClassicAssignment] = []
        var owned: Set<UInt8> = []
        /// Until this time on the world's clock, no other member owns this client's parts.
        var sessionEnd: UInt64 = 0
        var nextRequest: UInt64 = 0
        var isAsking = false
        /// The number of the request in flight. It is abandoned at `requestEnd`, as if its connection had broken.
        var request = 0
        var requestEnd: UInt64 = 0
        var isDead = false
        var pausedUntil: UInt64 = 0
        var target = 0
        var incarnation = 0
    }

    static let group = "classic"
    private static let sessionTimeoutMs: UInt32 = 2_000
    /// In nanoseconds, with a margin of 10% for clock error and rounding.
    private static let session = UInt64(sessionTimeoutMs) * 900_000

    let name: String
    private let state: Mutex<State>

    init(_ name: String) {
        self.name = name
        state = Mutex(State(id: "\(name)-0"))
    }

    func owned(at now: UInt64) -> Set<UInt8> {
        state.withLock { $0.isDead || $0.phase != .work || now >= $0.sessionEnd ? [] : $0.owned }
    }

    func kill() { state.withLock { $0.isDead = true } }

    func pause(until time: UInt64) { state.withLock { $0.pausedUntil = time } }

    func step(in cluster: SimulatedCluster) {
        let now = cluster.world.now
        let request = state.withLock { state -> State? in
            guard !state.isDead, now >= max(state.pausedUntil, state.nextRequest) else { return nil }
            if state.isAsking {
                guard now >= state.requestEnd else { return nil }
                state.target = (state.target + 1) % cluster.nodes.count
            }
            state.isAsking = true
            state.request += 1
            state.requestEnd = now + 8 * second
            return state
        }
        guard let request else { return }
        let names = cluster.nodes.map(\.member.name)
        guard let groups = cluster.nodes[request.target].node?.consumerGroups else {
            return refused(.unavailable("down"), request.request, names, now)
        }
        // The world's thread is the only one that runs anything.
        nonisolated(unsafe) let clock = cluster.world
        switch request.phase {
        case .join:
            var join = ClassicJoin(
                group: Self.group, memberID: request.id, isNew: request.isNew, protocolType: "consumer",
                protocols: [ClassicProtocol(name: "range", metadata: Array(name.utf8))])
            join.sessionTimeoutMs = Self.sessionTimeoutMs
            join.rebalanceTimeoutMs = 5_000
            groups.join(join) { [self] in finish($0, request.request, names, clock.now) { $0.begin($1) } }
        case .sync:
            let sync = ClassicSync(
                group: Self.group, memberID: request.id, generation: request.generation, assignments: request.division)
            groups.sync(sync) { [self] in
                finish($0, request.request, names, clock.now) { state, part in
                    state.owned = Set(part)
                    state.phase = .work
                    state.sessionEnd = now + Self.session
                }
            }
        case .work:
            let member = GroupMemberName(group: Self.group, member: request.id)
            groups.heartbeat(member, instanceID: nil, generation: request.generation) { [self] in
                finish($0, request.request, names, clock.now) { state, _ in
                    state.sessionEnd = now + Self.session
                    state.nextRequest = clock.now + 300_000_000
                }
            }
        }
    }

    private func finish<Value>(
        _ result: Result<Value, RequestError>, _ request: Int, _ names: [String], _ now: UInt64,
        _ take: (inout State, Value) -> Void
    ) {
        switch result {
        case .success(let value):
            state.withLock { state in
                guard state.request == request else { return }
                state.isAsking = false
                take(&state, value)
            }
        case .failure(let error): refused(error, request, names, now)
        }
    }

    private func refused(_ error: RequestError, _ request: Int, _ names: [String], _ now: UInt64) {
        state.withLock { state in
            guard state.request == request else { return }
            state.isAsking = false
            state.nextRequest = now + 50_000_000
            switch error {
            case .notLeader(let leader):
                state.target = names.firstIndex { $0 == leader?.name } ?? (state.target + 1) % names.count
            case .invalid(let kind, _) where kind.groupErrorCode == 25:
                state.incarnation += 1
                state.id = "\(name)-\(state.incarnation)"
                state.isNew = true
                state.phase = .join
            case .invalid(let kind, _) where kind.groupErrorCode == 22 || kind.groupErrorCode == 27:
                state.phase = .join
            case .invalid: Issue.record("\(name): \(error)")
            case .unavailable, .unknown, .storage: state.target = (state.target + 1) % names.count
            }
        }
    }
}

extension ClassicClient.State {
    fileprivate mutating func begin(_ joined: ClassicJoined) {
        isNew = false
        generation = joined.generation
        phase = .sync
        division = joined.members.enumerated().map { place, member in
            let part = (0..<parts).filter { Int($0) % joined.members.count == place }
            return ClassicAssignment(memberID: member.id, assignment: part)
        }
    }
}

@Suite(.shared) struct ClassicGroupSimulationTests {
    @Test(arguments: (0..<3).map { UInt64($0) })
    func noPartHasTwoOwners(seed: UInt64) throws {
        let cluster = try SimulatedCluster(seed: 700 + seed)
        let world = cluster.world
        #expect(world.run(for: 10 * second) { cluster.leader != nil })
        var clients = (0..<3).map { ClassicClient("client-\($0)") }
        var started = clients.count
        var isEverywhere = false

        func live(for duration: UInt64, until done: () -> Bool = { false }) -> Bool {
            let end = world.now + duration
            while world.now < end {
                for client in clients { client.step(in: cluster) }
                world.run(for: 20_000_000)
                let owned = clients.map { $0.owned(at: world.now) }
                let all = owned.reduce(into: Set<UInt8>()) { $0.formUnion($1) }
                let count = owned.reduce(0) { $0 + $1.count }
                #expect(count == all.count, "seed \(seed), \(world.now): \(owned)")
                isEverywhere = all.count == Int(parts) && owned.allSatisfy { !$0.isEmpty }
                if done() { return true }
            }
            return done()
        }

        #expect(live(for: 30 * second) { isEverywhere }, "seed \(seed): the first members never settled")
        for step in 0..<20 {
            if world.random.chance(0.25) { cluster.nodes.randomElement(using: &world.random)?.crash() }
            if world.random.chance(0.2) {
                cluster.isolated = world.random.chance(0.5) ? [] : [cluster.nodes[step % 3].member.id]
            }
            if clients.count > 1, world.random.chance(0.2) {
                clients.remove(at: Int.random(in: clients.indices, using: &world.random)).kill()
            }
            if clients.count < 4, world.random.chance(0.4) {
                clients.append(ClassicClient("client-\(started)"))
                started += 1
            }
            if world.random.chance(0.3) {
                let pause = UInt64.random(in: second / 2...4 * second, using: &world.random)
                clients.randomElement(using: &world.random)?.pause(until: world.now + pause)
            }
            _ = live(for: UInt64.random(in: second / 10...2 * second, using: &world.random))
            for node in cluster.nodes where !node.isUp && world.random.chance(0.6) { try node.start() }
        }
        try cluster.heal()
        #expect(live(for: 60 * second) { isEverywhere }, "seed \(seed): not settled at the end")
    }
}
