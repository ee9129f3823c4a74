// Clients that send pipelines as RESP's do: some writes, and reads once those are answered. Entries defer some writes,
// others wait for memory, and some clients read their answers slowly. ``SentPipeline`` judges what became of each.
import Base
import Cluster
import FrontEndKit
import KeyValue
import Storage
import StrataNode

final class PipelineLoad: SimulatedLoad {
    private enum Kind: CaseIterable {
        case plain
        /// It begins a chain.
        case conditional
        /// It uses up its chain's share of the entry, which defers the writes behind it.
        case heavy
        /// It returns the large value, so it waits while answers are short of memory.
        case reading
        /// It replaces the large value, so it waits while writes are short of memory.
        case large
    }

    private struct Client {
        var connection: SimulatedConnection?
        var serverName: String = ""
        var pipeline: SentPipeline?
        /// When to send the next pipeline. A client that has no answers by then goes on with a new connection.
        var due: UInt64 = 0
    }

    /// Small enough that the writes of the loads meet each limit.
    static var applyLimits: ApplyLimits {
        var limits = ApplyLimits()
        (limits.chain.bytesWritten, limits.entry.bytesWritten, limits.answerBytes) = (1 << 10, 16 << 10, 48 << 10)
        return limits
    }

    private static let largeKey: [UInt8] = Array("pipe/large".utf8)
    private static let heavyKey: [UInt8] = Array("pipe/heavy".utf8)
    /// The row in which the store notes that it has deferred a chain.
    private static let breaksKey: [UInt8] = KeyValueLimits.reservedPrefix + Array("chains".utf8)

    private let site: ClusterSite
    private let largeValue: [UInt8]
    /// The load's own generator, so that it changes no choice of the others.
    private var random: SeededRandom
    private var clients: [Client] = Array(repeating: Client(), count: 3)
    private var pipelines: [SentPipeline] = []
    private var nextShortage: UInt64 = 0
    private var hasHadLongShortage: Bool = false

    private var now: UInt64 { site.world.now }

    init(_ site: ClusterSite) throws {
        var random = SeededRandom(seed: SeededRandom.mix(site.plan.seed) ^ 0x5049_5045)
        let value = (0..<20_000).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        (self.site, self.random, largeValue) = (site, random, value)
        // From the first transaction on, the store keeps the revision of each key.
        let first = KeyTransaction(then: [.put(KeyPut(key: Self.largeKey, value: value))])
        _ = try site.cluster.askKeys { $0.perform(.transaction(first), completion: $1) }
    }

    var progress: [String: Int] { ["the clients with pipelines": pipelines.count(where: \.isAcknowledged)] }

    func advance() {
        for number in clients.indices {
            let client = clients[number]
            if client.pipeline?.isAnswered == true, let connection = client.connection, connection.isIdle {
                rest(number, connection)
            }
            if clients[number].due <= now { begin(number) }
        }
        if site.plan.memoryBytes != nil, now >= nextShortage { beginShortage() }
        for server in site.running where server.node.node?.host.inbox.memory.waitingCount(for: .answers) != 0 {
            site.story.count(ClusterStory.Repair.waitForMemory)
        }
    }

    /// Stands for other clients, which take all of a node's memory for answers or for writes. Once in a run, a shortage
    /// of answers may outlast the deadline of the requests that wait.
    private func beginShortage() {
        nextShortage = now + UInt64(200 + random.below(600)) * SimulatedTime.millisecond
        guard let node = site.running.randomElement(using: &random)?.node.requests else { return }
        let use: MemoryBudget.Use = random.chance(0.7) ? .answers : .writes
        let isLong = use == .answers && random.chance(0.05) && !exchange(&hasHadLongShortage, with: true)
        let milliseconds = isLong ? Int(PendingRequests.defaultMilliseconds) + 1_000 : random.below(500)
        let duration = UInt64(milliseconds) * SimulatedTime.millisecond
        if isLong { site.story.tell("a node has no memory for answers for \(milliseconds) ms") }
        node.hold(max(0, node.memory.availableBytes(for: use)), of: use, for: duration)
    }

    private func rest(_ number: Int, _ connection: SimulatedConnection) {
        clients[number].pipeline = nil
        clients[number].due = now + connection.readTime + UInt64(random.below(200)) * SimulatedTime.millisecond
    }

    private func begin(_ number: Int) {
        if clients[number].pipeline != nil || clients[number].connection?.node == nil || random.chance(0.3) {
            guard let server = site.running.randomElement(using: &random), let node = server.node.requests else {
                return
            }
            clients[number].connection = SimulatedConnection(to: node, isOrdered: true)
            clients[number].serverName = server.name
        }
        guard let connection = clients[number].connection else { return }
        connection.writeOrder?.beginPipeline()
        connection.readTime = random.chance(0.5) ? UInt64(random.below(300)) * SimulatedTime.millisecond : 0
        let kinds = drawKinds()
        let pipeline = SentPipeline(
            number: pipelines.count, at: clients[number].serverName, writes: kinds.map { ("\($0)", $0 != .large) })
        pipelines.append(pipeline)
        (clients[number].pipeline, clients[number].due) = (pipeline, now + SimulatedTime.second)
        let writes = kinds.enumerated().map { request($1, key: pipeline.key($0)) }
        // The rest of a pipeline may arrive while its first writes are in the log.
        let cut = random.chance(0.4) ? 1 + random.below(writes.count - 1) : writes.count
        send(writes[..<cut], of: pipeline, on: connection)
        guard cut < writes.count else { return }
        site.world.after(UInt64(random.below(4_000_000))) { [weak self] in
            self?.send(writes[cut...], of: pipeline, on: connection)
        }
    }

    /// Each pipeline leaves some kinds out. It has at most one large value to write, and three to read.
    private func drawKinds() -> [Kind] {
        let chosen = [.plain] + [Kind.conditional, .heavy, .reading].filter { _ in random.chance(0.6) }
        var kinds: [Kind] = []
        for _ in 0..<2 + random.below(10) {
            let kind = chosen[random.below(chosen.count)]
            kinds.append(kind == .reading && kinds.count(where: { $0 == .reading }) == 3 ? .plain : kind)
        }
        if random.chance(0.15) { kinds[random.below(kinds.count)] = .large }
        return kinds
    }

    private func request(_ kind: Kind, key: [UInt8]) -> SimulatedConnection.Request {
        func transaction(_ step: TransactionStep) -> SimulatedConnection.Request {
            let steps = KeyTransaction(then: [.put(KeyPut(key: key, value: SentPipeline.value)), step])
            return .operation(.keyspace(.transaction(steps), session: nil, consistency: .linearizable))
        }
        return switch kind {
        case .plain: .put(key: key, value: SentPipeline.value)
        case .conditional: .put(key: key, value: SentPipeline.value, ifAbsent: true)
        case .heavy: transaction(.put(KeyPut(key: Self.heavyKey, value: Array(largeValue.prefix(1_500)))))
        case .reading: transaction(.range(RangeQuery(.key(Self.largeKey))))
        case .large: .put(key: Self.largeKey, value: largeValue)
        }
    }

    private func send(
        _ writes: ArraySlice<SimulatedConnection.Request>, of pipeline: SentPipeline, on connection: SimulatedConnection
    ) {
        connection.send(Array(writes)) { [weak self, start = writes.startIndex] place, answer in
            pipeline.note(answer, to: start + place)
            if pipeline.isAnswered { self?.readBack(pipeline, on: connection) }
        }
    }

    /// Reads the large value, which may wait for memory, and behind it some keys that were just acknowledged.
    private func readBack(_ pipeline: SentPipeline, on connection: SimulatedConnection) {
        let keys = [Self.largeKey] + pipeline.acknowledgedKeys.suffix(3)
        connection.send(keys.map { .operation(.get(key: $0, .linearizable)) }) { [largeValue] place, answer in
            guard case .value(let found) = answer, found != (place == 0 ? largeValue : SentPipeline.value) else {
                return
            }
            pipeline.noteWrongRead(of: keys[place])
        }
    }

    func finish() throws {
        guard site.world.run(for: 30 * SimulatedTime.second, until: { pipelines.last { !$0.isAnswered } == nil }) else {
            return site.story.fail("each request gets its answer", "a write of a pipeline got none")
        }
        var revisions: [[UInt8]: UInt64] = [:]
        let keys = pipelines.flatMap(\.keys)
        for start in stride(from: 0, to: keys.count, by: 256) {
            let reads = KeyTransaction(then: keys[start...].prefix(256).map { .range(RangeQuery(.key($0))) })
            let answer = try site.cluster.askKeys { $0.perform(.transaction(reads), completion: $1) }
            if case .refused(let refusal) = answer.outcome { throw RequestError.unavailable("\(refusal)") }
            for record in answer.records { revisions[record.key] = record.modRevision }
        }
        for pipeline in pipelines { pipeline.judge(by: revisions, in: site.story) }
        if try site.cluster.leader?.node?.store?.get(Self.breaksKey) != nil {
            site.story.count(ClusterStory.Repair.deferral)
        }
    }
}
