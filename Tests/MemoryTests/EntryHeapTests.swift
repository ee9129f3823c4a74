// Places lead back to their allocations, also across windows, and the heap counts what its allocator holds.
import SuiteTraits
import Testing

@testable import Memory

@Suite(.shared) struct EntryHeapTests {
    private static let windowBytes: UInt = 16 << 20

    private func makeHeap(_ kind: AllocatorKind, capacity: Int) throws -> EntryHeap {
        try #require(try EntryHeap(capacity: capacity, source: PageSource(kind)))
    }

    @Test func theArenaAllocatorHasNone() throws {
        #expect(try EntryHeap(capacity: 1 << 20, source: PageSource(.arena)) == nil)
    }

    /// The largest entries are mappings of their own, far from the small ones.
    @Test(arguments: [.jemalloc, .system] as [AllocatorKind]) func entriesKeepTheirContent(kind: AllocatorKind) throws {
        let heap = try makeHeap(kind, capacity: 256 << 20)
        defer { heap.destroy() }
        let sizes = Array(40..<240) + [5000, 200_000, 20 << 20, 40 << 20, 48]
        let places = sizes.map { heap.allocate(bytes: $0, offset: 16) }
        try #require(!places.contains(0))
        func ends(_ number: Int) -> [UnsafeMutableRawPointer] {
            let start = heap.address(of: places[number]) - 16
            return [start, start + sizes[number] - 1]
        }
        for number in sizes.indices {
            for end in ends(number) { end.storeBytes(of: UInt8(number), as: UInt8.self) }
        }
        #expect(sizes.indices.allSatisfy { number in ends(number).allSatisfy { $0.load(as: UInt8.self) == number } })
        #expect(heap.usedBytes > sizes.reduce(0, +) && heap.usedBytes + heap.freeBytes == 256 << 20)
        for (place, bytes) in zip(places, sizes) { heap.free(place, bytes: bytes, offset: 16) }
        #expect(heap.usedBytes == 0)
    }

    @Test(arguments: [.jemalloc, .system] as [AllocatorKind])
    func roundingIsCountedButRefusesNothing(kind: AllocatorKind) throws {
        let heap = try makeHeap(kind, capacity: 10 * 140)
        defer { heap.destroy() }
        let places = (0..<10).map { _ in heap.allocate(bytes: 140, offset: 0) }
        try #require(!places.contains(0))
        #expect(heap.usedBytes == 10 * 160 && heap.freeBytes == 0)
        #expect(heap.allocate(bytes: 8, offset: 0) == 0)
        for place in places { heap.free(place, bytes: 140, offset: 0) }
    }

    @Test(arguments: [.jemalloc, .system] as [AllocatorKind])
    func aRefusalOfTheAllocatorChangesNothing(kind: AllocatorKind) throws {
        let heap = try makeHeap(kind, capacity: .max)
        defer { heap.destroy() }
        #expect(heap.allocate(bytes: 1 << 60, offset: 0) == 0 && heap.usedBytes == 0)
    }

    /// The addresses are only converted, never touched. With the second stride all windows want the same number.
    @Test(arguments: [1, UInt(EntryHeap.windowsMax)]) func windowsAreNumberedUntilNoneIsLeft(stride: UInt) throws {
        let heap = try makeHeap(.system, capacity: 0)
        defer { heap.destroy() }
        let starts = (1..<UInt(EntryHeap.windowsMax)).map { $0 * stride * Self.windowBytes }
        let addresses = starts.flatMap { [$0, $0 + Self.windowBytes - 8] }
        let places = addresses.map { heap.place(of: $0) }
        #expect(!places.contains(0))
        #expect(places.map { UInt(bitPattern: heap.address(of: $0)) } == addresses)
        #expect(heap.place(of: 1 << 46) == 0)
        #expect(heap.place(of: addresses[7]) == places[7])
    }
}
