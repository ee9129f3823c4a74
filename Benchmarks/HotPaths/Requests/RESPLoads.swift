// GET and SET over RESP.
import Cluster
import FrontEndKit
import KeyCalls
import KeyValue
import NIOCore
import ServerConfig
import StrataNode

@testable import RESPFrontEnd

struct GetLoad: Load {
    private static let keyCount: Int = 100

    private let listener: Listener
    private let answer: ByteBuffer = ByteBuffer(bytes: "$\(Sample.value.count)\r\n".utf8 + Sample.value + [13, 10])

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
        bytes.writeStaticString("*2\r\n$3\r\nGET\r\n$16\r\n")
        Sample.writeKey(number % Self.keyCount, to: &bytes)
        bytes.writeStaticString("\r\n")
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

struct SetLoad: Load {
    private let listener: Listener
    private let answer: ByteBuffer = ByteBuffer(string: "+OK\r\n")

    init(_ cluster: VirtualCluster) { listener = Listener(cluster) }

    func accept(_ channel: any Channel) throws { try listener.accept(channel) }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("*3\r\n$3\r\nSET\r\n$16\r\n")
        Sample.writeKey(number, to: &bytes)
        bytes.writeStaticString("\r\n$100\r\n")
        bytes.writeBytes(Sample.value)
        bytes.writeStaticString("\r\n")
    }

    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool { bytes.read(expecting: answer) }
}

extension ByteBuffer {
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
        information = RESPInformation(node: status, metrics: metrics, connectionsMax: RESPLimits.connectionsMax)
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
