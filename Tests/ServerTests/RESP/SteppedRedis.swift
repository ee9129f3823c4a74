// RESP connections to a real store of one node, without sockets or threads. The test moves the clock.
import Cluster
import KeyValue
import NIOCore
import NIOEmbedded
import SteppedNodes
import StrataNode
import Testing

@testable import FrontEndKit
@testable import RESPFrontEnd

extension RESPConnection {
    /// A connection of a listener without users.
    convenience init(_ layer: RequestLayer, on loop: any EventLoop, scripts: ScriptEngine = ScriptEngine()) {
        let metrics = RequestMetrics()
        self.init(
            requests: layer.requests(on: loop),
            information: RESPInformation(node: FakeNode(), metrics: metrics, connectionsMax: 10),
            scripts: scripts, id: 1,
            operations: RESPOperations(metrics), authenticator: .off)
    }
}

final class SteppedRedis {
    let node: SteppedNode
    let store: ForgetfulStore
    private let loop = EmbeddedEventLoop()
    private let layer: RequestLayer
    private let scripts: ScriptEngine
    private var channels: [Int: EmbeddedChannel] = [:]

    init(_ node: SteppedNode? = nil, scriptMemory: MemoryBudget = .unlimited, output: OutputBudget = OutputBudget())
        throws
    {
        self.node = try node ?? SteppedNode()
        scripts = ScriptEngine(executor: self.node.scans, memory: scriptMemory)
        let store = ForgetfulStore(self.node.keys)
        self.store = store
        layer = RequestLayer(output: output) { .success(store) }
    }

    deinit {
        for channel in channels.values { _ = try? channel.finish(acceptAlreadyClosed: true) }
    }

    private func channel(_ number: Int) throws -> EmbeddedChannel {
        if let channel = channels[number] { return channel }
        let channel = EmbeddedChannel(handler: RESPConnection(layer, on: loop, scripts: scripts), loop: loop)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        channels[number] = channel
        return channel
    }

    func wait(_ time: TimeAmount) { loop.advanceTime(by: time) }

    /// Sends bytes at once, and returns the answers to all of them.
    func exchange(_ text: String, on number: Int = 0) throws -> String {
        try send(text, on: number)
        return try receive(on: number)
    }

    func send(_ text: String, on number: Int) throws {
        try channel(number).writeInbound(ByteBuffer(string: text + "ECHO \"the end\"\r\n"))
    }

    /// Runs the node until all that was sent is answered. `eachStep` runs before each of the node's steps.
    func receive(on number: Int, eachStep: () throws -> Void = {}) throws -> String {
        let (channel, end) = (try channel(number), "$7\r\nthe end\r\n")
        var answers = ""
        for _ in 0..<20_000 {
            try eachStep()
            loop.run()
            while let part = try channel.readOutbound(as: ByteBuffer.self) { answers += String(buffer: part) }
            if answers.hasSuffix(end) { return String(answers.dropLast(end.count)) }
            node.run(milliseconds: 1)
        }
        Issue.record("the answers did not end: \(answers.suffix(200))")
        return answers
    }

    /// Sends bytes, and stops the node at once. Returns all answers until the connection ends.
    func stop(after text: String, waiting time: TimeAmount) throws -> String {
        let channel = try channel(0)
        try channel.writeInbound(ByteBuffer(string: text))
        channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        loop.advanceTime(by: time)
        var answers = ""
        for _ in 0..<20_000 where channel.isActive {
            node.run(milliseconds: 1)
            loop.run()
            while let part = try channel.readOutbound(as: ByteBuffer.self) { answers += String(buffer: part) }
        }
        #expect(!channel.isActive, "the connection ends")
        return answers
    }

    /// Sends bytes with no command behind them, and returns the first lines of the answers.
    func askAlone(_ text: String, lines: Int = 1) throws -> String {
        let channel = try channel(0)
        try channel.writeInbound(ByteBuffer(string: text))
        var answers = ""
        for _ in 0..<20_000 {
            loop.run()
            while let part = try channel.readOutbound(as: ByteBuffer.self) { answers += String(buffer: part) }
            if answers.count(where: { $0 == "\r\n" }) >= lines { break }
            node.run(milliseconds: 1)
        }
        return answers
    }

    /// Sends inline commands, which `; ` separates, as one pipeline. Returns the lines of the answers, separated by
    /// spaces and without the lengths of bulk strings. It must not end inside MULTI.
    @discardableResult
    func ask(_ commands: String, on number: Int = 0) throws -> String {
        Self.brief(try exchange(commands.split(separator: "; ").map { $0 + "\r\n" }.joined(), on: number))
    }

    /// Sends one command that may be too long for a line.
    func ask(words: [String]) throws -> String { Self.brief(try exchange(Self.encode(words))) }

    static func encode(_ words: [String]) -> String {
        "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
    }

    static func brief(_ answers: String) -> String {
        answers.split(separator: "\r\n" as Character).compactMap { line -> String? in
            line == "$-1" ? "nil" : line == "$0" ? "''" : line.hasPrefix("$") ? nil : String(line)
        }.joined(separator: " ")
    }
}
