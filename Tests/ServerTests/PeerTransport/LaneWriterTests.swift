// The control and bulk lanes over a real connection whose peer reads late. Frames must arrive whole and in order,
// whether the sending thread or the event loop writes them.
import CNIOLinux
import Cluster
import Glibc
import NIOCore
import NIOPosix
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import PeerNetworking

@Suite(.exclusive) struct LaneWriterTests {
    private final class Received: Sendable {
        let bytes = Mutex<[UInt8]>([])
        let frames = Mutex<Int>(0)
        var count: Int { bytes.withLock(\.count) }
    }

    /// A connection, as the lanes have it, and its far end, which nobody reads yet.
    private static func connect() async throws -> (near: any Channel, far: FrameSocket) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(listener) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(INADDR_LOOPBACK).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let bound = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, length) == 0 && listen(listener, 1) == 0 && getsockname(listener, $0, &length) == 0
            }
        }
        try #require(bound)
        let port = Int(UInt16(bigEndian: address.sin_port))
        let near = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: "127.0.0.1", port: port).get()
        // The kernel has completed the connection: this does not wait.
        return (near, FrameSocket(owning: accept(listener, nil, nil)))
    }

    private static func read(_ far: FrameSocket, into received: Received) -> FrameReceiver {
        FrameReceiver(far, rest: ByteBuffer(), name: "far") { frame in
            guard case .batch(let bytes) = frame else { return }
            received.bytes.withLock { $0 += bytes }
            received.frames.withLock { $0 += 1 }
        } ended: { _ in
        }
    }

    /// A batch that contains its number, so that reordering is detected.
    private static func batch(_ number: Int, _ count: Int) -> [UInt8] {
        [0xff, UInt8(number % 251)] + [UInt8](repeating: UInt8(100 + number % 13), count: count)
    }

    @Test func bulkIsWholeAndInOrderWhoeverWritesIt() async throws {
        let (near, far) = try await Self.connect()
        let lane = BulkLane(try await LaneWriter(near))
        // Small frames fill the socket buffer. One is written partly, and the event loop writes the rest.
        let sizes = (0..<900).map { $0 % 40 == 39 ? 200_000 : 20_000 }
        let batches = sizes.enumerated().map { Self.batch($0, $1) }
        for batch in batches { lane.push(PeerBatch(batch)) }
        let received = Received()
        let reader = Self.read(far, into: received)
        defer { reader.stop() }
        let sent = batches.flatMap { $0 }
        #expect(try await until { received.count == sent.count })
        // The queue is empty, so the sending thread writes directly again.
        let last = Self.batch(7, 10)
        lane.push(PeerBatch(last))
        #expect(try await until { received.count == sent.count + last.count })
        #expect(received.bytes.withLock { $0 } == sent + last)
        #expect(received.frames.withLock { $0 } == batches.count + 1 && lane.dropped == 0)
        try await near.close()
    }

    @Test func aFrameInPartsIsWholeWhereverTheSocketStops() async throws {
        let (near, far) = try await Self.connect()
        let socket = try await near.eventLoop.submit { try FrameSocket.beside(near) }.get()
        let parts = (0..<41).map { Self.batch($0, $0.isMultiple(of: 2) ? 80 : 400_000) }
        let frame = PeerFrames.frame(Array(parts.joined()), allocator: near.allocator)
        let count = try socket.writeNow(parts: parts, byteCount: frame.readableBytes - 4)
        try #require((1..<frame.readableBytes).contains(count), "nobody reads, so the socket takes only a part")
        let received = Received()
        let reader = Self.read(far, into: received)
        defer { reader.stop() }
        let rest = PeerFrames.rest(of: PeerBatch(Array(parts.joined())), after: count, allocator: near.allocator)
        try await near.writeAndFlush(rest)
        #expect(try await until { received.count == frame.readableBytes - 4 })
        let isWhole = received.bytes.withLock { $0.elementsEqual(parts.joined()) }
        #expect(isWhole)
        try await near.close()
    }

    @Test func controlIsInOrderAndBounded() async throws {
        let (near, far) = try await Self.connect()
        let lane = ControlLane(try await LaneWriter(near))
        let received = Received()
        let batches = (0..<2000).map { Self.batch($0, 400) }
        for batch in batches[..<1000] { lane.push(PeerBatch(batch)) }
        let reader = Self.read(far, into: received)
        defer { reader.stop() }
        for batch in batches[1000...] { lane.push(PeerBatch(batch)) }
        let sent = batches.flatMap { $0 }
        #expect(try await until { received.count == sent.count })
        #expect(received.bytes.withLock { $0 } == sent && lane.dropped == 0)
        try await near.close()
    }

    /// A second descriptor must not keep a connection open that has ended.
    @Test func theConnectionEndsWithItsLane() async throws {
        let (near, far) = try await Self.connect()
        let lane = ControlLane(try await LaneWriter(near))
        lane.push(PeerBatch([1, 2, 3]))
        try await near.close()
        lane.end()
        let ended = Mutex(false)
        let received = Received()
        let reader = FrameReceiver(far, rest: ByteBuffer(), name: "far") { frame in
            if case .batch(let bytes) = frame { received.bytes.withLock { $0 += bytes } }
        } ended: { _ in
            ended.withLock { $0 = true }
        }
        defer { reader.stop() }
        #expect(try await until { ended.withLock { $0 } })
        #expect(received.bytes.withLock { $0 } == [1, 2, 3])
        // A push after the end is harmless.
        lane.push(PeerBatch([4]))
    }
}
