// The clients of `LoadGen chaos`'s keyspace workload, on simulated nodes. They write in sessions and resend each
// unanswered request to any node, sometimes to two at once; every attempt must get the same answer. Some blind puts and
// some reads take the plain paths, which have neither sessions nor revisions.
import Base
import Cluster
import KeyValue
import LabKit
import Storage
import StrataNode
import Synchronization

/// Carries the results of completions, with their times, to the code that runs the world.
final class Mailbox<Message: Sendable>: Sendable {
    private let messages = Mutex<[(message: Message, time: UInt64)]>([])
    private let clock: WorldClock

    init(_ world: SimulatedWorld) { clock = world.clock }

    func post(_ message: Message) { messages.withLock { $0.append((message, clock.now.load(ordering: .relaxed))) } }

    func drain() -> [(message: Message, time: UInt64)] {
        messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
    }
}

extension KeyspaceHistory.Record {
    init(_ record: KeyRecord) {
        self.init(
            String(decoding: record.key, as: UTF8.self), String(decoding: record.value, as: UTF8.self),
            revision: record.modRevision)
    }
}

final class KeyspaceOracle {
    static let prefix = "checked/"

    private struct Attempt: Hashable {
        var client: Int
        var call: Int
    }

    private enum Reply {
        case session(client: Int, Result<UInt64, RequestError>)
        case answer(Attempt, Result<KeyspaceAnswer, RequestError>)
        case plainPut(Attempt, Result<UInt64, RequestError>)
        case plainRead(key: String, start: UInt64, value: [UInt8]?)
    }

    private struct Client {
        var plan: KeyspaceClient
        var session: UInt64?
        /// Counts the calls, and so numbers the writes of the session.
        var call = 0
        var open: (request: KeyspaceHistory.Request, start: UInt64, isPlain: Bool)?
        /// When to send again, or to give up a plain put.
        var due: UInt64 = 0
    }

    private let cluster: SimulatedCluster
    private let mailbox: Mailbox<Reply>
    private var clients: [Client]
    private var answers: [Attempt: KeyspaceAnswer] = [:]
    private var plainReads: [(key: String, value: String?, start: UInt64, end: UInt64)] = []
    private(set) var calls: [KeyspaceHistory.Call] = []
    private(set) var problems: [String] = []
    /// Answers to writes that had been answered before.
    private(set) var repeatedAnswers = 0
    private static let timeout: UInt64 = 300_000_000

    private var world: SimulatedWorld { cluster.world }
    var plan: KeyspaceClient { clients[0].plan }
    var isIdle: Bool { clients.allSatisfy { $0.open == nil } }

    init(_ cluster: SimulatedCluster, seed: UInt64) {
        self.cluster = cluster
        mailbox = Mailbox(cluster.world)
        clients = (0..<4).map {
            Client(plan: KeyspaceClient(number: $0, prefix: Self.prefix, seed: seed, hasOrder: cluster.engine == .lsm))
        }
    }

    /// Takes the answers, and sends what is due. Without `beginsCalls`, it only finishes the open ones.
    func advance(beginsCalls: Bool = true) {
        for (reply, time) in mailbox.drain() { take(reply, at: time) }
        for number in clients.indices where clients[number].due <= world.now {
            if clients[number].open?.isPlain == true { finish(number, .unknown, at: world.now) }
            if clients[number].open == nil, beginsCalls, clients[number].session != nil { begin(number) }
            clients[number].due = world.now + Self.timeout
            send(number)
            if clients[number].open?.isPlain == false, world.random.chance(0.2) { send(number) }
        }
    }

    private func anyNode() -> SimulatedRequests? {
        cluster.nodes.filter(\.isUp).randomElement(using: &world.random)?.requests
    }

    private func begin(_ number: Int) {
        let request = clients[number].plan.next()
        var isPlain = false
        if case .transaction(let writes) = request { isPlain = writes[0].expected == nil && world.random.chance(0.5) }
        clients[number].call += 1
        clients[number].open = (request, world.now, isPlain)
        guard case .read(let keys) = request else { return }
        anyNode()?.get(key: Array(keys[0].utf8), consistency: .linearizable) { [mailbox, start = world.now] result in
            if case .success(let value) = result { mailbox.post(.plainRead(key: keys[0], start: start, value: value)) }
        }
    }

    private func send(_ number: Int) {
        guard let node = anyNode() else { return }
        guard let session = clients[number].session else {
            return node.openSession { [mailbox] in mailbox.post(.session(client: number, $0)) }
        }
        guard let open = clients[number].open else { return }
        let attempt = Attempt(client: number, call: clients[number].call)
        if open.isPlain, case .transaction(let writes) = open.request { return put(writes[0], attempt, on: node) }
        let (request, sequence) = (Self.request(open.request), UInt64(attempt.call))
        // The last few answers stay, so that late attempts get theirs.
        let write = WriteSequence(client: session, sequence: sequence, acknowledged: sequence - min(sequence, 4))
        node.perform(request, session: request.canWrite ? write : nil) { [mailbox] in
            mailbox.post(.answer(attempt, $0))
        }
    }

    /// Writes as SET does, with or without a time to live.
    private func put(_ write: KeyspaceHistory.Write, _ attempt: Attempt, on node: SimulatedRequests) {
        let (key, value) = (Array(write.key.utf8), Array((write.value ?? "").utf8))
        let milliseconds: Int64? = if case .milliseconds(let time) = write.lifetime { Int64(time) } else { nil }
        node.put(key: key, value: value, milliseconds: milliseconds) { [mailbox] in
            mailbox.post(.plainPut(attempt, $0))
        }
    }

    private func isOpen(_ attempt: Attempt) -> Bool {
        clients[attempt.client].call == attempt.call && clients[attempt.client].open != nil
    }

    private func take(_ reply: Reply, at time: UInt64) {
        switch reply {
        case .session(let number, let result):
            if clients[number].session == nil { clients[number].session = try? result.get() }
            if clients[number].open == nil { clients[number].due = time }
        case .plainRead(let key, let start, let value):
            plainReads.append((key, value.map { String(decoding: $0, as: UTF8.self) }, start, time))
        case .plainPut(let attempt, let result):
            guard isOpen(attempt) else { return }
            switch result {
            case .success(let revision): finish(attempt.client, .done(revision: revision), at: time)
            case .failure(.unknown), .failure(.storage): finish(attempt.client, .unknown, at: time)
            case .failure: finish(attempt.client, .notApplied, at: time)
            }
        case .answer(let attempt, .failure(.invalid(let what, let text))):
            if isOpen(attempt) || what != .sequenceForgotten { problems.append(text) }
        case .answer(_, .failure): break
        case .answer(let attempt, .success(let answer)):
            if let first = answers[attempt] {
                repeatedAnswers += 1
                if first != answer { problems.append("one write was answered \(first) and \(answer)") }
            }
            guard isOpen(attempt), let request = clients[attempt.client].open?.request else { return }
            if Self.request(request).canWrite { answers[attempt] = answer }
            let outcome = Self.outcome(answer, of: request)
            if outcome == .notApplied { problems.append("\(request) got \(answer)") }
            finish(attempt.client, outcome, at: time)
        }
    }

    private func finish(_ number: Int, _ outcome: KeyspaceHistory.Outcome, at time: UInt64) {
        guard let open = clients[number].open.take() else { return }
        calls.append(KeyspaceHistory.Call(open.request, outcome, start: open.start, end: time))
        clients[number].plan.learn(outcome, of: open.request)
        clients[number].due = time
    }

    /// The plain reads that gave a value which nobody wrote, which was replaced, had expired, or had been missing.
    func wrongPlainReads(in history: KeyspaceHistory) -> [String] {
        var writers: [String: KeyspaceHistory.Call] = [:]
        var replacements: [String: [KeyspaceHistory.Call]] = [:]
        for call in calls {
            if case .done = call.outcome {
                for write in call.writes { replacements[write.key, default: []].append(call) }
            }
            for value in call.writes.compactMap(\.value) { writers[value] = call }
        }
        let misses = Dictionary(grouping: plainReads.filter { $0.value == nil }, by: \.key)
        return plainReads.compactMap { read in
            guard let value = read.value, !history.initial.contains(where: { $0.value == value }) else { return nil }
            guard let writer = writers[value] else { return "GET \(read.key) gave \(Array(value.utf8))" }
            guard writer.outcome != .unknown else { return nil }
            if replacements[read.key, default: []].contains(where: { $0.start > writer.end && $0.end < read.start }) {
                return "stale read: GET \(read.key) gave \(value) after it was replaced"
            }
            if misses[read.key, default: []].contains(where: { $0.start > writer.end && $0.end < read.start }) {
                return "GET \(read.key) gave \(value) after it had been missing"
            }
            guard case .milliseconds(let time) = writer.writes[0].lifetime, history.clockFaults.isEmpty,
                read.start > writer.end + (time + 1) * 1_000_000
            else { return nil }
            return "GET \(read.key) gave \(value) after its deadline"
        }
    }

    static func request(_ request: KeyspaceHistory.Request) -> KeyspaceRequest {
        func read(_ key: String) -> TransactionStep { .range(RangeQuery(.key(Array(key.utf8)))) }
        switch request {
        case .grant(let id, let seconds): return .grantLease(id: id, seconds: Int64(seconds))
        case .renew(let id): return .renewLease(id: id)
        case .revoke(let id): return .revokeLease(id: id)
        case .read(let keys): return .transaction(KeyTransaction(then: keys.map(read)))
        case .list: return .transaction(KeyTransaction(then: [.range(RangeQuery(.prefix(Array(prefix.utf8))))]))
        case .transaction(let writes):
            let comparisons = writes.compactMap { write in
                write.expected.map { KeyComparison(.key(Array(write.key.utf8)), .equal, .modRevision($0)) }
            }
            let reads = comparisons.isEmpty ? [] : writes.map { read($0.key) }
            return .transaction(KeyTransaction(if: comparisons, then: writes.map(step), else: reads))
        }
    }

    private static func step(_ write: KeyspaceHistory.Write) -> TransactionStep {
        guard let value = write.value else { return .delete(.key(Array(write.key.utf8))) }
        var put = KeyPut(key: Array(write.key.utf8), value: Array(value.utf8))
        switch write.lifetime {
        case .forever: break
        case .milliseconds(let milliseconds): put.expiry = .after(milliseconds: Int64(milliseconds))
        case .lease(let id): put.lease = id
        }
        return .put(put)
    }

    static func outcome(_ answer: KeyspaceAnswer, of request: KeyspaceHistory.Request) -> KeyspaceHistory.Outcome {
        switch (answer.outcome, request) {
        case (.refused(.leaseNotFound), _): return .leaseNotFound
        case (.refused, _): return .notApplied
        case (.transaction(true, _), .transaction), (.lease, _), (.leases, _), (.done, _):
            return .done(revision: answer.revision)
        case (.transaction, _):
            return .found(answer.records.map { KeyspaceHistory.Record($0) }, revision: answer.revision)
        }
    }
}
