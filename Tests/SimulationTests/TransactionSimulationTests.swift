// Other brokers' bugs in the protocol of transactions, as tests with power cuts. K is an issue of Kafka, R one of
// Redpanda.
import Base
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Raft
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

private let (left, right, group) = (TransactionRun.left, TransactionRun.right, TransactionRun.group)
private let (millisecond, second) = (TransactionRun.millisecond, TransactionRun.second)

@Suite(.shared) struct TransactionSimulationTests {
    /// A run in which the first node leads the producer's coordinator, and the second one the participants.
    private func spreadRun(seed: UInt64) throws -> (TransactionRun, SimulatedTransactor) {
        let run = try TransactionRun(seed: seed)
        let producer = try run.producer()
        try #require(run.coordinator(of: producer.id) != run.coordinator(of: group))
        try run.make(run.nodes[0], lead: run.coordinator(of: producer.id))
        try run.make(run.nodes[1], lead: left, right, run.coordinator(of: group))
        return (run, producer)
    }

    @Test(arguments: [1, 3]) func recordsAndOffsetsCountOnlyWithTheirCommit(size: Int) throws {
        let run = try TransactionRun(seed: UInt64(size), size: size)
        let producer = try run.producer()
        var (wanted, offset) = ([String](), UInt64(0))
        for (round, commits) in [true, false, true].enumerated() {
            try run.write(["in\(round)"], to: left, right, by: producer)
            try run.write(["behind\(round)"], to: left)
            try run.commit(offset: UInt64(round + 1), by: producer)
            #expect(try run.keys(of: left) == wanted)
            #expect(try run.offsets(of: left).stableOffset == 3 * UInt64(round))
            #expect(try run.stableOffset() == nil)
            try run.perform(producer.end(commits: commits))
            if commits { (wanted, offset) = (wanted + ["in\(round)"], UInt64(round + 1)) }
            wanted.append("behind\(round)")
            #expect(try run.keys(of: left, maxBytes: 1) == wanted)
            #expect(try run.stableOffset() == offset)
            #expect(try run.state(of: producer.id) == (commits ? .committed : .aborted))
        }
        try run.check()
    }

    // MARK: Late requests

    /// K14561, K14884, K15449.
    @Test(arguments: ["never added", "another was added", "aborted", "committed"], [false, true])
    func aWriteOutsideItsTransactionIsRefused(when: String, cutsPower: Bool) throws {
        let (run, producer) = try spreadRun(seed: 2)
        if when == "aborted" || when == "committed" {
            try run.write(["first"], to: left, by: producer)
            try run.commit(offset: 0, by: producer)
            try run.perform(producer.end(commits: when == "committed"))
        }
        if when == "another was added" { try run.perform(producer.add([right], groups: [producer.id])) }
        if cutsPower { try run.cutPower(of: run.nodes) }
        let end = try run.offsets(of: left).highWatermark
        #expect(try run.answer(to: producer.write(["late"], to: left)).invalidity == .outsideTransaction)
        #expect(try run.answer(to: producer.commit(offset: 9, of: left, group: group)).refusal == .invalidState)
        #expect(try run.offsets(of: left).highWatermark == end)
        #expect(try run.stableOffset() == 0)
        producer.disown()
        try run.write(["next"], to: left, by: producer)
        try run.perform(producer.add([], groups: [group]))
        try run.perform(producer.end(commits: true))
        #expect(try run.keys(of: left) == (when == "committed" ? ["first", "next"] : ["next"]))
        #expect(try run.stableOffset() == 0)
        try run.check()
    }

    private typealias Sent = (messages: [UInt8], lane: PeerLane)

    /// Returns what the first node sends to the second one during `body`.
    private func capture(in run: TransactionRun, withholds: Bool, _ body: () throws -> Void) rethrows -> [Sent] {
        var sent: [Sent] = []
        let link = (run.nodes[0].member.id, run.nodes[1].member.id)
        run.cluster.admits = { messages, lane, from, to in
            guard (from, to) == link else { return true }
            sent.append((messages, lane))
            return !withholds
        }
        defer { run.cluster.admits = { _, _, _, _ in true } }
        try body()
        return sent
    }

    private func deliver(_ sent: [Sent], in run: TransactionRun) {
        for (messages, lane) in sent {
            run.cluster.deliver(messages, lane: lane, from: run.nodes[0].member.id, to: run.nodes[1].member.id)
            run.world.run(for: 10 * millisecond)
        }
    }

    /// K14561, K14884. The coordinator confirms a write, and the abort's marker overtakes that answer.
    @Test func aWriteThatItsAbortOvertakesOpensNothing() throws {
        let (run, producer) = try spreadRun(seed: 3)
        try run.perform(producer.add([left], groups: [group]))
        var answerCount = 0
        let confirmations = capture(in: run, withholds: true) {
            run.start(producer.write(["late"], to: left)) { _ in answerCount += 1 }
            run.start(producer.commit(offset: 9, of: left, group: group)) { _ in answerCount += 1 }
            run.world.run(for: 30 * millisecond)
        }
        try #require(answerCount == 0)
        try run.perform(producer.end(commits: false))
        deliver(confirmations, in: run)
        try run.wait("the answers") { answerCount == 2 }
        #expect(try run.openParts() == [])
        try run.write(["next"], to: left, by: producer)
        try run.perform(producer.add([], groups: [group]))
        try run.perform(producer.end(commits: true))
        #expect(try run.keys(of: left) == ["next"])
        #expect(try run.stableOffset() == 0)
        try run.check()
    }

    /// A copy of an old batch is refused between two transactions, and the next one's first batch waits behind it.
    @Test func theRefusalOfALateBatchSparesTheNextTransaction() throws {
        let (run, producer) = try spreadRun(seed: 3)
        try run.perform(producer.add([left]))
        let late = producer.write(["first"], to: left)
        try run.perform(late)
        try run.perform(producer.end(commits: true))
        let refusal = capture(in: run, withholds: true) {
            run.lose(late)
            run.world.run(for: 30 * millisecond)
        }
        try run.perform(producer.add([left]))
        var answer: Result<UInt64, RequestError>?
        run.start(producer.write(["second"], to: left)) { answer = $0 }
        run.world.run(for: 30 * millisecond)
        try #require(answer == nil)
        deliver(refusal, in: run)
        try run.wait("the answer") { answer != nil }
        try #require(answer == .success(2))
        try run.perform(producer.end(commits: true))
        #expect(try run.keys(of: left) == ["first", "second"])
    }

    /// It has not seen the transaction begin, so the request looks to it like one for another transaction.
    @Test func aDeposedCoordinatorRefusesNoEndForGood() throws {
        let (run, producer) = try spreadRun(seed: 4)
        let deposed = try #require(run.nodes[0].node)
        run.nodes[0].pausedUntil = run.world.now + 3 * second
        try run.write(["first"], to: left, by: producer)
        try #require(run.world.now < run.nodes[0].pausedUntil)
        let end = producer.end(commits: true)
        var answer: Result<UInt64, RequestError>?
        run.start(SimulatedCall(target: end.target) { _, done in end.send(deposed, done) }, until: 0) { answer = $0 }
        try run.wait("the answer") { answer != nil }
        #expect(answer?.invalidity == nil)
        try run.perform(end)
        #expect(try run.keys(of: left) == ["first"])
    }

    /// K17754, which Jepsen found with Bufstream.
    @Test(arguments: [false, true], [false, true])
    func aLateEndLeavesTheNextTransactionOpen(commits: Bool, cutsPower: Bool) throws {
        let (run, producer) = try spreadRun(seed: 4)
        try run.write(["first"], to: left, right, by: producer)
        let late = producer.end(commits: commits)
        try run.perform(late)
        try run.write(["second"], to: left, by: producer)
        if cutsPower { try run.cutPower(of: run.nodes) }
        #expect(try run.answer(to: late).invalidity == .lateEnd)
        #expect(try run.state(of: producer.id) == .open)
        try run.write(["second"], to: right, by: producer)
        try run.perform(producer.end(commits: !commits))
        for partition in [left, right] { #expect(try run.keys(of: partition) == [commits ? "first" : "second"]) }
        try run.check()
    }

    /// K19446. The network delivers a transaction's markers again, inside the producer's next one.
    @Test(arguments: [false, true], [false, true])
    func aRepeatedMarkerLeavesTheNextTransactionOpen(commits: Bool, cutsPower: Bool) throws {
        let (run, producer) = try spreadRun(seed: 5)
        try run.write(["first"], to: left, by: producer)
        try run.commit(offset: 1, by: producer)
        let markers = try capture(in: run, withholds: false) { try run.perform(producer.end(commits: commits)) }
        try run.write(["second"], to: left, by: producer)
        try run.commit(offset: 2, by: producer)
        if cutsPower {
            try run.cutPower(of: [run.nodes[1]])
            try run.make(run.nodes[1], lead: left, run.coordinator(of: group))
        }
        deliver(markers, in: run)
        #expect(try run.offsets(of: left).stableOffset == 2)
        #expect(try run.stableOffset() == nil)
        try run.perform(producer.end(commits: !commits))
        #expect(try run.keys(of: left) == [commits ? "first" : "second"])
        #expect(try run.stableOffset() == (commits ? 1 : 2))
        try run.check()
    }

    /// K19446. The coordinator pauses at some moment of a commit, and goes on inside the next transaction.
    @Test func aFrozenCoordinatorEndsNoLaterTransaction() throws {
        let (run, producer) = try spreadRun(seed: 6)
        let frozen = run.nodes[0]
        for delay in stride(from: 0, to: 12 * millisecond, by: 2_000_000) {
            try run.make(frozen, lead: run.coordinator(of: producer.id))
            try run.make(run.nodes[1], lead: left, right)
            try run.write(["committed"], to: left, right, by: producer)
            let commit = producer.end(commits: true)
            run.lose(commit)
            run.world.run(for: delay)
            frozen.pausedUntil = run.world.now + 3 * second
            try run.perform(commit)
            try run.write(["aborted"], to: left, right, by: producer)
            try #require(run.world.now < frozen.pausedUntil)
            run.world.run(for: frozen.pausedUntil - run.world.now + second / 4)
            #expect(try run.state(of: producer.id) == .open)
            try run.perform(producer.end(commits: false))
        }
        try run.check()
    }

    // MARK: Changes of leaders

    /// R3616, R6018, K16352, K10080. Each transaction loses a leader a little later than the one before.
    @Test(arguments: ["coordinator", "participants", "all"], [false, true])
    func aTransactionSurvivesAPowerCutAtEachMoment(victim: String, commits: Bool) throws {
        let (run, producer) = try spreadRun(seed: commits ? 7 : 8)
        let victims = victim == "all" ? run.nodes : [run.nodes[victim == "coordinator" ? 0 : 1]]
        for round in 1... as PartialRangeFrom<UInt64> {
            try run.make(run.nodes[0], lead: run.coordinator(of: producer.id))
            try run.make(run.nodes[1], lead: left, run.coordinator(of: group))
            var answer: Result<UInt64, RequestError>?
            run.start(steps: [
                { producer.add([left, right], groups: [group]) }, { producer.write(["a"], to: left) },
                { producer.write(["b"], to: right) }, { producer.commit(offset: round, of: left, group: group) },
                { producer.end(commits: commits) },
            ]) { answer = $0 }
            run.world.run(for: round * 3 * millisecond)
            let isLast = answer != nil
            try run.cutPower(of: victims)
            try run.wait("transaction \(round)") { answer != nil }
            try #require(answer == .success(0), "transaction \(round)")
            // Sooner than a participant would ask.
            try run.wait("the markers of transaction \(round)", seconds: 4) { try run.openParts().isEmpty }
            try #require(try run.stableOffset() == (commits ? round : 0))
            guard isLast else { continue }
            #expect(round > 5, "the steps were too long")
            break
        }
        try run.check()
    }

    /// R3616, K10080. The decision stands although its producer and its coordinator are gone before any marker.
    @Test(arguments: [false, true]) func aSuccessorFinishesWhatWasDecided(commits: Bool) throws {
        let (run, producer) = try spreadRun(seed: 9)
        try run.write(["decided"], to: left, right, by: producer)
        try run.commit(offset: 1, by: producer)
        try _ = capture(in: run, withholds: true) {
            run.lose(producer.end(commits: commits))
            run.world.run(for: 30 * millisecond)
            try #require(try run.state(of: producer.id) == (commits ? .committing : .aborting))
            try run.cutPower(of: run.nodes)
        }
        _ = try run.producer()
        for partition in [left, right] { #expect(try run.keys(of: partition) == (commits ? ["decided"] : [])) }
        #expect(try run.stableOffset() == (commits ? 1 : 0))
        try run.check()
    }

    /// R3039 and R3003, which Jepsen found. The first attempt is lost at each moment, and may be stored or not.
    @Test(arguments: [false, true]) func aRetryAfterAChangeOfLeaderIsStoredOnce(cutsOff: Bool) throws {
        let (run, producer) = try spreadRun(seed: 10)
        for round in 0..<8 as Range<UInt64> {
            try run.perform(producer.add([left]))
            // The first batch waits for the coordinator's word, and later ones don't.
            for place in 0..<2 as Range<UInt64> {
                let (old, batch) = (try run.leader(of: left), producer.write(["a", "b"], to: left))
                run.lose(batch, at: old)
                run.world.run(for: round * 3 * millisecond / 2)
                if cutsOff { run.cluster.isolated = [old.member.id] } else { try run.cutPower(of: [old]) }
                #expect(try run.perform(batch) == 5 * round + 2 * place)
                try run.cluster.heal()
                #expect(try run.perform(batch) == 5 * round + 2 * place)
            }
            try run.perform(producer.end(commits: round != 3))
        }
        #expect(try run.keys(of: left).count == 28)
        try run.check()
    }

    /// K9807, R3036, R10671. Readers fetch without a pause while two producers' transactions overlap.
    @Test func aFetchThatRacesTheMarkersSeesOnlyCommits() throws {
        let (run, first) = try spreadRun(seed: 11)
        let producers = [first, try run.producer("other")]
        let tails = CommittedReader.Style.allCases.map { TailingReader($0, of: left, in: run, pause: millisecond) }
        for round in 0..<24 {
            try run.write(["a", "b"], to: left, by: producers[round % 2])
            if round > 0 { try run.perform(producers[1 - round % 2].end(commits: round % 3 != 0)) }
            if round % 8 == 7 { try run.cutPower(of: [run.leader(of: left)]) }
        }
        #expect(tails.allSatisfy { $0.reader.records.count > 10 })
        try run.perform(producers[1].end(commits: true))
        try run.check(tails.map { try $0.stop() })
    }

    /// R7544, R11130. Readers ask from the first moment of a start, before the producers' state is read.
    @Test(arguments: [1, 3], [false, true]) func theStableOffsetIsExactAfterAStart(size: Int, isClean: Bool) throws {
        let run = try TransactionRun(seed: 12, size: size)
        let (producer, other) = (try run.producer(), try run.producer("other"))
        for commits in [true, false] {
            try run.write([commits ? "committed" : "aborted"], to: left, by: producer)
            try run.perform(producer.end(commits: commits))
        }
        try run.write(["open"], to: left, by: producer)
        for _ in 0..<8 { try run.write(["later"], to: left, by: other, bytes: 4_000) }
        try run.perform(other.end(commits: true))
        for _ in 0..<2 {
            for node in run.nodes { if isClean { node.stop() } else { node.crash() } }
            try run.cluster.heal()
            var stable: [UInt64] = []
            for style in CommittedReader.Style.allCases {
                let fetch = CommittedReader(style, of: left, oracle: run.oracle).fetch(maxBytes: 1 << 20)
                run.start(fetch) { answer in
                    // A follower may know less than the leader.
                    let found = (try? answer.get().batches.stableOffset) ?? .max
                    stable.append(style == .follower ? max(found, 4) : found)
                }
            }
            #expect(try run.offsets(of: left).stableOffset == 4)
            try run.wait("the fetches") { stable.count == 3 }
            #expect(stable == [4, 4, 4])
            #expect(try run.keys(of: left) == ["committed"])
        }
        try run.perform(producer.end(commits: true))
        try run.check()
    }

    @Test(arguments: [false, true]) func aMarkerWakesAWaitingReader(commits: Bool) throws {
        let (run, producer) = try spreadRun(seed: 13)
        try run.write(["open"], to: left, by: producer)
        let reader = CommittedReader(.own, of: left, oracle: run.oracle)
        var isAnswered = false
        run.start(reader.fetch(maxBytes: 1 << 20, waitMilliseconds: 60_000)) { _ in isAnswered = true }
        try run.write(["behind"], to: left)
        run.world.run(for: second / 2)
        #expect(!isAnswered)
        try run.perform(producer.end(commits: commits))
        try run.wait("the reader", seconds: 1) { isAnswered }
        #expect(reader.records.map(\.key) == (commits ? ["open", "behind"] : ["behind"]))
    }

    // MARK: Fencing

    @Test(arguments: [false, true]) func aZombieIsFenced(cutsPower: Bool) throws {
        let (run, zombie) = try spreadRun(seed: 14)
        try run.write(["zombie"], to: left, by: zombie)
        try run.perform(zombie.add([right]))
        try run.commit(offset: 1, by: zombie)
        let heir = try run.producer()
        #expect(heir.identity.producerID == zombie.identity.producerID && heir.identity.epoch > zombie.identity.epoch)
        // A node's statistics follow at its next poll.
        #expect(try Set(run.openParts()).subtracting(run.nodes.map(\.member.name)) == [])
        // The heir's transaction has the same participants, which have not seen its epoch yet.
        try run.perform(heir.add([left, right], groups: [group]))
        if cutsPower { try run.cutPower(of: run.nodes) }
        for partition in [left, right] {
            #expect(try run.answer(to: zombie.write(["zombie"], to: partition)).invalidity == .staleProducerEpoch)
        }
        for call in [zombie.add([left]), zombie.commit(offset: 2, of: left, group: group), zombie.end(commits: true)] {
            #expect(try run.answer(to: call).refusal == .fenced)
        }
        #expect(try run.answer(to: zombie.initialize(isBump: true)).refusal == .fenced)
        try run.write(["heir"], to: left, right, by: heir)
        try run.perform(heir.end(commits: true))
        for partition in [left, right] { #expect(try run.keys(of: partition) == ["heir"]) }
        #expect(try run.stableOffset() == 0)
        try run.check()
    }

    /// K9666. However many attempts are applied when the quorum is back, the producer must not fence itself.
    @Test(arguments: [false, true]) func aProducerThatRetriesWithoutAQuorumGetsOneEpoch(cutsPower: Bool) throws {
        let (run, producer) = try spreadRun(seed: 15)
        try run.write(["aborted"], to: left, by: producer)
        let (former, bump) = (producer.identity, producer.initialize(isBump: true))
        for node in run.nodes[1...] { node.crash() }
        for _ in 0..<10 {
            run.lose(bump, at: run.nodes[0])
            run.world.run(for: 20 * millisecond)
        }
        if cutsPower { run.nodes[0].crash() }
        try run.cluster.heal()
        let identity = try run.perform(bump)
        #expect(identity.producerID == former.producerID && identity.epoch == former.epoch + 1)
        try run.cutPower(of: run.nodes)
        #expect(try run.perform(bump) == identity)
        try run.write(["committed"], to: left, by: producer)
        try run.perform(producer.end(commits: true))
        #expect(try run.keys(of: left) == ["committed"])
        try run.check()
    }

    /// K9600.
    @Test(arguments: [false, true]) func anEndWithAHigherEpochChangesNothing(commits: Bool) throws {
        let (run, producer) = try spreadRun(seed: 16)
        try run.write(["open"], to: left, by: producer)
        let (real, proof) = (producer.identity, TransactionProof(number: producer.number))
        let higher = TransactionalProducer(id: real.id, producerID: real.producerID, epoch: real.epoch + 1)
        let call = SimulatedCall<Void>(target: .coordinator(real.id)) {
            $0.consumerGroups.end(higher, commits: commits, proof: proof, completion: $1)
        }
        #expect(try run.answer(to: call).refusal == .fenced)
        try run.cutPower(of: run.nodes)
        #expect(try run.state(of: producer.id) == .open)
        try run.perform(producer.end(commits: !commits))
        #expect(try run.keys(of: left) == (commits ? [] : ["open"]))
        try run.check()
    }

    // MARK: Producers that die

    /// R6423.
    @Test(arguments: [false, true]) func theOffsetsOfADeadProducerBecomeStableAgain(hasHeir: Bool) throws {
        let run = try TransactionRun(seed: 17)
        let producer = try run.producer(timeoutMs: hasHeir ? 600_000 : 4_000)
        try run.commit(offset: 1, by: producer)
        try run.perform(producer.end(commits: true))
        try run.commit(offset: 2, by: producer)
        try run.cutPower(of: run.nodes)
        #expect(try run.stableOffset() == nil)
        if hasHeir { _ = try run.producer() } else { run.world.run(for: 7 * second) }
        #expect(try run.stableOffset() == 1)
        try run.check()
    }

    /// No leader lives for as long as the timeout, so it must not begin anew with each of them.
    @Test(arguments: ["nothing", "elections", "power cuts"]) func anAbandonedTransactionTimesOut(under: String) throws {
        let run = try TransactionRun(seed: 18)
        let producer = try run.producer(timeoutMs: 12_000)
        let (start, coordinator) = (run.world.now, run.coordinator(of: producer.id))
        try run.write(["abandoned"], to: left, by: producer)
        try run.commit(offset: 1, by: producer)
        try run.write(["behind"], to: left)
        for round in 0..<12 where try run.offsets(of: left).stableOffset == 0 {
            if under == "elections" { try run.make(run.nodes[round % 3], lead: coordinator) }
            if under == "power cuts" { try run.cutPower(of: run.nodes) }
            run.world.run(for: 3 * second)
            if run.world.now < start + 12 * second { #expect(try run.state(of: producer.id) == .open) }
        }
        #expect(try run.keys(of: left) == ["behind"])
        #expect((12 * second..<(under == "nothing" ? 16 : 31) * second).contains(run.world.now - start))
        #expect(try run.answer(to: producer.end(commits: true)).refusal == .fenced)
        #expect(try run.stableOffset() == 0)
        try run.check()
    }
}
