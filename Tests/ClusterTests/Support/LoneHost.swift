// A single host of a cluster of one or three, without running peers. Its simulated disk completes requests at once, and
// the test advances its clock. Everything runs on the test's thread.
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import Synchronization

@testable import Cluster

/// A state machine whose reaction to each entry is set by the test.
final class ScriptedMachine: StateMachine {
    var frameKind: FrameKind { .command }
    var appliedAtStart: LogIndex { 0 }
    private(set) var applied: [[UInt8]] = []
    /// Thrown for an entry whose payload begins with the byte.
    var failures: [UInt8: StateMachineFailure] = [:]
    /// A worker applies the entries whose payload begins with one of these bytes.
    var slow: Set<UInt8> = []
    /// Has no effect: this machine does not validate proposals.
    var refused: Set<UInt8> = []
    /// Simulates a store that has fallen behind.
    var needsBackpressure = false
    /// The store falls behind with the entry whose payload begins with this byte.
    var fillsStore: UInt8?
    var snapshotStore: (any SnapshotStore)?
    /// The throttle's delay for each entry, in nanoseconds.
    var writeDelay: UInt64 = 0
    var delaysWrites: Bool { writeDelay > 0 }

    func takeWriteDelay() -> UInt64 { writeDelay }

    func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool {
        !slow.contains(entry.payload.first ?? 0)
    }

    func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        if let first = entry.payload.first, let failure = failures[first] { throw failure }
        applied.append(Array(entry.payload))
        if let fillsStore, entry.payload.first == fillsStore { needsBackpressure = true }
        return .success(entry.index)
    }
}

/// Records the result of a request.
final class Answer<Value: Sendable>: Sendable {
    private let state = Mutex<Result<Value, RequestError>?>(nil)
    var result: Result<Value, RequestError>? { state.withLock { $0 } }
    var completion: @Sendable (Result<Value, RequestError>) -> Void {
        { [self] result in state.withLock { $0 = result } }
    }

    var error: RequestError? {
        if case .failure(let error)? = result { return error }
        return nil
    }
}

final class LoneHost: HostEnvironment {
    let fileSystem = SimulatedFileSystem(seed: 1)
    let inbox: HostInbox
    private(set) var host: ClusterHost!
    let members: [Member]
    private(set) var now: UInt64 = 1_000_000_000
    private(set) var submitted: [StorageRequest] = []
    var holdsStorage = false
    private var applying: [ApplyTask] = []
    /// If true, apply tasks wait for `releaseApply()`.
    var holdsApply = false
    /// Snapshot tasks run only if the test performs them.
    private(set) var snapshotTasks: [SnapshotTask] = []
    /// Whether the peer is reachable. Called for each proposal to be forwarded.
    var reaches: () -> Bool = { true }
    private(set) var sent: [(lane: PeerLane, peer: NodeID, messages: [PeerMessage])] = []
    /// If set, it gets the batches for peers, and `sent` does not.
    var network: ((PeerBatch, PeerLane, NodeID) -> Void)?
    private(set) var fetches: [LogFetch.Purpose] = []

    /// - Parameter place: which of the members this host is.
    init(size: Int = 1, place: Int = 0, timer: (any WriteTimer)? = nil, memory: MemoryBudget = .unlimited) throws {
        members = (1...size).map { Member(name: "node\($0)", incarnation: "\($0)", address: "host:\($0)") }
        inbox = HostInbox(diagnostics: Diagnostics(), timer: timer, memory: memory, wake: {}, takeTurn: {})
        try fileSystem.createDirectory("data")
        host = ClusterHost(
            member: members[place], members: MembershipTable(ClusterMembership(founders: members)), founders: members,
            settings: ClusterHost.Settings(), seed: 1, inbox: inbox, environment: self
        ) { _, _ in }
    }

    func add(_ id: GroupID, _ machine: any StateMachine, options: SegmentedLog.Options = .init()) throws {
        host.addGroup(
            id,
            log: try SegmentedLog.open(directory: "data/log-\(id.rawValue)", fileSystem: fileSystem, options: options),
            hardStateFile: try HardStateFile.open(path: "data/state-\(id.rawValue)", fileSystem: fileSystem),
            hardState: HardState(),
            history: MembershipHistory(base: (0, ClusterMembership(founders: members).initial)), machine: machine,
            durability: .power)
    }

    /// Runs the host, advancing the clock by one tick per turn.
    func run(turns: Int = 10) {
        for _ in 0..<turns {
            now += 10_000_000
            _ = host.poll(now: now)
        }
    }

    /// A turn in which no time passes.
    /// - Returns: when the next one is due.
    @discardableResult
    func poll() -> UInt64 { host.poll(now: now) }

    func propose(_ payload: [UInt8], to id: GroupID, wait: Proposal.Wait = .applied) -> Answer<UInt64> {
        let answer = Answer<UInt64>()
        inbox.post(.propose(id, Proposal(payload: payload, wait: wait, completion: answer.completion)))
        return answer
    }

    /// - Parameter writtenAt: when the disk is said to have finished.
    func releaseStorage(writtenAt: UInt64? = nil) {
        let requests = submitted
        submitted = []
        for request in requests {
            var receipt = request.perform()
            receipt.writtenAt = writtenAt
            inbox.post(.stored(receipt), lane: .control)
        }
    }

    func submit(_ request: StorageRequest) {
        submitted.append(request)
        if !holdsStorage { releaseStorage() }
    }

    func canReach(_ peer: NodeID) -> Bool { reaches() }
    func submit(_ task: ApplyTask) {
        applying.append(task)
        if !holdsApply { releaseApply() }
    }

    func releaseApply() {
        let tasks = applying
        applying = []
        for task in tasks { inbox.post(.applied(task.perform()), lane: .control) }
    }

    func submit(_ task: SnapshotTask) { snapshotTasks.append(task) }
    func fetch(_ fetch: LogFetch) {
        fetches.append(fetch.purpose)
        inbox.post(.fetched(fetch.perform()))
    }

    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {
        if let network { return network(messages, lane, peer) }
        sent.append((lane, peer, PeerCodec.decode(messages.joined) ?? []))
    }
}
