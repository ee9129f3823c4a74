// A client of a ``GRPCConnection`` that writes and reads HTTP/2 frames by hand, on an event loop that the test runs.
import EtcdFrontEnd
import NIOCore
import NIOEmbedded
import NIOHPACK
import ServerConfig
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

final class GRPCWire {
    enum Kind: UInt8 { case data, headers, priority, reset, settings, push, ping, goAway, window, continuation }

    let channel = EmbeddedChannel()
    let connection: GRPCConnection
    /// The whole messages of each stream, as far as ``sent()`` has read.
    private(set) var messages: [Int: [[UInt8]]] = [:]
    private(set) var longestFrame = 0

    private var decoder = HPACKDecoder(allocator: ByteBufferAllocator())
    private var partial: [Int: ByteBuffer] = [:]

    /// - Parameters:
    ///   - window: of each stream. That of the connection is never used up.
    ///   - acceptsSettings: whether the server's settings are acknowledged.
    init(
        _ layer: RequestLayer, etcd: EtcdService? = nil, broker: FakeBroker? = nil, window: Int,
        acceptsSettings: Bool = true,
        isStranger: Bool = false, gate: ConnectionGate = ConnectionGate()
    ) throws {
        let keys = KeyMethods(
            layer: layer, authenticator: .off, operations: KeyMetrics(RequestMetrics(), of: .grpc), tracer: nil)
        let accepted = AcceptedConnection(channel, id: 1, listener: .grpc, awaitsAuthentication: isStranger)
        let produce = broker.map {
            ProduceMethods(
                batches: BrokerGRPCService(broker: .running($0)).batches, requests: ServiceAdmission { _ in nil })
        }
        connection = GRPCConnection(
            accepted, gate: gate, keys: keys, etcd: etcd, produce: produce, on: channel.eventLoop
        ) { _ in }
        try channel.pipeline.syncOperations.addHandler(connection)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.writeInbound(ByteBuffer(string: "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))
        try send(.settings, [0, 4] + Self.bytes(window) + [0, 5] + Self.bytes(1 << 20))
        if acceptsSettings { try send(.settings, flags: 1) }
        try grant(1 << 30, to: 0)
        #expect(try sent() == ["0 window \(GRPCServerSettings.windowBytes - 65_535)"])
    }

    private static func bytes(_ number: Int) -> [UInt8] { withUnsafeBytes(of: UInt32(number).bigEndian) { Array($0) } }

    func send(_ kind: Kind, flags: UInt8 = 0, on stream: Int = 0, _ payload: [UInt8] = []) throws {
        guard channel.isActive else { return }
        let head = Array(Self.bytes(payload.count).dropFirst()) + [kind.rawValue, flags] + Self.bytes(stream)
        try channel.writeInbound(ByteBuffer(bytes: head + payload))
        channel.embeddedEventLoop.run()
    }

    /// - Parameter method: a path, or its part after `/strata.v1.`.
    func call(
        _ method: String, on stream: Int, _ bytes: ByteBuffer = ByteBuffer(message: [0x0a, 1, 97]),
        fields: [(String, String)] = [], isLast: Bool = true
    ) throws {
        let path = method.hasPrefix("/") ? method : "/strata.v1.\(method)"
        let usual = [(":method", "POST"), (":path", path), ("content-type", "application/grpc")]
        // Literal fields without indexing (RFC 7541 §6.2.2).
        var block: [UInt8] = []
        for (name, value) in usual.filter({ field in !fields.contains { $0.0 == field.0 } }) + fields {
            block.append(0)
            for text in [name, value] { block += [UInt8(text.utf8.count)] + Array(text.utf8) }
        }
        try send(.headers, flags: 4, on: stream, block)
        try write(bytes, on: stream, isLast: isLast)
    }

    func write(_ bytes: ByteBuffer, on stream: Int, isLast: Bool = false) throws {
        var rest = bytes
        while let part = rest.readBytes(length: min(rest.readableBytes, GRPCServerSettings.frameBytesMax)) {
            let isEnd = rest.readableBytes == 0
            if !part.isEmpty || isLast { try send(.data, flags: isEnd && isLast ? 1 : 0, on: stream, part) }
            if isEnd { return }
        }
    }

    func cancel(_ stream: Int) throws { try send(.reset, on: stream, Self.bytes(8)) }

    func grant(_ bytes: Int, to stream: Int) throws { try send(.window, on: stream, Self.bytes(bytes)) }

    func ping() throws { try send(.ping, Self.bytes(0) + Self.bytes(0)) }

    func answerPing(_ data: Int) throws { try send(.ping, flags: 1, Self.bytes(0) + Self.bytes(data)) }

    func wait(seconds: Int64) { channel.embeddedEventLoop.advanceTime(by: .seconds(seconds)) }

    /// Lets time pass on a connection that is alive, and returns the resets.
    func resets(in seconds: Int) throws -> [String] {
        for _ in 0..<seconds / 5 {
            try answerPing(1)
            wait(seconds: 5)
        }
        return try sent().filter { $0.contains("reset") }.sorted()
    }

    /// What the server has sent since the last call, each as its stream and its meaning. "data" is a whole message.
    /// Settings and the answers to pings are left out.
    func sent() throws -> [String] {
        channel.embeddedEventLoop.run()
        var lines: [String] = []
        while var bytes = try channel.readOutbound(as: ByteBuffer.self) {
            while let (first, flags, stream) = bytes.readMultipleIntegers(as: (UInt32, UInt8, UInt32).self) {
                let slice = bytes.readSlice(length: Int(first >> 8))
                let (payload, kind) = (try #require(slice), try #require(Kind(rawValue: UInt8(first & 0xff))))
                longestFrame = max(longestFrame, payload.readableBytes)
                lines += try meanings(of: kind, flags: flags, on: Int(stream), payload).map { "\(stream) \($0)" }
            }
        }
        return lines
    }

    private func meanings(of kind: Kind, flags: UInt8, on stream: Int, _ payload: ByteBuffer) throws -> [String] {
        var payload = payload
        func number() -> Int { Int(payload.readInteger(as: UInt32.self) ?? 0) }
        switch kind {
        case .headers:
            let headers = try decoder.decodeHeaders(from: &payload)
            return [headers.first(name: "grpc-status").map { "status \($0)" } ?? headers.first(name: ":status") ?? ""]
        case .data: return Array(repeating: "data", count: readMessages(payload, on: stream))
        case .window: return ["window \(number())"]
        case .ping: return flags == 0 ? ["ping \(number() + number())"] : []
        case .goAway:
            let last = number()
            return ["goaway \(last == Int(Int32.max) ? -1 : last) \(number())"]
        case .reset: return ["reset \(number())"]
        case .settings: return []
        default: return ["other"]
        }
    }

    private func readMessages(_ payload: ByteBuffer, on stream: Int) -> Int {
        var (bytes, count) = (partial.removeValue(forKey: stream) ?? ByteBuffer(), 0)
        bytes.writeImmutableBuffer(payload)
        while let length = bytes.getInteger(at: bytes.readerIndex + 1, as: UInt32.self),
            let message = bytes.readBytes(length: 5 + Int(length))
        {
            messages[stream, default: []].append(Array(message[5...]))
            count += 1
        }
        partial[stream] = bytes
        return count
    }

    func finish() throws { _ = try channel.finish(acceptAlreadyClosed: true) }
}

extension ByteBuffer {
    /// A gRPC message with its prefix.
    init(message: [UInt8]) {
        self.init()
        writeMultipleIntegers(UInt8(0), UInt32(message.count))
        writeBytes(message)
    }
}
