// One command of each kind over RESP.
import Cluster
import FrontEndKit
import KeyCalls
import KeyValue
import NIOCore
import ServerConfig
import StrataNode

@testable import RESPFrontEnd

struct GetLoad: Load {
    fileprivate static let keyCount: Int = 100

    private let listener: Listener
    fileprivate let answer: ByteBuffer = ByteBuffer(
        bytes: "$\(Sample.value.count)\r\n".utf8 + Sample.value + [13, 10])

    init(_ cluster: VirtualCluster) {
        for number in 0..<Self.keyCount {
            var key = ByteBuffer()
            Sample.writeKey(number, to: &key)
            cluster.retry { node, done in
                node.keyValue.put(key: Array(buffer: key), value: Sample.value) { done($0.map { _ in }) }
            }
        }
        listener = Listener(cluster)
    }

    func accept(_ channel: any Channel) throws { try listener.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("*2\r\n$3\r\nGET\r\n")
        bytes.writeKeyArgument(number % Self.keyCount)
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

struct SetLoad: Load {
    private let listener: Listener
    private let answer: ByteBuffer = ByteBuffer(string: "+OK\r\n")

    init(_ cluster: VirtualCluster) { listener = Listener(cluster) }

    func accept(_ channel: any Channel) throws { try listener.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("*3\r\n$3\r\nSET\r\n")
        bytes.writeKeyArgument(number)
        bytes.writeStaticString("$100\r\n")
        bytes.writeBytes(Sample.value)
        bytes.writeStaticString("\r\n")
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

/// A read of ten keys.
struct MultipleGetLoad: Load {
    private let single: GetLoad
    private let answer: ByteBuffer

    init(_ cluster: VirtualCluster) {
        single = GetLoad(cluster)
        answer = ByteBuffer(string: "*10\r\n" + String(repeating: String(buffer: single.answer), count: 10))
    }

    func accept(_ channel: any Channel) throws { try single.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("*11\r\n$4\r\nMGET\r\n")
        for place in 0..<10 { bytes.writeKeyArgument((number + 7 * place) % GetLoad.keyCount) }
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

/// A transaction of ten puts.
struct MultipleSetLoad: Load {
    private let listener: Listener
    private let answer: ByteBuffer = ByteBuffer(string: "+OK\r\n")

    init(_ cluster: VirtualCluster) { listener = Listener(cluster) }

    func accept(_ channel: any Channel) throws { try listener.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("*21\r\n$4\r\nMSET\r\n")
        for place in 0..<10 {
            bytes.writeKeyArgument(10 * number + place)
            bytes.writeStaticString("$100\r\n")
            bytes.writeBytes(Sample.value)
            bytes.writeStaticString("\r\n")
        }
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

/// A command that answers 1 for a new key: the bytes before that key, and those behind it.
protocol CountingCommand {
    static var start: StaticString { get }
    static var end: StaticString { get }
}

enum Increment: CountingCommand {
    static let start: StaticString = "*2\r\n$4\r\nINCR\r\n"
    static let end: StaticString = ""
}

/// A transaction of one step that reads and writes.
enum Append: CountingCommand {
    static let start: StaticString = "*3\r\n$6\r\nAPPEND\r\n"
    static let end: StaticString = "$1\r\nx\r\n"
}

/// A script that reads and writes.
enum Script: CountingCommand {
    static let start: StaticString = "*4\r\n$4\r\nEVAL\r\n$34\r\nreturn redis.call('INCR', KEYS[1])\r\n$1\r\n1\r\n"
    static let end: StaticString = ""
}

struct CountingLoad<Command: CountingCommand>: Load {
    private let listener: Listener
    private let answer: ByteBuffer = ByteBuffer(string: ":1\r\n")

    init(_ cluster: VirtualCluster) { listener = Listener(cluster) }

    func accept(_ channel: any Channel) throws { try listener.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString(Command.start)
        bytes.writeKeyArgument(number)
        bytes.writeStaticString(Command.end)
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

extension ByteBuffer {
    fileprivate mutating func writeKeyArgument(_ number: Int) {
        writeStaticString("$16\r\n")
        Sample.writeKey(number, to: &self)
        writeStaticString("\r\n")
    }

    fileprivate mutating func read(expecting answer: ByteBuffer) -> Bool {
        guard self == answer else { fatalError("the answer is \(String(buffer: self))") }
        moveReaderIndex(to: writerIndex)
        return true
    }
}

/// What the connections of ``RESPServer`` share.
private final class Listener {
    private let metrics: RequestMetrics
    private let layer: RequestLayer
    private let information: RESPInformation
    private let operations: RESPOperations
    private let scripts: ScriptEngine

    init(_ cluster: VirtualCluster) {
        cluster.settle()
        let leader = cluster.leader(of: .keyValue)
        (metrics, layer) = (leader.metrics, leader.makeRequestLayer())
        let status = NodeStatusReader(node: leader.node, cluster: cluster.formed, member: leader.member)
        // Under valgrind, the machine's speed would decide which commands are slow.
        information = RESPInformation(
            node: status, metrics: metrics, connectionsMax: RESPLimits.connectionsMax,
            slowLog: RESPSlowLog(thresholdNanoseconds: .max))
        (operations, scripts) = (RESPOperations(metrics), ScriptEngine(executor: leader.chores))
    }

    func accept(_ channel: any Channel) throws {
        try ConnectionMeter.install(on: channel, metrics.resp)
        try Authenticator.off.connections.accept(channel, on: .resp)
        try channel.pipeline.syncOperations.addHandler(
            RESPConnection(
                requests: layer.requests(on: channel.eventLoop), information: information, scripts: scripts, id: 1,
                operations: operations, authenticator: .off))
    }
}
