// The memory of ended streams, for the next ones. libnghttp2 takes eight small blocks for each call, and the session
// one object. What is kept is bounded for each event loop, and not for each connection, so no budget counts it.
import Glibc

/// The memory blocks and stream objects that the sessions of one event loop reuse. It lives on that loop.
///
/// Unsafe: a block comes from `malloc`, and the library gets what follows its ``Head``. While a block is kept, nobody
/// else refers to it.
final class HTTP2Spares {
    /// The most objects of ended streams that are kept. Further ones are freed.
    static let streamsMax: Int = 128
    /// The most bytes of libnghttp2's blocks that are kept. Further ones are freed. A session's periodic tick frees all
    /// kept blocks and streams.
    static let blockBytesMax: Int = 256 * 1024
    /// Small blocks come in eight sizes, which are multiples of this.
    private static let stepBytes: Int = 64
    /// It keeps the alignment that `malloc` gives.
    private static let headBytes: Int = 16

    private struct Head {
        /// The block's size in steps; 0 for a block that is not kept.
        var steps: Int
        /// The next kept block of that size.
        var next: UnsafeMutablePointer<Head>?
    }

    private var streams: [HTTP2Stream] = []
    /// The first kept block of each size, by its steps.
    private var blocks: InlineArray<9, UnsafeMutablePointer<Head>?> = InlineArray(repeating: nil)
    private(set) var blockBytes: Int = 0

    deinit { removeAll() }

    func removeAll() {
        streams = []
        for steps in blocks.indices {
            while let block = popBlock(steps: steps) { Glibc.free(block) }
        }
    }

    func popStream() -> HTTP2Stream? { streams.popLast() }

    func keep(_ stream: consuming HTTP2Stream) { if streams.count < Self.streamsMax { streams.append(stream) } }

    // MARK: The library's allocator

    func allocate(bytes: Int) -> UnsafeMutableRawPointer? {
        let steps = (Self.headBytes + bytes + Self.stepBytes - 1) / Self.stepBytes
        guard steps < blocks.count else { return Self.reallocate(nil, bytes: bytes) }
        let block = popBlock(steps: steps).map(UnsafeMutableRawPointer.init) ?? malloc(steps * Self.stepBytes)
        return Self.content(of: block, steps: steps)
    }

    /// Keeps a block, or frees it.
    func recycle(_ content: UnsafeMutableRawPointer?) {
        guard let block = Self.block(of: content) else { return }
        let steps = block.pointee.steps
        guard steps > 0, blockBytes + steps * Self.stepBytes <= Self.blockBytesMax else { return Glibc.free(block) }
        block.pointee.next = exchange(&blocks[steps], with: block)
        blockBytes += steps * Self.stepBytes
    }

    /// Any thread may call it.
    static func free(_ content: UnsafeMutableRawPointer?) { Glibc.free(block(of: content)) }

    static func reallocate(_ content: UnsafeMutableRawPointer?, bytes: Int) -> UnsafeMutableRawPointer? {
        Self.content(of: realloc(block(of: content), headBytes + bytes), steps: 0)
    }

    private func popBlock(steps: Int) -> UnsafeMutablePointer<Head>? {
        guard let block = blocks[steps] else { return nil }
        blocks[steps] = block.pointee.next
        blockBytes -= steps * Self.stepBytes
        return block
    }

    private static func block(of content: UnsafeMutableRawPointer?) -> UnsafeMutablePointer<Head>? {
        content.map { ($0 - headBytes).assumingMemoryBound(to: Head.self) }
    }

    private static func content(of block: UnsafeMutableRawPointer?, steps: Int) -> UnsafeMutableRawPointer? {
        block?.initializeMemory(as: Head.self, to: Head(steps: steps))
        return block.map { $0 + headBytes }
    }
}
