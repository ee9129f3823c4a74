// A gRPC connection from its first byte to its end: HTTP/2 frames in any order, some of them damaged.
import KeyValue
import NIOCore
import NIOEmbedded
import ServerConfig

@testable import FrontEndKit
@testable import GRPCFrontEnd

func grpcTargets() -> [FuzzTarget] {
    [FuzzTarget(name: "grpc-connection") { mutator in try talk(&mutator) }]
}

private func frame(_ type: UInt8, flags: UInt8 = 0, stream: Int, _ payload: [UInt8]) -> [UInt8] {
    let (length, id) = (UInt32(payload.count), UInt32(stream))
    return [16, 8, 0].map { UInt8(truncatingIfNeeded: length >> $0) } + [type, flags]
        + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: id >> $0) } + payload
}

/// Literal fields without indexing (RFC 7541 §6.2.2).
private func head(_ mutator: inout Mutator) -> [UInt8] {
    let path = mutator.pick(Array(KeyMethod.byPath.keys).sorted() + ["/strata.v1.LogBroker/ProduceStream", "/"])
    var fields = [(":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc")]
    if mutator.chance(1, in: 4) { fields.append(("grpc-timeout", mutator.pick(["99999999H", "0n", "m", "-1S", "1"]))) }
    return fields.flatMap { [0, UInt8($0.utf8.count)] + $0.utf8 + [UInt8($1.utf8.count)] + $1.utf8 }
}

private func conversation(_ mutator: inout Mutator) -> [UInt8] {
    var bytes = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + frame(4, stream: 0, [])
    if mutator.chance(1, in: 2) { bytes += frame(4, flags: 1, stream: 0, []) }
    var newest = -1
    for step in 0...mutator.below(30) {
        let stream = mutator.chance(1, in: 8) ? 1 + 2 * mutator.below(newest / 2 + 1) : newest
        var next: [UInt8]
        switch step == 0 ? 0 : mutator.below(10) {
        case 0..<4:
            newest += 2
            var message: [UInt8] = [0x0a, 3, 97, 98, 99, 0x12, 1, 120]
            if mutator.chance(1, in: 4) {
                // A pipeline of puts, gets, deletes and increments.
                message = (0..<mutator.below(5)).flatMap { [0x0a, 5, UInt8($0 + 1) << 3 | 2, 3, 0x0a, 1, 97] }
            }
            if mutator.chance(1, in: 3) { mutator.reshape(&message, donor: message) }
            var body = [0] + withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) } + message
            if mutator.chance(1, in: 4) { mutator.reshape(&body, donor: body) }
            next = frame(1, flags: 4, stream: newest, head(&mutator))
            for part in cut(body, &mutator) { next += frame(0, stream: newest, part) }
            if mutator.chance(3, in: 4) { next += frame(0, flags: 1, stream: newest, []) }
        case 4: next = frame(0, flags: 8 | UInt8(mutator.below(2)), stream: stream, [2, 0, 0, 0])
        case 5: next = frame(3, stream: stream, [0, 0, 0, 8])
        case 6: next = frame(6, flags: UInt8(mutator.below(2)), stream: 0, [0, 0, 0, 0, 0, 0, 0, 2])
        case 7: next = frame(8, stream: mutator.chance(1, in: 2) ? stream : 0, [0, 0, 0, 9])
        case 8: next = frame(4, stream: 0, [0, 4, 0, 0, 0, UInt8(mutator.below(9))])
        default:
            next =
                mutator.chance(1, in: 2)
                ? frame(1, flags: 5, stream: stream, []) : frame(7, stream: 0, [0, 0, 0, 0, 0, 0, 0, 0])
        }
        if mutator.chance(1, in: 20) { mutator.damage(&next) }
        bytes += next
    }
    return bytes
}

/// Checks that nothing traps, and that the connection is freed once it is closed.
private func talk(_ mutator: inout Mutator) throws {
    let loop = EmbeddedEventLoop()
    let (channel, gate) = (EmbeddedChannel(loop: loop), ConnectionGate())
    let keys = KeyMethods(
        layer: RequestLayer { .success(NoStore()) }, authenticator: .off, operations: operations, tracer: nil)
    var connection: GRPCConnection? = GRPCConnection(
        try gate.accept(channel, on: .grpc), gate: gate, keys: keys, on: loop
    ) { _ in }
    weak let freed = connection
    if let handler = connection.take() { try channel.pipeline.syncOperations.addHandler(handler) }
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    for chunk in cut(conversation(&mutator), &mutator) where channel.isActive {
        _ = try? channel.writeInbound(ByteBuffer(bytes: chunk))
        if mutator.chance(1, in: 10) {
            channel.isWritable.toggle()
            channel.pipeline.fireChannelWritabilityChanged()
        }
        if mutator.chance(1, in: 200) { channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain()) }
        if mutator.chance(1, in: 2) { loop.advanceTime(by: .seconds(mutator.chance(1, in: 100) ? 130 : 0)) }
    }
    let wasOpen = channel.isActive
    channel.close(promise: nil)
    loop.advanceTime(by: .seconds(10))
    precondition(freed == nil, "a closed connection is kept")
    _ = try? channel.finish(acceptAlreadyClosed: true)
    if !wasOpen { throw Refused() }
}

private let operations = KeyMetrics(RequestMetrics(), of: .grpc)
