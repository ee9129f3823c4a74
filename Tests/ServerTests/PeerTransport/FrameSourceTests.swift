// Framing of the snapshot lane: memory grows with the bytes received, never with the announced length.
import Base
import NIOCore
import SuiteTraits
import Testing

@testable import Cluster
@testable import PeerNetworking

@Suite(.shared) struct FrameSourceTests {
    /// A finite stream that records the largest buffer it was asked to fill.
    private final class Stream {
        private var bytes: ArraySlice<UInt8>
        private(set) var capacityMax = 0

        init(_ bytes: [UInt8]) { self.bytes = bytes[...] }

        func read(into space: UnsafeMutableRawBufferPointer) -> Bool {
            capacityMax = max(capacityMax, space.count)
            guard space.count <= bytes.count else { return false }
            space.copyBytes(from: bytes.prefix(space.count))
            bytes = bytes.dropFirst(space.count)
            return true
        }
    }

    private static func length(_ count: Int) -> [UInt8] {
        withUnsafeBytes(of: UInt32(count).littleEndian) { [UInt8]($0) }
    }

    private static func head(ofChunkOf count: Int) throws -> [UInt8] {
        var writer = ByteWriter()
        let chunk = SnapshotChunk(
            file: 0, offset: 0, checksum: 0, bytes: .slice([UInt8](repeating: 0, count: count)[...]))
        PeerCodec.encode(SnapshotMessage(group: .keyValue, transfer: 9, content: .chunk(chunk)), into: &writer)
        let head = Array(writer.bytes.prefix(ChunkHead.byteCount))
        try #require(ChunkHead(head, batchBytes: writer.bytes.count) != nil)
        return head
    }

    /// Regression: a peer could make the node allocate 128 MiB just by announcing that length.
    @Test func anAnnouncedBatchGetsMemoryAsItArrives() throws {
        let stream = Stream(Self.length(PeerLimits.frameBytesMax) + [UInt8](repeating: 7, count: 1000))
        var source = FrameSource(rest: ByteBuffer()) { stream.read(into: $0) }
        #expect(try source.next() == nil)
        #expect(stream.capacityMax <= PeerLimits.frameReservedBytes)
    }

    /// A batch longer than the first allocation still arrives whole.
    @Test(arguments: [1, 4 << 20, (4 << 20) + 1, 9_000_001])
    func longBatchesComeOutWhole(count: Int) throws {
        let frame = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31) | 0x80 }
        let stream = Stream(Self.length(count) + frame + Self.length(1) + [5])
        var source = FrameSource(rest: ByteBuffer()) { stream.read(into: $0) }
        guard case .batch(let bytes) = try source.next() else {
            Issue.record("no batch")
            return
        }
        #expect(bytes == frame)
        guard case .batch([5]) = try source.next() else {
            Issue.record("the next frame is lost")
            return
        }
    }

    /// A chunk longer than the first allocation is returned as a batch, which the codec decodes.
    @Test(arguments: [700_000, 5_000_000]) func longChunksAreReadToo(count: Int) throws {
        let head = try Self.head(ofChunkOf: count)
        let stream = Stream(Self.length(head.count + count) + head + [UInt8](repeating: 3, count: count))
        var source = FrameSource(rest: ByteBuffer()) { stream.read(into: $0) }
        switch try source.next() {
        case .chunk(let chunk): #expect(chunk.head.chunkByteCount == count && count <= PeerLimits.frameReservedBytes)
        case .batch(let bytes):
            #expect(bytes.count == head.count + count && count > PeerLimits.frameReservedBytes)
            guard case .snapshot(let message)? = PeerCodec.decode(bytes)?.first,
                case .chunk(let chunk) = message.content
            else {
                Issue.record("no chunk")
                return
            }
            #expect(chunk.bytes.count == count)
        case nil: Issue.record("no frame")
        }
    }
}
