// Sentinel's discovery, the clients of a node that can't serve, and the commands with which an operator sees clients.
import Cluster
import KeyValue
import NIOCore
import NIOEmbedded
import ServerConfig
import SteppedNodes
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit
@testable import RESPFrontEnd

/// The connections of one listener on a follower, without sockets or threads. The test moves the clock.
private final class Listener {
    /// What the test may change about the node.
    final class Facts: Sendable {
        let isStarting: Atomic<Bool> = Atomic(false)
        let isStopping: Atomic<Bool> = Atomic(false)
        let peerMessages: Atomic<UInt64> = Atomic(0)
    }

    let status: FakeNode = FakeNode()
    let facts: Facts = Facts()
    let node: SteppedNode
    private let loop: EmbeddedEventLoop = EmbeddedEventLoop()
    private let layer: RequestLayer
    private let information: RESPInformation
    private var channels: [EmbeddedChannel] = []

    /// - Parameter isStalled: the store answers nothing, as on a node that is cut off.
    init(isStalled: Bool = false, address: ListenAddress? = ListenAddress(host: "node1.example", port: 6379)) throws {
        node = try SteppedNode()
        let stalled = FakeStore()
        stalled.stall()
        let store: any KeyValueBatchService = isStalled ? stalled : ForgetfulStore(node.keys)
        layer = RequestLayer { [facts] in
            facts.isStarting.load(ordering: .relaxed) ? .failure(.unavailable("the node is starting")) : .success(store)
        }
        var outlook = NodeOutlook()
        (outlook.address, outlook.budgetBytes) = (address, 1 << 30)
        outlook.memory = { NodeOutlook.Memory(usedBytes: 3 << 19, residentBytes: 2 << 20, peakBytes: 4 << 20) }
        outlook.isStopping = { [facts] in facts.isStopping.load(ordering: .relaxed) }
        outlook.peers = { [facts] in ["node2": facts.peerMessages.load(ordering: .relaxed)] }
        information = RESPInformation(
            node: status, metrics: RequestMetrics(), connectionsMax: 1000, outlook: outlook,
            slowLog: RESPSlowLog(thresholdNanoseconds: 0))
        status.change { $0.isLeader = false }
    }

    deinit {
        for channel in channels { _ = try? channel.finish(acceptAlreadyClosed: true) }
    }

    /// The connections get the ids and the ports 1, 2 and so on.
    func connect(from host: String = "10.0.0.1") throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(loop: loop)
        channels.append(channel)
        // As a listener on `::` sees it.
        try channel.bind(to: SocketAddress(ipAddress: "::ffff:10.0.0.9", port: 7000)).wait()
        try channel.connect(to: SocketAddress(ipAddress: host, port: channels.count)).wait()
        #expect(information.connections.admit(channel))
        try channel.pipeline.syncOperations.addHandler(
            RESPConnection(
                requests: layer.requests(on: loop), information: information,
                scripts: ScriptEngine(executor: node.scans), id: UInt64(channels.count),
                operations: RESPOperations(RequestMetrics()), authenticator: .off))
        return channel
    }

    /// Lets time pass, with the listener's checks of the node.
    func wait(milliseconds: Int) {
        for _ in 0..<milliseconds / 100 {
            loop.advanceTime(by: RESPFailover.checkPeriod)
            information.checkNode(on: loop)
            loop.run()
        }
    }

    /// Sends bytes, and returns all that has arrived a few milliseconds later.
    func exchange(_ text: String, on channel: EmbeddedChannel) throws -> String {
        if !text.isEmpty { try channel.writeInbound(ByteBuffer(string: text)) }
        var answers = ""
        for step in 0..<100 {
            loop.advanceTime(by: step < 5 ? .milliseconds(1) : .zero)
            while let part = try channel.readOutbound(as: ByteBuffer.self) { answers += String(buffer: part) }
            node.run(milliseconds: 1)
        }
        return answers
    }

    @discardableResult
    func ask(_ commands: String, on channel: EmbeddedChannel) throws -> String {
        SteppedRedis.brief(try exchange(commands.split(separator: "; ").map { $0 + "\r\n" }.joined(), on: channel))
    }

    /// The first word of each reply.
    func codes(_ text: String, on channel: EmbeddedChannel) throws -> [String] {
        try exchange(text, on: channel).split(separator: "\r\n").map { String($0.prefix { $0 != " " }) }
    }

    /// A connection from a machine to which the node has named itself.
    func discovered() throws -> EmbeddedChannel {
        #expect(try ask(Self.discovery, on: connect()) == Self.address)
        return try connect()
    }

    func setHealthy(_ isHealthy: Bool) { status.change { $0.isHealthy = isHealthy } }

    static let discovery: String = "SENTINEL get-master-addr-by-name strata"
    static let address: String = "*2 node1.example 6379"
}

@Suite(.shared) struct RESPFailoverTests {
    @Test func aNodeThatServesNamesItself() throws {
        let listener = try Listener()
        let client = try listener.discovered()
        let masters = try listener.ask("SENTINEL masters", on: client)
        #expect(masters.hasPrefix("*1 *18 name strata ip node1.example port 6379 runid "))
        #expect(masters.contains(" flags master ") && masters.contains(" num-other-sentinels 1 "))
        #expect(try listener.ask("SENTINEL replicas strata; SENTINEL sentinels strata", on: client) == "*0 *0")
        #expect(try listener.ask("SENTINEL get-master-addr-by-name other", on: client) == "*-1")
    }

    @Test func aListenerOnAWildcardNamesTheAddressThatTheClientReached() throws {
        let listener = try Listener(address: nil)
        #expect(try listener.ask(Listener.discovery, on: listener.connect()) == "*2 10.0.0.9 7000")
    }

    @Test func aFollowerIsTheMasterOnlyWhereItHasNamedItself() throws {
        let listener = try Listener()
        let (named, other) = (try listener.discovered(), try listener.connect(from: "10.0.0.2"))
        func roles(_ client: EmbeddedChannel) throws -> [Bool] {
            let answer = try listener.ask("ROLE; INFO replication; HELLO", on: client)
            return [
                answer.hasPrefix("*3 master :17 *0"), answer.contains("role:master"), answer.contains("role master"),
            ]
        }
        #expect(try roles(named) == [true, true, true])
        #expect(try roles(other) == [false, false, false])
        listener.facts.isStopping.store(true, ordering: .relaxed)
        #expect(try roles(named) == [false, false, false])
        #expect(try listener.ask(Listener.discovery + "; SENTINEL masters", on: named) == "*-1 *0")
    }

    @Test(arguments: [true, false])
    func aDiscoveryWaitsForAnElection(succeeds: Bool) throws {
        let listener = try Listener()
        let client = try listener.connect()
        listener.setHealthy(false)
        #expect(try listener.ask(Listener.discovery + "; PING", on: client) == "")
        listener.wait(milliseconds: 300)
        listener.setHealthy(succeeds)
        listener.wait(milliseconds: 700)
        #expect(try listener.ask("", on: client) == (succeeds ? Listener.address : "*-1") + " +PONG")
    }

    @Test func anElectionSendsNobodyAway() throws {
        let listener = try Listener()
        let client = try listener.discovered()
        for isHealthy in [false, true, false] {
            listener.setHealthy(isHealthy)
            listener.wait(milliseconds: 600)
        }
        #expect(try listener.ask("INCR a", on: client) == ":1")
    }

    @Test(arguments: ["SET a 1", "GET a", "MGET a b", "EVAL 'return 1' 0", "SESSION OPEN"])
    func aNodeThatIsCutOffSendsItsClientsAway(command: String) throws {
        let listener = try Listener(isStalled: true)
        let early = try listener.discovered()
        listener.setHealthy(false)
        listener.wait(milliseconds: 1000)
        for client in [early, try listener.connect()] {
            #expect(try listener.codes("PING\r\n\(command)\r\nPING\r\n", on: client) == ["+PONG", "-READONLY"])
            #expect(!client.isActive)
        }
    }

    @Test func onlyClientsOfTheDiscoveryStopWaiting() throws {
        let listener = try Listener(isStalled: true)
        let (writer, reader) = (try listener.discovered(), try listener.connect())
        let other = try listener.connect(from: "10.0.0.2")
        for (client, command) in [(writer, "INCR a"), (reader, "GET a"), (other, "INCR a")] {
            #expect(try listener.ask(command, on: client) == "")
        }
        listener.setHealthy(false)
        listener.wait(milliseconds: 1100)
        #expect(
            try [writer, reader, other].map { try listener.codes("", on: $0) } == [["-UNKNOWN"], ["-TRYAGAIN"], []])
        // The store may still answer the first write, so the connection ends.
        listener.setHealthy(true)
        listener.wait(milliseconds: 100)
        #expect([writer, reader, other].map(\.isActive) == [false, false, true])
    }

    @Test func aPipelineThatMayHaveWrittenIsAnsweredToItsEnd() throws {
        let listener = try Listener(isStalled: true)
        let client = try listener.discovered()
        #expect(try listener.codes("INCR a\r\nINCR b\r\nGET a\r\nINC", on: client).isEmpty)
        listener.setHealthy(false)
        listener.wait(milliseconds: 900)
        let codes = try listener.codes("R c\r\n", on: client) + listener.codes("INCR d\r\n", on: client)
        #expect(codes.count == 5 && codes.starts(with: ["-UNKNOWN", "-UNKNOWN"]) && !codes.contains("-READONLY"))
        #expect(codes.suffix(2) == ["-TRYAGAIN", "-TRYAGAIN"])
        listener.wait(milliseconds: 100)
        #expect(try listener.codes("INCR e\r\n", on: client) == ["-READONLY"])
    }

    @Test func anIdleClientStaysWhenTheNodeServesAgain() throws {
        let listener = try Listener()
        let client = try listener.discovered()
        for isHealthy in [false, true] {
            listener.setHealthy(isHealthy)
            listener.wait(milliseconds: 1000)
        }
        #expect(try listener.ask("INCR a", on: client) == ":1")
    }

    @Test func aFollowerWithAFullDiskSendsItsClientsAway() throws {
        let listener = try Listener()
        let client = try listener.discovered()
        listener.status.change { $0.disk = .full }
        listener.wait(milliseconds: 1000)
        #expect(try listener.ask(Listener.discovery, on: listener.connect()) == "*-1")
        #expect(try listener.codes("GET a\r\n", on: client) == ["-READONLY"])
    }

    @Test func aFollowerNamesItselfOnlyOnceItHasCaughtUp() throws {
        let listener = try Listener()
        for lag in ["the keys are behind", nil] {
            listener.status.change { $0.lag = lag }
            #expect(
                try listener.ask(Listener.discovery, on: listener.connect()) == (lag == nil ? Listener.address : "*-1"))
        }
    }

    @Test func anUnhealthyLeaderKeepsItsClients() throws {
        let listener = try Listener()
        let client = try listener.discovered()
        listener.status.change { ($0.isLeader, $0.isHealthy) = (true, false) }
        listener.wait(milliseconds: 2000)
        #expect(try listener.ask("INCR a", on: client) == ":1")
    }

    @Test func aPipelineThatBeganDuringTheStartWritesNothing() throws {
        let listener = try Listener()
        listener.facts.isStarting.store(true, ordering: .relaxed)
        let client = try listener.connect()
        #expect(try listener.codes("PING\r\nGET a\r\nINCR a\r\nINC", on: client) == ["+PONG", "-LOADING", "-LOADING"])
        listener.facts.isStarting.store(false, ordering: .relaxed)
        #expect(try listener.codes("R a\r\n", on: client) == ["-LOADING"])
        #expect(try listener.codes("INCR a\r\n", on: client) == ["-LOADING"])
        listener.wait(milliseconds: 100)
        #expect(try listener.ask("INCR a", on: client) == ":1")
    }

    @Test func subscribersHearOnceOfALostPeer() throws {
        let listener = try Listener()
        let (old, new) = (try listener.connect(), try listener.connect())
        #expect(try listener.ask("SUBSCRIBE +switch-master", on: old) == "*3 subscribe +switch-master :1")
        #expect(try listener.ask("HELLO 3; PSUBSCRIBE *; PING", on: new).hasSuffix(" >3 psubscribe * :1 +PONG"))
        for _ in 0..<20 {
            listener.facts.peerMessages.add(1, ordering: .relaxed)
            listener.wait(milliseconds: 100)
        }
        #expect(try listener.ask("PING", on: old) == "*2 pong ''")
        listener.wait(milliseconds: 3000)
        let event = "+switch-master strata node1.example 6379 node1.example 6379"
        #expect(try listener.ask("", on: old) == "*3 message " + event)
        #expect(try listener.ask("", on: new) == ">4 pmessage * " + event)
        #expect(try listener.ask("GET a", on: old).hasPrefix("-ERR Can't execute 'get'"))
        #expect(try listener.ask("UNSUBSCRIBE; GET a", on: old) == "*3 unsubscribe +switch-master :0 nil")
    }

    @Test(arguments: ["SUBSCRIBE news", "SUBSCRIBE +sdown news", "PSUBSCRIBE news.*", "PUBLISH +sdown 1"])
    func thereIsNoOtherPubSub(command: String) throws {
        #expect(try SteppedRedis().ask(command).contains("Strata has no pub/sub"))
    }
}

@Suite(.shared) struct RESPOperatorTests {
    private func ids(_ filter: String, _ listener: Listener, on client: EmbeddedChannel) throws -> [Int] {
        try listener.exchange("CLIENT LIST \(filter)\r\n", on: client).split(whereSeparator: \.isNewline)
            .filter { $0.hasPrefix("id=") }.compactMap { Int($0.dropFirst(3).prefix { $0 != " " }) }
    }

    @Test(arguments: [
        ("", [1, 2, 3]), ("TYPE normal", [1, 2]), ("TYPE pubsub", [3]), ("TYPE replica", []), ("ID 3 1 9", [1, 3]),
        ("NAME 007", [2]), ("NAME 7", []), ("NOT-NAME 007 SKIPME yes", [3]), ("ADDR 10.0.0.2:2", [2]), ("DB 5", [2]),
        ("IP 10.0.0.1 USER default", [1, 3]), ("FLAGS x", [2]), ("MAXAGE 900", []), ("LADDR 10.0.0.9:1", []),
        ("LADDR 10.0.0.9:7000", [1, 2, 3]),
    ])
    func clientListFilters(filter: String, expected: [Int]) throws {
        let listener = try Listener()
        let asker = try listener.connect()
        try listener.ask("CLIENT SETNAME 007; SELECT 5; MULTI", on: listener.connect(from: "10.0.0.2"))
        try listener.ask("SUBSCRIBE +sdown", on: listener.connect())
        #expect(try ids(filter, listener, on: asker) == expected)
    }

    @Test(arguments: ["ID x", "ID 0", "TYPE odd", "MAXAGE 0", "DB 16", "SKIPME maybe", "COLOR red", "ID 1 NAME"])
    func aWrongFilterKillsNobody(filter: String) throws {
        let listener = try Listener()
        let (other, asker) = (try listener.connect(), try listener.connect())
        #expect(try listener.codes("CLIENT KILL \(filter)\r\n", on: asker) == ["-ERR"])
        #expect(other.isActive)
    }

    @Test func clientListReachesMoreThanOneBatch() throws {
        let listener = try Listener()
        let clients = try (0..<300).map { _ in try listener.connect() }
        #expect(try ids("", listener, on: clients[7]) == Array(1...300))
    }

    @Test func clientListShowsTheLastCommand() throws {
        let listener = try Listener()
        let (client, asker) = (try listener.connect(), try listener.connect())
        try listener.ask("SET a 1", on: client)
        _ = try listener.exchange(SteppedRedis.encode(["GET", "a"]), on: client)
        #expect(try listener.ask("CLIENT LIST ID 1", on: asker).contains(" cmd=get user=default resp=2 "))
    }

    @Test func clientKillHasBothForms() throws {
        let listener = try Listener()
        let clients = try (0..<4).map { _ in try listener.connect() }
        let old = "CLIENT KILL 10.0.0.1:2"
        #expect(try listener.ask("\(old); \(old)", on: clients[0]) == "+OK -ERR No such client")
        #expect(try listener.ask("CLIENT KILL TYPE normal", on: clients[0]) == ":2")
        #expect(clients.map(\.isActive) == [true, false, false, false])
        #expect(try listener.ask("CLIENT KILL ID 1 SKIPME no", on: clients[0]) == ":1")
        #expect(!clients[0].isActive)
    }

    @Test func aKilledClientFirstGetsTheAnswerToItsWrite() throws {
        let listener = try Listener(isStalled: true)
        let (writer, asker) = (try listener.connect(), try listener.connect())
        try listener.ask("INCR a", on: writer)
        #expect(try listener.ask("CLIENT KILL ID 1", on: asker) == ":1")
        #expect(writer.isActive)
        #expect(try ids("", listener, on: asker) == [2])
    }

    @Test(arguments: [true, false]) func aKilledPipelineThatIsStillArrivingIsAnsweredToItsEnd(goesOn: Bool) throws {
        let listener = try Listener()
        let (writer, asker) = (try listener.connect(), try listener.connect())
        #expect(try listener.codes("INCR a\r\nINC", on: writer) == [":1"])
        #expect(try listener.ask("CLIENT KILL ID 1", on: asker) == ":1")
        if goesOn {
            #expect(try listener.codes("R a\r\nINCR a\r\n", on: writer) == ["-ERR", "-ERR"])
        } else {
            listener.wait(milliseconds: 600)
        }
        #expect(try listener.ask("GET a", on: asker) == "1" && !writer.isActive)
    }

    @Test func theSlowLogShowsCommandsOnKeysAndNoPassword() throws {
        let listener = try Listener()
        let client = try listener.connect()
        try listener.ask("HELLO 2 AUTH default secret SETNAME app; AUTH default secret; SET \"a b\" 1", on: client)
        let long = String(repeating: "v", count: 1000)
        _ = try listener.exchange(SteppedRedis.encode(["MSET", "k", long, "l", "2"]), on: client)
        let answer = try listener.ask("SLOWLOG GET", on: client)
        #expect(answer.hasPrefix("*2 *6 :1 :") && answer.hasSuffix(" *3 SET a b 1 10.0.0.1:1 app"))
        #expect(answer.contains(" *4 MSET k \(long.prefix(128))... (872 more bytes) ... (2 more arguments) "))
        #expect(!answer.contains("secret"))
        #expect(try listener.ask("SLOWLOG LEN; SLOWLOG RESET; SLOWLOG GET -1", on: client) == ":2 +OK *0")
    }

    @Test func theSlowLogIsBounded() {
        let log = RESPSlowLog()
        for _ in 0..<200 { log.add(RESPCommandHead(), nanoseconds: 1, from: nil, clientName: []) }
        #expect(log.answer(.count).bytes == Array(":128\r\n".utf8))
        #expect(log.answer(.newest(1)).bytes.starts(with: "*1\r\n*6\r\n:199\r\n".utf8))
    }

    @Test func infoAndConfigShowTheNodesMemory() throws {
        let listener = try Listener()
        let answer = try listener.ask("INFO memory; CONFIG GET maxmemory", on: listener.connect())
        #expect(answer.contains(" used_memory:1572864 used_memory_human:1.50M used_memory_rss:2097152 "))
        #expect(answer.contains(" used_memory_peak:4194304 ") && answer.contains(" maxmemory_human:1.00G "))
        #expect(answer.hasSuffix(" *2 maxmemory 1073741824"))
    }
}
