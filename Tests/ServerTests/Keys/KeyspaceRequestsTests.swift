// Transactions, leases and watches in the request layer: permissions, order and room. The test runs the event loop by
// hand, in front of a store that answers when it is told to.
import AccessControl
import Cluster
import NIOCore
import NIOEmbedded
import ServerConfig
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import KeyValue

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }
private func put(_ key: String) -> TransactionStep { .put(KeyPut(key: bytes(key), value: [1])) }
private func read(_ range: KeyRange) -> TransactionStep { .range(RangeQuery(range)) }
private func steps(_ steps: TransactionStep...) -> KeyspaceRequest { .transaction(KeyTransaction(then: steps)) }
private let own = KeyRange.prefix(bytes("a/"))
private let done = KeyspaceAnswer(revision: 1, now: 1, outcome: .done)

private final class AtOnce: BlockingExecutor, WatchHistory {
    func run(_ work: @escaping @Sendable () -> Void) { work() }
    func bounds() -> (revision: UInt64, oldestRevision: UInt64?) { (0, nil) }
    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch {
        throw .refused(.historyIsOff)
    }
}

private final class HeldKeyspace: PlainKeysOnly {
    struct State {
        var proposals: [(runs: [WriteRun], done: @Sendable (Int, Result<RunAnswer, RequestError>) -> Void)] = []
        var abandonments: [@Sendable () -> Bool] = []
        var reads: [@Sendable (Result<KeyspaceAnswer, RequestError>) -> Void] = []
    }

    let state = Mutex(State())
    let watches: WatchHub? = WatchHub(ring: ChangeRing(), history: AtOnce(), blocking: AtOnce())
    var seen: State { state.withLock { $0 } }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {
        state.withLock { $0.proposals.append((runs, completion)) }
    }
    func refusal(of request: KeyspaceRequest) -> KeyspaceAnswer? {
        request.problem.map { KeyspaceAnswer(revision: 0, now: 0, outcome: .refused($0)) }
    }
    func answerInMemory(_ request: KeyspaceRequest) -> KeyspaceAnswer? { nil }
    func read(
        _: KeyspaceRequest, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void
    ) {
        state.withLock { $0.abandonments.append(isAbandoned) }
        state.withLock { $0.reads.append(completion) }
    }
    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { true }
    func confirm(_: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
    }
    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool { false }
    func read(_: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void) {
    }

    func change(_ key: String, at revision: UInt64, valueBytes: Int = 1) {
        var list = ChangeList(after: revision - 1, reserving: 0)
        let value = [UInt8](repeating: 1, count: valueBytes)
        list.put(KeyRecord(key: bytes(key), value: value, modRevision: revision), previous: nil)
        watches?.ring.append(list, through: revision)
    }
}

private final class Asker: KeyClient {
    var words: [UInt64: String] = [:]
    var last: KeyspaceAnswer?
    var hasCapacity = true

    func capacity(for tag: UInt64) -> AnswerCapacity { hasCapacity ? .free : .full }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        #expect(words[tag] == nil, "request \(tag) is answered twice")
        switch answer {
        case .keyspace(let answer):
            last = answer
            words[tag] = if case .refused = answer.outcome { "invalid" } else { "revision \(answer.revision)" }
        case .number(let number): words[tag] = "\(number)"
        case .refused(let refusal, _): words[tag] = refusal.reason.rawValue
        case .failed(.unknown, _): words[tag] = "unknown"
        case .failed, .value: words[tag] = "other"
        }
        return 0
    }

    func sendAnswers() {}
}

/// Create it after the test's last `await`: its loop belongs to one thread.
private final class Desk {
    let loop = EmbeddedEventLoop()
    let store = HeldKeyspace()
    let client = Asker()
    let requests: KeyDispatcher
    private var tag: UInt64 = 0

    init() { requests = RequestLayer { [store] in .success(store) }.requests(on: loop) }

    func next(_ caller: Caller = .unchecked, from other: Asker? = nil, counted: Bool = false) -> KeyTicket {
        defer { tag += 1 }
        var request = KeyTicket(
            from: other ?? client, tag: tag, caller: caller,
            counting: counted ? .request(RequestMetrics().operation("Test", of: .resp)) : .paid, receivedBytes: 0)
        request.timeout = 1 << 50
        return request
    }

    func submit(_ request: KeyspaceRequest, _ caller: Caller = .unchecked, from other: Asker? = nil) {
        requests.submit(.keyspace(request, session: nil, consistency: .linearizable), next(caller, from: other))
    }

    func watch(_ range: KeyRange, _ caller: Caller) throws -> KeyWatch {
        var opened: Result<KeyWatch, any Error>?
        requests.watch(WatchQuery(range), consistency: .linearizable, caller: caller) {
            opened = $0
        }
        loop.run()
        return try #require(opened).get()
    }

    /// Answers everything that the store holds.
    func finish(with answer: KeyspaceAnswer = done) {
        loop.run()
        while case let held = store.state.withLock({ exchange(&$0, with: HeldKeyspace.State()) }),
            !held.reads.isEmpty || !held.proposals.isEmpty
        {
            for read in held.reads { read(.success(answer)) }
            for proposal in held.proposals {
                for (place, run) in proposal.runs.enumerated() {
                    let each = Array(
                        repeating: CommandAnswer(result: .success(1), bytes: answer.encoded), count: run.count)
                    proposal.done(place, .success(run.isAnsweredEach ? .each(each) : .first(9)))
                }
            }
            loop.run()
        }
        loop.advanceTime(by: .seconds(1))
    }
}

/// The client's end of a watch over HTTP.
private final class WatchSocket: ChannelOutboundHandler {
    typealias OutboundIn = IOData

    private let reads: Bool
    private var unread: [EventLoopPromise<Void>] = []
    private(set) var ids: [String] = []
    private(set) var notices = 0
    private(set) var isClosed = false

    init(reads: Bool) { self.reads = reads }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .byteBuffer(let text) = unwrapOutboundIn(data), text.readableBytesView.starts(with: "event: put".utf8) {
            let lines = String(buffer: text).utf8.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }
            ids += lines.filter { $0.hasPrefix("id: ") }.map { String($0.dropFirst(4)) }
        }
        if case .byteBuffer(let text) = unwrapOutboundIn(data), text.readableBytesView.starts(with: "event: pro".utf8) {
            notices += 1
        }
        if reads { promise?.succeed(()) } else if let promise { unread.append(promise) }
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        isClosed = true
        context.close(mode: mode, promise: promise)
        for write in exchange(&unread, with: []) { write.fail(ChannelError.ioOnClosedChannel) }
    }
}

/// Watches over HTTP on a desk's loop.
private final class Streams {
    let desk = Desk()
    let node = FakeNode()
    private let budget: OutputBudget
    private let watches: HTTPWatches
    private var channels: [EmbeddedChannel] = []

    init(unsentBytesMax: Int) {
        budget = OutputBudget(bytesMax: 2 * unsentBytesMax)
        watches = HTTPWatches(
            layer: RequestLayer { [store = desk.store] in .success(store) }, node: node, budget: budget)
    }

    var unsent: Int { budget.usedBytes }

    func open(_ prefix: String, reads: Bool, needsLeader: Bool = false) throws -> WatchSocket {
        let socket = WatchSocket(reads: reads)
        let watch = try desk.watch(.prefix(bytes(prefix)), .unchecked)
        let channel = EmbeddedChannel(loop: desk.loop)
        try channel.pipeline.syncOperations.addHandler(socket)
        try channel.pipeline.syncOperations.addHandler(
            HTTPWatchStream(
                watch, from: WatchText.Start(revision: 1), needsLeader: needsLeader, in: watches, on: desk.loop))
        channels.append(channel)
        return socket
    }

    func finish() {
        for channel in channels { channel.pipeline.fireErrorCaught(ChannelError.ioOnClosedChannel) }
        desk.loop.advanceTime(by: .seconds(200))
    }
}

extension Authenticator {
    fileprivate func signIn(_ name: String) async throws -> Caller {
        try await authenticate(.password(user: name, bytes("secret")), from: RequestOrigin(listener: .resp))
    }
}

extension FakeUsers {
    fileprivate func permit(_ texts: String...) throws {
        try apply(.setRole(Role(name: "app", permissions: texts.compactMap { Permission($0) })))
    }
}

@Suite(.exclusive) struct KeyspaceRequestsTests {
    @Test func permissionsCoverRangesComparisonsAndBothBranches() async throws {
        let users = try await FakeUsers()
        try users.permit("read:key:a/*", "write:key:a/*", "read:key:r", "write:key:w")
        let (ada, root) = (
            try await users.authenticator().signIn("ada"), try await users.authenticator().signIn("root")
        )
        func comparing(_ key: String) -> KeyspaceRequest {
            .transaction(KeyTransaction(if: [KeyComparison(.key(bytes(key)), .equal, .value([1]))], then: [put("w")]))
        }
        let allowed: [KeyspaceRequest] = [
            steps(read(own), .delete(own), put("w")), comparing("r"), steps(), .grantLease(id: 0, seconds: 9),
            .renewLease(id: 1), .listLeases, .revokeLease(id: 1, within: [own]),
            steps(.copy(from: bytes("r"), to: bytes("a/1"), replaces: true, deletesSource: false)),
        ]
        let denied: [KeyspaceRequest] = [
            steps(read(.all)), steps(read(.prefix(bytes("a")))), steps(read(.span(from: bytes("a/"), to: nil))),
            steps(read(.prefix(bytes("r")))), steps(.delete(.prefix(bytes("w")))), steps(.deleteAll),
            steps(.anyKey(seed: 1)), comparing("w"), steps(put("a/1"), put("r")),
            .transaction(KeyTransaction(then: [put("w")], else: [put("b")])),
            steps(.transaction(KeyTransaction(then: [], else: [read(.key(bytes("b")))]))),
            steps(.put(KeyPut(key: bytes("w"), value: [1], returnsPrevious: true))),
            steps(.copy(from: bytes("w"), to: bytes("a/1"), replaces: true, deletesSource: false)),
            steps(.copy(from: bytes("r"), to: bytes("a/1"), replaces: true, deletesSource: true)),
            .revokeLease(id: 1, within: [.all]), .compact(revision: 1), .setHistory(isOn: true),
        ]
        let desk = Desk()
        for request in denied { desk.submit(request, ada) }
        bytes("r").withUnsafeBytes {
            desk.requests.submit(BorrowedPut(key: $0, value: $0, milliseconds: 5), desk.next(ada))
        }
        desk.loop.run()
        for tag in 0...denied.count { #expect(desk.client.words[UInt64(tag)] == "denied", "request \(tag)") }
        #expect(desk.store.seen.proposals.isEmpty && desk.store.seen.reads.isEmpty)
        desk.client.words = [:]
        for request in allowed { desk.submit(request, ada) }
        for request in denied { desk.submit(request, root) }
        desk.finish()
        #expect(Array(desk.client.words.values) == Array(repeating: "revision 1", count: allowed.count + denied.count))
    }

    @Test func aSpanNeedsEveryKeyThatItCouldHold() {
        func allows(_ from: [UInt8], _ to: [UInt8]?, _ patterns: String...) -> Bool {
            let permissions = patterns.compactMap { Permission("read:key:" + $0) } + [Permission(.write, every: .key)]
            return Grants([Role(name: "r", permissions: permissions)]).allows(.read, keysFrom: from, to: to)
        }
        #expect(allows([], nil, "*") && allows([255, 1], nil, "%FF*") && allows([], [1], "%00*"))
        #expect(allows([1], [3], "%02*", "%01", "%01*") && !allows([1], [3, 0], "%01*", "%02*"))
        #expect(allows([1], [1, 0], "%01") && !allows([1], [1, 1], "%01") && allows([1], [1, 1], "%01", "%01%00*"))
        #expect(allows([1, 255], [2], "%01%FF*") && !allows([1], [4], "%01*", "%03*") && !allows([1], nil, "%01*"))
        #expect(!allows([5], [5], "%01*") && !allows([], nil))
    }

    @Test func aLeaseIsRevokedAndShownOnlyWithinTheCallersKeys() async throws {
        let ada = try await FakeUsers().authenticator().signIn("ada")
        #expect(try ada.permitted(.revokeLease(id: 7)) == .revokeLease(id: 7, within: [own]))
        let desk = Desk()
        desk.submit(.revokeLease(id: 7), ada)
        desk.loop.run()
        let payload = try #require(desk.store.seen.proposals.first?.runs.first?.payload)
        guard case .request(.revokeLease(7, [own]))? = CommandList.decode(payload[...])?.commands.first?.action else {
            throw RequestError.unknown("the revocation is not confined")
        }
        desk.finish()
        var lease = LeaseDescription(id: 7, grantedSeconds: 1, remainingMilliseconds: 1, keys: [bytes("a/1"), [98]])
        desk.submit(.describeLease(id: 7, withKeys: true), ada)
        desk.finish(with: KeyspaceAnswer(revision: 1, now: 1, outcome: .lease(lease)))
        lease.keys.removeLast()
        #expect(desk.client.last?.outcome == .lease(lease))
    }

    @Test func dataLeavesOnlyWhileItMayBeRead() async throws {
        let users = try await FakeUsers()
        let ada = try await users.authenticator().signIn("ada")
        let desk = Desk()
        desk.submit(steps(read(own)), ada)
        desk.submit(steps(put("a/1"), read(own)), ada)
        desk.submit(steps(put("a/1")), ada)
        desk.loop.run()
        try users.permit("write:key:a/*")
        desk.finish()
        #expect(desk.client.words == [0: "denied", 1: "unknown", 2: "revision 1"])
    }

    @Test func writesKeepTheirOrderAndABadOneFailsAlone() {
        let desk = Desk()
        desk.submit(steps(put("a")))
        desk.submit(steps(put("")))
        desk.submit(steps(put("b")))
        bytes("c").withUnsafeBytes {
            desk.requests.submit(BorrowedPut(key: $0, value: $0), desk.next())
            desk.requests.submit(BorrowedPut(key: $0, value: $0, milliseconds: 5), desk.next())
        }
        desk.submit(steps(put("d")))
        desk.loop.run()
        #expect(desk.store.seen.proposals.map { $0.runs.map(\.count) } == [[2, 1, 1, 1]])
        desk.finish()
        #expect(desk.client.words == [0: "revision 1", 1: "invalid", 2: "revision 1", 3: "9", 4: "9", 5: "revision 1"])
    }

    @Test func nothingIsReadWithoutRoomAndOneClientDoesNotHoldUpAnother() {
        let (desk, other) = (Desk(), Asker())
        for _ in 0..<10 { desk.submit(steps(read(.all))) }
        #expect(desk.store.seen.reads.count == ConfirmedReads.evaluationsMax)
        desk.submit(steps(read(.all)), from: other)
        #expect(desk.store.seen.reads.count == ConfirmedReads.evaluationsMax + 1)
        desk.client.hasCapacity = false
        desk.finish()
        #expect(desk.client.words.count == ConfirmedReads.evaluationsMax && other.words.count == 1)
        desk.client.hasCapacity = true
        desk.requests.resume(desk.client)
        desk.finish()
        #expect(desk.client.words.count == 10)
    }

    @Test func aReadIsAbandonedAtItsDeadline() {
        let desk = Desk()
        var late = desk.next()
        late.timeout = 0
        desk.requests.submit(.keyspace(steps(read(.all)), session: nil, consistency: .linearizable), late)
        desk.submit(steps(read(.all)))
        #expect(desk.store.seen.abandonments.map { $0() } == [true, false])
        desk.finish()
    }

    @Test func watchersThatDoNotReadStayWithinTheBudgetAndAreCut() throws {
        let streams = Streams(unsentBytesMax: 200_000)
        defer { streams.finish() }
        let stalled = try (0..<8).map { _ in try streams.open("a/", reads: false) }
        let (large, small) = (try streams.open("a/", reads: true), try streams.open("b/", reads: true))
        // Its text has six times the bytes, in a buffer of 128 KiB.
        streams.desk.store.change("a/1", at: 1, valueBytes: 20_000)
        streams.desk.loop.advanceTime(by: .seconds(1))
        let holders = stalled.filter { !$0.ids.isEmpty }
        #expect((1...2).contains(holders.count) && (200_000..<500_000).contains(streams.unsent))
        for revision in 2...101 as ClosedRange<UInt64> { streams.desk.store.change("b/1", at: revision) }
        streams.desk.store.change("a/2", at: 102)
        streams.desk.loop.run()
        #expect(small.ids == (2...101).map { String($0) })
        #expect(stalled.filter { $0.isClosed }.isEmpty)
        streams.desk.loop.advanceTime(by: .seconds(60))
        #expect(holders.filter { !$0.isClosed }.isEmpty)
        #expect(large.ids == ["1", "102"] && !large.isClosed && !small.isClosed)
        streams.finish()
        #expect(streams.unsent == 0)
    }

    @Test func aLargeValueReachesManyWatchersInTurns() throws {
        let streams = Streams(unsentBytesMax: 128 << 20)
        defer { streams.finish() }
        let sockets = try (0..<12).map { _ in try streams.open("a/", reads: true) }
        streams.desk.store.change("a/1", at: 1, valueBytes: WatchQuota.bytesMax / 40)
        streams.desk.loop.run()
        #expect(sockets.filter { !$0.ids.isEmpty }.count == 7)
        streams.desk.store.change("a/1", at: 2)
        streams.desk.loop.advanceTime(by: .seconds(1))
        #expect(sockets.map { $0.ids } == Array(repeating: ["1", "2"], count: 12))
        #expect(streams.unsent == 0)
    }

    @Test(arguments: [1, 4_000]) func manyWatchersOfOneKeyAreServedInTurns(valueBytes: Int) throws {
        let streams = Streams(unsentBytesMax: 128 << 20)
        defer { streams.finish() }
        let sockets = try (0..<300).map { _ in try streams.open("a/", reads: true) }
        streams.desk.store.change("a/1", at: 1, valueBytes: valueBytes)
        streams.desk.loop.run()
        #expect(sockets.count { !$0.ids.isEmpty } == WatchQuota.writesMax)
        streams.desk.store.change("a/1", at: 2)
        streams.desk.loop.advanceTime(by: .seconds(1))
        #expect(sockets.count { $0.ids == ["1", "2"] } == sockets.count)
    }

    @Test func progressIsSentEachPeriodAndAClientThatNeverReadsIsCut() throws {
        let streams = Streams(unsentBytesMax: 128 << 20)
        defer { streams.finish() }
        let (reader, stalled) = (try streams.open("a/", reads: true), try streams.open("a/", reads: false))
        streams.desk.store.change("a/1", at: 1)
        streams.desk.loop.advanceTime(by: ConnectionFlow.unreadTimeMax - .seconds(1))
        #expect(reader.notices == 7 && stalled.notices == 0 && !stalled.isClosed)
        streams.desk.loop.advanceTime(by: .seconds(2))
        #expect(stalled.isClosed && !reader.isClosed && streams.desk.store.watches?.watchCount == 1)
    }

    @Test func watchesOutlastAnElectionAndEndWithoutALeader() throws {
        let streams = Streams(unsentBytesMax: 128 << 20)
        defer { streams.finish() }
        let sockets = try (0..<200).map { _ in try streams.open("a/", reads: true, needsLeader: true) }
        let stale = try streams.open("a/", reads: true)
        for (hasLeader, seconds) in [(false, 2), (true, 3), (false, 2)] as [(Bool, Int64)] {
            streams.node.change { $0.leader = hasLeader ? FakeNode.leading.leader : nil }
            streams.desk.loop.advanceTime(by: .seconds(seconds))
        }
        #expect(sockets.count { $0.isClosed } == 0)
        streams.desk.loop.advanceTime(by: .milliseconds(1_100))
        #expect(sockets.count { $0.isClosed } == sockets.count && !stale.isClosed)
    }

    @Test func requestsCountAgainstTheRates() async throws {
        var settings = AccessSettings(mode: .require)
        settings.userRate.requests = 2
        let ada = try await FakeUsers().authenticator(settings).signIn("ada")
        let desk = Desk()
        for step in Array(repeating: [put("a/1"), read(own)], count: 5).joined() {
            desk.requests.submit(
                .keyspace(steps(step), session: nil, consistency: .linearizable), desk.next(ada, counted: true))
        }
        desk.finish()
        #expect([0, 8, 9].map { desk.client.words[$0] } == ["revision 1", "limited", "limited"])
    }

    @Test(arguments: [true, false]) func aWatchEndsWithItsPermission(isIdle: Bool) async throws {
        let users = try await FakeUsers()
        let ada = try await users.authenticator().signIn("ada")
        let desk = Desk()
        #expect(throws: AccessRefusal.self) { try desk.watch(.all, ada) }
        let watch = try desk.watch(own, ada)
        var told: [KeyWatch.Next] = []
        watch.next { told.append($0) }
        desk.store.change("b", at: 1)
        watch.requestProgress()
        desk.loop.run()
        watch.next { told.append($0) }
        desk.store.change("a/1", at: 2)
        desk.loop.run()
        #expect(try told.map { try $0.get().map { [$0.revision, UInt64($0.events.count)] } } == [[1, 0], [2, 1]])
        watch.next { told.append($0) }
        try users.permit("read:key:a/1*")
        if isIdle { watch.requestProgress() } else { desk.store.change("a/1", at: 3) }
        desk.loop.run()
        #expect(throws: AccessRefusal.self) { try told.dropFirst(2).first?.get() }
        #expect(desk.store.watches?.watchCount == 0)
    }

    @Test func eventsWaitForTheRateOfBytes() async throws {
        var settings = AccessSettings(mode: .require)
        settings.userRate.bytes = 1_000
        let users = try await FakeUsers()
        let ada = try await users.authenticator(settings).signIn("ada")
        let desk = Desk()
        let watch = try desk.watch(own, ada)
        var revisions: [UInt64?] = []
        for revision in 1...2 as ClosedRange<UInt64> {
            watch.next { revisions.append(try? $0.get()?.revision) }
            desk.store.change("a/1", at: revision, valueBytes: 5_000)
            desk.loop.advanceTime(by: .seconds(1))
        }
        #expect(revisions == [1])
        users.advance(seconds: 10)
        desk.loop.advanceTime(by: .seconds(1))
        #expect(revisions == [1, 2])
        watch.next { revisions.append(try? $0.get()?.revision) }
        watch.close()
        desk.loop.run()
        #expect(revisions == [1, 2, nil] && desk.store.watches?.watchCount == 0)
    }
}
