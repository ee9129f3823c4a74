// Keeps the region of a freed arena for the next one. The first touch of a fresh huge page takes milliseconds on a
// virtual machine whose memory is backed on demand, and clears 2 MiB on any machine. It never holds a second region.
internal import Synchronization

/// A place for one unused region. Any thread may use it.
@usableFromInline
package final class SpareRegion: Sendable {
    /// The size of the regions that it keeps.
    package let bytes: Int
    private let source: PageSource
    /// Unsafe: 0, or a region that this object owns.
    private let address: Atomic<UInt> = Atomic(0)
    private let touchedBytes: Atomic<Int> = Atomic(0)

    package init(bytes: Int, source: PageSource) { (self.bytes, self.source) = (bytes, source) }

    deinit { release() }

    /// The memory that the kept region takes.
    package var residentBytes: Int {
        address.load(ordering: .relaxed) == 0 ? 0 : touchedBytes.load(ordering: .relaxed)
    }

    /// Makes sure that a region is kept whose first `count` bytes are touched. Without memory, it does nothing.
    package func prepare(touching count: Int) {
        guard residentBytes < count, let arena = try? Arena(capacity: bytes, source: source, spare: self) else {
            return
        }
        arena.touch(through: count)
    }

    /// Gives the kept region back to the system.
    package func release() {
        if let region = take() { source.release(region, bytes: bytes) }
    }

    func take() -> UnsafeMutableRawPointer? {
        UnsafeMutableRawPointer(bitPattern: address.exchange(0, ordering: .acquiring))
    }

    /// Keeps a region that nobody reads any more, and releases the one that it had.
    func keep(_ region: UnsafeMutableRawPointer, residentBytes: Int) {
        touchedBytes.store(residentBytes, ordering: .relaxed)
        let former = address.exchange(UInt(bitPattern: region), ordering: .acquiringAndReleasing)
        if let former = UnsafeMutableRawPointer(bitPattern: former) { source.release(former, bytes: bytes) }
    }
}
