// The request layer on an event loop that the test runs by hand, in front of a store that answers when it is told to.
import AccessControl
import Base
import Cluster
import NIOCore
import NIOEmbedded
import ServerConfig
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import KeyValue

/// A key is its own value. Keys that begin with `disk` are not in memory.
private final class HeldStore: PlainKeysOnly {
    struct State {
        var proposals: [(runs: [WriteRun], done: @Sendable (Int, Result<RunAnswer, RequestError>) -> Void)] = []
        var confirmations: [(reads: Int, done: @Sendable (Result<Void, RequestError>) -> Void)] = []
        var diskTasks: [(keys: [[UInt8]], done: @Sendable ([Result<[UInt8]?, RequestError>]) -> Void)] = []
        var valuesRead = 0
        var isAlone = false
        var waits = 0
        var syncs = 0
    }

    let state = Mutex(State())
    var seen: State { state.withLock { $0 } }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {
        state.withLock { $0.proposals.append((runs, completion)) }
    }

    func finishShortWrite(maySync: Bool, after propose: () -> Void) {
        propose()
        state.withLock { if maySync { $0.syncs += 1 } else { $0.waits += 1 } }
    }

    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { seen.isAlone }

    func confirm(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        state.withLock { $0.confirmations.append((reads, completion)) }
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard !key.starts(with: "disk".utf8) else { return false }
        state.withLock { $0.valuesRead += 1 }
        body(key)
        return true
    }

    var readsAtOnce: Bool { seen.isAlone }

    func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int {
        keys.prefix { key in
            state.withLock { $0.valuesRead += 1 }
            return body(BorrowedValue(key))
        }.count
    }

    func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        state.withLock { $0.diskTasks.append((keys, completion)) }
    }
}

private final class Client: KeyClient {
    var answers: [UInt64: String] = [:]
    var sends = 0
    /// The answers that it has room for.
    var capacity = Int.max
    var isGone = false

    var readOrder: ReadOrder?

    func capacity(for tag: UInt64) -> AnswerCapacity {
        guard !isGone else { return .gone }
        guard answers.count < capacity else { return .full }
        return readOrder == nil || tag == firstUnanswered(from: 0) ? .free : .behind
    }

    func firstUnanswered(from tag: UInt64) -> UInt64 { answers[tag] == nil ? tag : firstUnanswered(from: tag + 1) }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        #expect(answers[tag] == nil, "request \(tag) is answered twice")
        answers[tag] =
            switch answer {
            case .number(let number): "\(number)"
            case .value(let value): value.map { String(decoding: $0, as: UTF8.self) } ?? "none"
            case .keyspace: "keyspace"
            case .failed(.unknown, _): "unknown"
            case .failed(.invalid, _): "invalid"
            case .failed: "unavailable"
            case .refused: "refused"
            }
        return 0
    }

    func sendAnswers() { sends += 1 }
}

@Suite(.shared) struct KeyDispatcherTests {
    private struct Loop {
        let loop = EmbeddedEventLoop()
        let store = HeldStore()
        let requests: KeyDispatcher

        init(maySync: Bool = false) {
            let syncing = maySync ? loop : EmbeddedEventLoop()
            requests = RequestLayer(syncingLoops: syncing) { [store] in .success(store) }.requests(on: loop)
        }

        func submit(_ operation: KeyOperation, _ client: Client, _ tag: Int, timeout: UInt64 = 1 << 50) {
            var request = KeyTicket(
                from: client, tag: UInt64(tag), caller: .unchecked, counting: .paid, receivedBytes: 0)
            request.timeout = timeout
            requests.submit(operation, request)
        }

        /// Lets the timer of the deadlines end, as nothing waits any more.
        func finish() { loop.advanceTime(by: .seconds(1)) }
    }

    private static func put(_ key: String) -> KeyOperation {
        .write(.put(key: Array(key.utf8), value: [1]), session: nil)
    }
    private static func get(_ key: String) -> KeyOperation { .get(key: Array(key.utf8), .linearizable) }

    @Test(arguments: [(4, 1, false, 1), (3, 1, false, 0), (4, 2, false, 0), (4, 1, true, 0)])
    func theLoopWaitsForTheLogIfManyClientsOnlyWrite(clients: Int, writesEach: Int, reads: Bool, waits: Int) {
        let run = Loop()
        run.store.state.withLock { $0.isAlone = true }
        if reads { run.submit(Self.get("a"), Client(), 0) }
        for client in (0..<clients).map({ _ in Client() }) {
            for tag in 0..<writesEach { run.submit(Self.put("a"), client, tag) }
        }
        run.loop.run()
        #expect(run.store.seen.waits == waits)
        for proposal in run.store.seen.proposals { proposal.done(0, .success(.first(1))) }
        run.finish()
    }

    @Test(arguments: [(false, 8), (true, 3)]) func aFewSmallPassesWaitTooUnlessAReadComes(reads: Bool, waits: Int) {
        let (run, clients) = (Loop(), (0..<4).map { _ in Client() })
        run.store.state.withLock { $0.isAlone = true }
        for pass in 0..<12 {
            if reads, pass == 3 { run.submit(Self.get("a"), clients[1], pass) }
            for client in clients.prefix(pass == 0 ? 4 : 1) { run.submit(Self.put("a"), client, pass) }
            run.loop.run()
        }
        #expect(run.store.seen.waits == waits)
        for proposal in run.store.seen.proposals { proposal.done(0, .success(.first(1))) }
        run.finish()
    }

    @Test(arguments: [(true, 1, -1, 25), (true, 1, 19, 9), (true, 2, -1, 0), (false, 1, -1, 0)])
    func aLoopSyncsForOneClientThatHasOnlyWritten(maySync: Bool, writesEach: Int, readAt: Int, syncs: Int) {
        let (run, client) = (Loop(maySync: maySync), Client())
        run.store.state.withLock { $0.isAlone = true }
        for pass in 0..<40 {
            if pass == readAt { run.submit(Self.get("a"), client, 0) }
            for tag in 0..<writesEach { run.submit(Self.put("a"), client, 1 + 2 * pass + tag) }
            run.loop.run()
        }
        #expect(run.store.seen.syncs == syncs && run.store.seen.waits == 0 && run.store.seen.proposals.count == 40)
        for proposal in run.store.seen.proposals { proposal.done(0, .success(.first(1))) }
        run.finish()
    }

    @Test func theWritesOfOnePassShareAProposalAndABadOneFailsAlone() throws {
        let (run, one, other) = (Loop(), Client(), Client())
        run.submit(Self.put("a"), one, 0)
        run.submit(Self.put(""), one, 1)
        run.submit(Self.put("b"), one, 2)
        run.submit(Self.put("c"), other, 0)
        #expect(run.store.seen.proposals.isEmpty && one.answers == [1: "invalid"])
        run.loop.run()
        let proposal = try #require(run.store.seen.proposals.first)
        #expect(proposal.runs.count == 1)
        #expect(try WriteBatch(validating: proposal.runs[0].payload).map(\.key) == [[97], [98], [99]])
        proposal.done(0, .success(.first(7)))
        run.finish()
        #expect(one.answers == [0: "7", 1: "invalid", 2: "8"] && other.answers == [0: "9"])
        #expect(one.sends == 1 && other.sends == 1)
    }

    @Test func runsKeepTheOrderAndFailApart() throws {
        let (run, client) = (Loop(), Client())
        let delete = KeyOperation.write(.delete(key: [1]), session: nil)
        let increment = KeyOperation.write(.increment(key: [1], by: 1), session: nil)
        for (tag, operation) in [Self.put("a"), Self.put("b"), delete, delete, increment, Self.put("c")].enumerated() {
            run.submit(operation, client, tag)
        }
        run.loop.run()
        let proposal = try #require(run.store.seen.proposals.first)
        #expect(proposal.runs.map(\.count) == [2, 2, 1, 1])
        let full = Result<UInt64, RequestError>.failure(.unavailable("the disk is nearly full"))
        for (place, result) in [full, .success(4), .success(40), full].enumerated() {
            proposal.done(place, result.map(RunAnswer.first))
        }
        run.finish()
        #expect((0..<6).map { client.answers[$0] } == ["unavailable", "unavailable", "4", "5", "40", "unavailable"])
    }

    @Test func aReadWaitsForAConfirmationThatWasAskedForAfterItArrived() {
        let (run, client) = (Loop(), Client())
        run.submit(Self.get("a"), client, 0)
        run.submit(Self.get("b"), client, 1)
        run.loop.run()
        run.submit(Self.get("c"), client, 2)
        run.loop.run()
        let confirmations = run.store.seen.confirmations
        #expect(confirmations.map(\.reads) == [2, 1] && run.store.seen.valuesRead == 0)
        confirmations.first?.done(.success(()))
        run.loop.run()
        #expect(client.answers == [0: "a", 1: "b"])
        confirmations.last?.done(.failure(.unavailable("no leader")))
        run.finish()
        #expect(client.answers[2] == "unavailable" && run.store.seen.valuesRead == 2)
    }

    @Test func noValueIsReadForAClientWithoutRoom() {
        let (run, client) = (Loop(), Client())
        run.store.state.withLock { $0.isAlone = true }
        client.capacity = 2
        for tag in 0..<10 { run.submit(Self.get("a"), client, tag, timeout: 0) }
        run.finish()
        #expect(client.answers == [0: "a", 1: "a"] && run.store.seen.valuesRead == 2)
        client.capacity = 5
        run.requests.resume(client)
        #expect(Set(client.answers.keys) == [0, 1, 2, 3, 4])
        client.isGone = true
        run.requests.resume(client)
        #expect(run.store.seen.valuesRead == 5 && run.store.seen.confirmations.isEmpty)
    }

    @Test func aClientThatDoesNotReadLeavesOthersTheirShare() {
        let (run, stuck, other) = (Loop(), Client(), Client())
        run.store.state.withLock { $0.isAlone = true }
        stuck.capacity = 0
        let read = Self.get("a")
        for tag in 0..<OpenRequests.requestsMax { run.submit(read, stuck, tag) }
        run.submit(read, other, 0)
        #expect(stuck.answers.isEmpty && other.answers == [0: "a"])
        stuck.isGone = true
        run.requests.resume(stuck)
    }

    @Test func writesThatWaitForTheUsersAreBoundedAndFailTogether() async throws {
        let questions = Mutex<[@Sendable (Bool) -> Void]>([])
        let lease = UsersLease(clock: AccessClock(now: { 1 }), version: { 0 }, hasPeers: { true }) { _, done in
            questions.withLock { $0.append(done) }
        }
        let caller = try await FakeUsers().authenticator(lease: lease)
            .authenticate(.password(user: "root", Array("secret".utf8)), from: RequestOrigin(listener: .resp))
        let (run, client) = (Loop(), Client())
        let value = [UInt8](repeating: 0, count: UsersWait.bytesMax / 4 - 1)
        for tag in 0..<5 as Range<UInt64> {
            run.requests.submit(
                .write(.put(key: [1], value: value), session: nil),
                KeyTicket(from: client, tag: tag, caller: caller, counting: .paid, receivedBytes: 0))
        }
        #expect(client.answers == [4: "unavailable"])
        for answer in questions.withLock({ $0 }) { answer(false) }
        run.finish()
        #expect((0..<4).allSatisfy { client.answers[$0] == "refused" } && run.store.seen.proposals.isEmpty)
    }

    @Test func anOrderedReadDoesNotPassOneThatWaitsForTheUsers() async throws {
        let questions = Mutex<[@Sendable (Bool) -> Void]>([])
        let lease = UsersLease(clock: AccessClock(now: { 1 }), version: { 0 }, hasPeers: { true }) { _, done in
            questions.withLock { $0.append(done) }
        }
        let caller = try await FakeUsers().authenticator(lease: lease)
            .authenticate(.password(user: "root", Array("secret".utf8)), from: RequestOrigin(listener: .resp))
        let (run, client) = (Loop(), Client())
        run.store.state.withLock { $0.isAlone = true }
        client.readOrder = ReadOrder()
        for tag in 0..<2 as Range<UInt64> {
            run.requests.submit(
                Self.get("a"), KeyTicket(from: client, tag: tag, caller: caller, counting: .paid, receivedBytes: 0))
        }
        #expect(client.answers.isEmpty && run.store.seen.valuesRead == 1)
        for answer in questions.withLock({ $0 }) { answer(true) }
        run.loop.run()
        run.requests.resume(client)
        #expect(client.answers == [0: "a", 1: "a"])
        run.finish()
    }

    @Test func aUsersReadsAreServedAtOnceOnlyWhileTheyArePermitted() async throws {
        let questions = Mutex<[@Sendable (Bool) -> Void]>([])
        let lease = UsersLease(clock: AccessClock(now: { 1 }), version: { 0 }, hasPeers: { true }) { _, done in
            questions.withLock { $0.append(done) }
        }
        let users = try await FakeUsers()
        let caller = try await users.authenticator(lease: lease)
            .authenticate(.password(user: "ada", Array("secret".utf8)), from: RequestOrigin(listener: .resp))
        let (run, metrics) = (Loop(), KeyMetrics(RequestMetrics(), of: .resp))
        run.store.state.withLock { $0.isAlone = true }
        run.submit(Self.get("first"), Client(), 0)
        func served(_ keys: StaticString..., afterEach: () -> Void = {}) -> Int {
            let keys = keys.map { UnsafeRawBufferPointer(start: $0.utf8Start, count: $0.utf8CodeUnitCount) }
            return keys.withUnsafeBufferPointer { keys in
                run.requests.getAtOnce(keys, by: caller, operation: metrics.get, begun: MonotonicClock.now()) { _ in
                    afterEach()
                    return true
                }
            }
        }
        #expect(served("a/1") == 0, "the users are not confirmed yet")
        for answer in questions.withLock({ $0 }) { answer(true) }
        let before = run.store.seen.valuesRead
        #expect(served("a/1", "a/2", "b", "a/3") == 2 && run.store.seen.valuesRead == before + 2)
        let untilRemoved = served("a/1", "a/2") { try? users.apply(.removeUser(name: "ada")) }
        #expect(untilRemoved == 1 && served("a/1") == 0)
        run.finish()
    }

    @Test func orderedReadsKeepTheirDeadlinesBehindAnEarlierRead() {
        let (run, client) = (Loop(), Client())
        client.readOrder = ReadOrder()
        run.submit(Self.get("a"), client, 0, timeout: 0)
        run.store.state.withLock { $0.isAlone = true }
        run.submit(Self.get("b"), client, 1, timeout: 0)
        run.submit(Self.get("c"), client, 2)
        #expect(client.answers.isEmpty)
        run.finish()
        run.requests.resume(client)
        #expect(client.answers == [0: "unavailable", 1: "unavailable", 2: "c"])
    }

    @Test func orderedReadsWaitForTheirClientWithoutADeadline() {
        let (run, client) = (Loop(), Client())
        run.store.state.withLock { $0.isAlone = true }
        (client.readOrder, client.capacity) = (ReadOrder(), 0)
        for tag in 0..<5 { run.submit(Self.get("a"), client, tag, timeout: 0) }
        client.capacity = 2
        run.requests.resume(client)
        #expect(client.answers == [0: "a", 1: "a"] && client.readOrder?.isEmpty == false)
        client.isGone = true
        run.requests.resume(client)
        #expect(run.store.seen.valuesRead == 2 && client.readOrder?.isEmpty == true)
    }

    @Test func readersHaveFewTasksAndMayStopEarly() {
        let (run, client) = (Loop(), Client())
        run.store.state.withLock { $0.isAlone = true }
        for tag in 0..<100 { run.submit(Self.get("disk\(tag)"), client, tag) }
        var done = 0
        while done < run.store.seen.diskTasks.count {
            let task = run.store.seen.diskTasks[done]
            #expect(run.store.seen.diskTasks.count - done <= ConfirmedReads.diskTasksMax)
            #expect(task.keys.count <= ConfirmedReads.diskTaskKeysMax)
            task.done(task.keys.prefix(5).map { .success($0) })
            done += 1
            run.loop.run()
        }
        run.finish()
        #expect((0..<100).allSatisfy { client.answers[$0] == "disk\($0)" })
    }

    @Test func aDeadlineAnswersOnceAndSaysWhetherAWriteMayStillHappen() {
        let (run, client) = (Loop(), Client())
        run.submit(Self.put("a"), client, 0, timeout: 0)
        run.submit(Self.put("b"), client, 1)
        run.submit(Self.get("a"), client, 2, timeout: 0)
        run.loop.advanceTime(by: .milliseconds(PendingRequests.sweepMilliseconds))
        #expect(client.answers == [0: "unknown", 2: "unavailable"])
        run.store.seen.proposals.first?.done(0, .success(.first(1)))
        run.store.seen.confirmations.first?.done(.success(()))
        run.finish()
        #expect(client.answers == [0: "unknown", 1: "2", 2: "unavailable"])
    }
}
