// Clients that run by themselves while the simulated world runs: transactional producers, a worker that consumes,
// transforms and produces, and readers at the ends of the partitions.
import Base
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Testing

private let millisecond = TransactionRun.millisecond

extension TransactionRun {
    /// Makes and sends calls one after another, until one is refused.
    func start(steps: [() -> SimulatedCall<UInt64>], then: @escaping (Result<UInt64, RequestError>) -> Void) {
        start(steps[0]()) { [unowned self] answer in
            guard case .success = answer, steps.count > 1 else { return then(answer) }
            start(steps: Array(steps.dropFirst()), then: then)
        }
    }
}

final class TailingReader {
    let reader: CommittedReader
    private unowned let run: TransactionRun
    private let pause: UInt64
    private var (isStopping, hasStopped) = (false, false)

    init(_ style: CommittedReader.Style, of partition: NamedPartition, in run: TransactionRun, pause: UInt64) {
        (reader, self.run, self.pause) = (CommittedReader(style, of: partition, oracle: run.oracle), run, pause)
        fetch()
    }

    private func fetch() {
        hasStopped = isStopping
        guard !isStopping else { return }
        let maxBytes = run.world.random.chance(0.2) ? 1 : 8_000
        run.start(reader.fetch(maxBytes: maxBytes, waitMilliseconds: 100)) { [self] answer in
            if case .failure(let error) = answer { run.oracle.report("refused read: \(error)") }
            run.world.after(UInt64.random(in: 0...pause, using: &run.world.random)) { self.fetch() }
        }
    }

    func stop() throws -> CommittedReader {
        isStopping = true
        try run.wait("a reader to stop") { hasStopped }
        return reader
    }
}

/// A program that runs one transaction after another, and starts again after a refusal.
final class TransactionWorker {
    static let outputs = (0..<2).map { NamedPartition(topic: "output", partition: $0) }

    let id: String
    /// Whether it copies ``TransactionRun/left`` to ``outputs``, with each input's label as the key.
    let isChain: Bool
    private unowned let run: TransactionRun
    private let producer: SimulatedTransactor
    /// A zombie goes on until it is refused.
    var isZombie = false
    /// A dead worker makes no further call.
    var isDead = false
    var pausedUntil: UInt64 = 0
    private(set) var hasStopped = false

    init(_ id: String, isChain: Bool, in run: TransactionRun) {
        (self.id, self.isChain, self.run) = (id, isChain, run)
        producer = SimulatedTransactor(id, timeoutMs: 3_000, in: run)
        restart()
    }

    private func chance(_ probability: Double) -> Bool { run.world.random.chance(probability) }
    private func random(_ range: ClosedRange<UInt64>) -> UInt64 { UInt64.random(in: range, using: &run.world.random) }

    /// Sends a call after a short pause. A refusal must be one that a timeout or another instance explains.
    /// - Parameter mayEcho: whether a copy of the request may arrive much later.
    private func send<Value>(_ call: SimulatedCall<Value>, mayEcho: Bool = false, then: @escaping (Value) -> Void) {
        run.world.after(max(pausedUntil, run.world.now) - run.world.now + random(0...20 * millisecond)) { [self] in
            hasStopped = isDead
            guard !isDead else { return }
            run.start(call) { [self] answer in
                if mayEcho, chance(0.1) { run.world.after(random(0...200 * millisecond)) { self.run.lose(call) } }
                switch answer {
                case .success(let value): then(value)
                case .failure where answer.refusal == .fenced || answer.invalidity == .staleProducerEpoch: restart()
                case .failure(let error):
                    run.oracle.report("wrong refusal: \(id) got \(error)")
                    restart()
                }
            }
        }
    }

    private func restart() {
        if isZombie { isDead = true }
        send(producer.initialize()) { [self] _ in next() }
    }

    private func next() {
        guard !isChain else { return resume() }
        var partitions = [TransactionRun.left, TransactionRun.right, TransactionRun.table]
        partitions.shuffle(using: &run.world.random)
        let batches = (0...random(0...3)).map { number in
            (partitions[Int(number) % 3], (0...random(0...2)).map { _ in "k\(random(0...20))" })
        }
        write(batches[...]) { [self] in send(producer.end(commits: chance(0.7)), mayEcho: true) { _ in self.next() } }
    }

    private func write(_ batches: ArraySlice<(NamedPartition, [String])>, then: @escaping () -> Void) {
        guard let (partition, keys) = batches.first else { return then() }
        send(producer.add([partition])) { [self] _ in
            send(producer.write(keys, to: partition), mayEcho: true) { _ in self.write(batches.dropFirst(), then: then)
            }
        }
    }

    /// Goes on from the group's offset, once that is stable.
    private func resume() {
        send(TransactionRun.offsets(ofGroup: TransactionRun.group)) { [self] found in
            guard found.unstable.isEmpty else { return resume() }
            transform(from: found.offsets.first?.value.offset ?? 0)
        }
    }

    private func transform(from offset: UInt64) {
        let (input, group) = (TransactionRun.left, TransactionRun.group)
        let reader = CommittedReader(chance(0.5) ? .own : .kafka, of: input, from: offset, oracle: run.oracle)
        send(reader.fetch(maxBytes: 4_000)) { [self] _ in
            guard reader.position > offset else { return transform(from: offset) }
            let labels = reader.records.map(\.label)
            let halves = [labels.prefix(labels.count / 2), labels.dropFirst(labels.count / 2)].map(Array.init)
            write(zip(Self.outputs, halves).filter { !$0.1.isEmpty }[...]) { [self] in
                send(producer.add([], groups: [group])) { [self] _ in
                    send(producer.commit(offset: reader.position, of: input, group: group)) { [self] _ in
                        let commits = chance(0.8)
                        send(producer.end(commits: commits), mayEcho: true) { [self] _ in
                            if commits, chance(0.7) { transform(from: reader.position) } else { resume() }
                        }
                    }
                }
            }
        }
    }
}

/// Three producers and one chain.
final class TransactionWorkload {
    private let run: TransactionRun
    private var workers: [TransactionWorker] = []
    private var former: [TransactionWorker] = []

    init(in run: TransactionRun) throws {
        self.run = run
        if !run.partitions.contains(TransactionWorker.outputs[0]) { try run.createTopic("output", partitions: 2) }
        workers = ["first", "second", "third", "chain"].map { TransactionWorker($0, isChain: $0 == "chain", in: run) }
    }

    /// Pauses a worker, or replaces it. The old instance is then dead, or a zombie.
    func disturb() {
        let place = Int.random(in: workers.indices, using: &run.world.random)
        let old = workers[place]
        old.pausedUntil = run.world.now + UInt64.random(in: 0...4 * TransactionRun.second, using: &run.world.random)
        guard run.world.random.chance(0.7) else { return }
        (old.isZombie, old.isDead) = (true, run.world.random.chance(0.5))
        former.append(old)
        workers[place] = TransactionWorker(old.id, isChain: old.isChain, in: run)
    }

    /// Kills the producers wherever they are, and lets the chain finish. Each input must be in its output once.
    func finish(_ tails: [TailingReader] = []) throws {
        for worker in former + workers.filter({ !$0.isChain }) { worker.isDead = true }
        try run.wait("the producers to stop") { (former + workers).allSatisfy { !$0.isDead || $0.hasStopped } }
        try run.wait("the chain to reach the end", seconds: 60) {
            try !run.oracle.problems.isEmpty || run.stableOffset() == run.offsets(of: TransactionRun.left).highWatermark
        }
        for worker in workers { worker.isDead = true }
        try run.wait("the chain to stop") { workers.allSatisfy(\.hasStopped) }
        try run.check(tails.map { try $0.stop() })
        let input = CommittedReader(.own, of: TransactionRun.left, oracle: run.oracle)
        try run.advance(input)
        let output = try TransactionWorker.outputs.flatMap { try run.keys(of: $0) }
        #expect(output.count > 5 && output.sorted() == input.records.map(\.label).sorted())
    }
}
