// The reads of one RESP connection never go back in time, whichever way each of them takes to the store.
import Cluster
import KeyValue
import NIOCore
import NIOEmbedded
import SteppedNodes
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import RESPFrontEnd

/// Every key holds the number of looks at the store so far, so values show the order in which they were read. Keys with
/// `disk` in their name are not in memory, and those with `large` have a large value.
private final class CountingStore: PlainKeysOnly {
    struct State {
        var looks = 0
        var isAlone = true
        var confirmations: [@Sendable (Result<Void, RequestError>) -> Void] = []
        var tasks: [(keys: [[UInt8]], done: @Sendable ([Result<[UInt8]?, RequestError>]) -> Void)] = []
    }

    let state = Mutex(State())
    var taskSizes: [Int] { state.withLock { $0.tasks.map(\.keys.count) } }
    var readsAtOnce: Bool { state.withLock { $0.isAlone } }

    private func look(at key: [UInt8]) -> [UInt8] {
        let count = state.withLock { state in
            state.looks += 1
            return state.looks
        }
        let zeros = String(decoding: key, as: UTF8.self).contains("large") ? MemoryBudget.smallBytesMax : 0
        return Array((String(repeating: "0", count: zeros) + "\(count)").utf8)
    }

    /// Lets a reader do the newest task, or its first keys. Returns false if there is none.
    func finishTask(keysMax: Int) -> Bool {
        guard let task = state.withLock({ $0.tasks.popLast() }) else { return false }
        task.done(task.keys.prefix(keysMax).map { .success(look(at: $0)) })
        return true
    }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {}

    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { readsAtOnce }

    func confirm(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        state.withLock { $0.confirmations.append(completion) }
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard !String(decoding: key, as: UTF8.self).contains("disk") else { return false }
        look(at: Array(key)).withUnsafeBytes { body($0) }
        return true
    }

    func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int {
        for (place, key) in keys.enumerated() {
            var isTaken = false
            let isKnown = withValueInMemory(of: key) { value in isTaken = body(value.map { BorrowedValue($0) }) }
            guard isKnown, isTaken else { return place }
        }
        return keys.count
    }

    func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void
    ) {
        state.withLock { $0.tasks.append((keys, completion)) }
    }
}

/// Connections to a ``CountingStore`` on a loop that the test runs.
private final class Pipelines {
    let store = CountingStore()
    let budget = OutputBudget()
    let loop = EmbeddedEventLoop()
    private var channels: [EmbeddedChannel] = []

    init(connections: Int = 1) throws {
        let layer = RequestLayer(output: budget) { [store] in .success(store) }
        for _ in 0..<connections {
            let channel = EmbeddedChannel(handler: RESPConnection(layer, on: loop), loop: loop)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            channels.append(channel)
        }
        // The layer finds its store with the first request.
        try get(["first"])
        _ = try numbers()
    }

    deinit {
        for channel in channels { _ = try? channel.finish(acceptAlreadyClosed: true) }
        loop.advanceTime(by: .seconds(1))
    }

    /// Sends one pipeline. `PING` stands for that command, and any other word for a GET.
    func get(_ keys: [String], on number: Int = 0) throws {
        let commands = keys.map { SteppedRedis.encode($0 == "PING" ? [$0] : ["GET", $0]) }
        try channels[number].writeInbound(ByteBuffer(string: commands.joined()))
        loop.run()
    }

    func finishTasks() {
        while store.finishTask(keysMax: .max) { loop.run() }
    }

    /// The values that have arrived since the last call.
    func numbers(on number: Int = 0) throws -> [Int] {
        var text = ""
        while let part = try channels[number].readOutbound(as: ByteBuffer.self) { text += String(buffer: part) }
        return SteppedRedis.brief(text).split(separator: " ").compactMap { Int($0) }
    }

    func expectRising(count: Int, on number: Int = 0, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let found = try numbers(on: number)
        #expect(found.count == count && found == found.sorted(), "\(found)", sourceLocation: sourceLocation)
    }
}

@Suite(.shared) struct RESPReadOrderTests {
    @Test(arguments: [
        ("GET counter", "2"), ("MGET counter", "*1 2"), ("EVAL \"return redis.call('GET', KEYS[1])\" 1 counter", "2"),
    ])
    func aReadIsNotOlderThanALongReadBeforeIt(command: String, answer: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("SET counter 1")
        let others = (0..<300).map { String(repeating: "k", count: 40) + "\($0)" }
        redis.node.holdsScans = true
        try redis.send(SteppedRedis.encode(["MGET", "counter"] + others) + command + "\r\n", on: 0)
        try redis.ask("SET counter 2", on: 1)
        redis.node.holdsScans = false
        let answers = SteppedRedis.brief(try redis.receive(on: 0))
        #expect(answers == "*301 2 " + String(repeating: "nil ", count: 300) + answer)
    }

    @Test(arguments: [true, false]) func theGetsBehindOneFromDiskShareItsTask(isAlone: Bool) throws {
        let run = try Pipelines()
        run.store.state.withLock { $0.isAlone = isAlone }
        try run.get(["a", "disk", "b", "PING", "disk", "c"])
        for confirm in run.store.state.withLock({ $0.confirmations }) { confirm(.success(())) }
        run.loop.run()
        #expect(run.store.taskSizes == [4])
        run.finishTasks()
        try run.expectRising(count: 5)
    }

    @Test func aLongPipelineTakesFullTasksOneAtATime() throws {
        let (run, full) = (try Pipelines(), ConfirmedReads.diskTaskKeysMax)
        try run.get(Array(repeating: "disk", count: 2 * full + 7))
        for size in [full, full, 7] {
            #expect(run.store.taskSizes == [size])
            _ = run.store.finishTask(keysMax: .max)
            run.loop.run()
        }
        try run.expectRising(count: 2 * full + 7)
    }

    @Test(arguments: [1, 5, Int.max]) func connectionsShareTheReadersAndKeepTheirOrders(keysMax: Int) throws {
        let run = try Pipelines(connections: 6)
        let keys = (0..<50).map { $0 % 3 == 0 ? "disk" : "a" }
        for _ in 0..<2 {
            for number in 0..<6 { try run.get(keys, on: number) }
        }
        #expect(run.store.taskSizes == [50, 50])
        while run.store.finishTask(keysMax: keysMax) {
            run.loop.run()
            #expect(run.store.taskSizes.allSatisfy { $0 <= ConfirmedReads.diskTaskKeysMax })
        }
        for number in 0..<6 { try run.expectRising(count: 100, on: number) }
    }

    @Test func aReadWaitsForAnEarlierOneThatIsConfirmedLater() throws {
        let run = try Pipelines()
        run.store.state.withLock { $0.isAlone = false }
        for _ in 0..<2 { try run.get(["a", "b"]) }
        run.store.state.withLock { $0.isAlone = true }
        try run.get(["c"])
        for confirm in run.store.state.withLock({ $0.confirmations }).reversed() {
            confirm(.success(()))
            run.loop.run()
        }
        try run.expectRising(count: 5)
    }

    @Test func aReadGoesOnWhenTheOneBeforeItFails() throws {
        let run = try Pipelines()
        run.store.state.withLock { $0.isAlone = false }
        for _ in 0..<2 { try run.get(["a"]) }
        let confirmations = run.store.state.withLock { $0.confirmations }
        confirmations.last?(.success(()))
        confirmations.first?(.failure(.unavailable("no leader")))
        run.loop.run()
        try run.expectRising(count: 1)
    }

    /// One period of the timer is enough: only the first large read has to wait for it.
    @Test(arguments: ["large", "large-disk"]) func theReadsBehindOneThatIsRepeatedAreNewer(key: String) throws {
        let run = try Pipelines()
        run.budget.change(by: 2 * run.budget.exhaustedBytes)
        try run.get([key, "a", "large", "b"])
        run.finishTasks()
        try run.expectRising(count: 0)
        run.budget.change(by: -2 * run.budget.exhaustedBytes)
        run.loop.advanceTime(by: .milliseconds(2))
        run.finishTasks()
        try run.expectRising(count: 4)
    }
}
