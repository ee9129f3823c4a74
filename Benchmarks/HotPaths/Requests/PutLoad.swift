import Cluster
// `KeyValue.Put` over gRPC, as HTTP/2 frames (RFC 9113).
import FrontEndKit
import NIOCore
import ServerConfig

@testable import GRPCFrontEnd

struct PutLoad: Load {
    private enum Frame: UInt8 { case data = 0, headers = 1, settings = 4, window = 8 }

    private static let endsStream: UInt8 = 1
    private static let endsHeaders: UInt8 = 4
    private static let acknowledges: UInt8 = 1
    private static let fields: [(name: String, value: String)] = [
        (":method", "POST"), (":scheme", "http"), (":path", "/strata.v1.KeyValue/Put"), (":authority", "node"),
        ("content-type", "application/grpc"), ("te", "trailers"),
    ]

    /// A connection's first call adds its fields to the table of HPACK (RFC 7541 §6.2.1).
    private let firstHeaders: [UInt8] = fields.flatMap { name, value in
        [0x40] + [name, value].flatMap { [UInt8($0.utf8.count)] + $0.utf8 }
    }
    /// Later calls name them by their indexes. The newest has 62.
    private let laterHeaders: [UInt8] = fields.indices.reversed().map { 0x80 | UInt8(62 + $0) }
    private let metrics: RequestMetrics
    private let keys: KeyMethods

    init(_ cluster: VirtualCluster) {
        cluster.settle()
        let leader = cluster.leader(of: .keyValue)
        metrics = leader.metrics
        keys = KeyMethods(
            layer: leader.makeRequestLayer(), authenticator: .off, operations: GRPCOperations(metrics).keys, tracer: nil
        )
    }

    func accept(_ channel: any Channel) throws {
        let gate = Authenticator.off.connections
        try ConnectionMeter.install(on: channel, metrics.grpc)
        let accepted = try gate.accept(channel, on: .grpc)
        try channel.pipeline.syncOperations.addHandler(
            GRPCConnection(accepted, gate: gate, keys: keys, on: channel.eventLoop) { _ in
                preconditionFailure("a put needs no service")
            })
    }

    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer) {
        func begin(_ frame: Frame, length: Int, flags: UInt8 = 0, stream: Int = 0) {
            bytes.writeMultipleIntegers(UInt32(length << 8) | UInt32(frame.rawValue), flags, UInt32(stream))
        }
        if round == 0 {
            bytes.writeStaticString("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            begin(.settings, length: 0)
            begin(.settings, length: 0, flags: Self.acknowledges)
            begin(.window, length: 4)
            bytes.writeInteger(UInt32(1 << 30))
        }
        let (headers, stream) = (round == 0 ? firstHeaders : laterHeaders, 2 * round + 1)
        begin(.headers, length: headers.count, flags: Self.endsHeaders, stream: stream)
        bytes.writeBytes(headers)
        // Each of the two fields has a byte for its tag and one for its length.
        let messageBytes = 2 + Sample.keyBytes + 2 + Sample.value.count
        begin(.data, length: 5 + messageBytes, flags: Self.endsStream, stream: stream)
        bytes.writeMultipleIntegers(UInt8(0), UInt32(messageBytes), UInt8(0x0A), UInt8(Sample.keyBytes))
        Sample.writeKey(number, to: &bytes)
        bytes.writeMultipleIntegers(UInt8(0x12), UInt8(Sample.value.count))
        bytes.writeBytes(Sample.value)
    }

    /// A call that fails has no message. The server writes the frames of an answer together.
    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool {
        var hasRevision = false
        while let (first, flags, stream) = bytes.readMultipleIntegers(as: (UInt32, UInt8, UInt32).self) {
            defer { bytes.moveReaderIndex(forwardBy: Int(first >> 8)) }
            guard stream == 2 * round + 1 else { continue }
            if first & 0xFF == Frame.data.rawValue {
                hasRevision = bytes.getInteger(at: bytes.readerIndex + 5) == UInt8(0x08)
            } else if flags & Self.endsStream != 0 {
                precondition(hasRevision, "the put has failed")
                return true
            }
        }
        return false
    }
}
