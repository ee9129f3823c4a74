// Allocations are disjoint, aligned, returned to their allocator, reused, and counted.
import Glibc
import SuiteTraits
import Testing

@testable import Memory

/// The counters are process-wide and other suites allocate too, so each test that reads them runs in its own process.
@Suite(.shared) struct MemoryAllocationTests {
    @Test func allocationsAreDisjointAndKeepTheirContent() async {
        await #expect(processExitsWith: .success) {
            for kind in AllocatorKind.allCases { try MemoryAllocationTests.fillAndFree(kind) }
        }
    }

    private static func fillAndFree(_ kind: AllocatorKind) throws {
        _ = try PageSource(kind)
        let before = MemoryCounters.shared.read(kind, .block)
        var allocations: [(address: UnsafeMutableRawPointer, bytes: Int)] = []
        for number in 0..<600 {
            // Every seventh allocation is too large for a slab. Some are freed along the way.
            let bytes = number % 7 == 6 ? 40_000 + number * 100 : 1 + number * 37 % 9000
            let address = try MemoryAllocation.allocate(bytes: bytes, from: kind)
            #expect(Int(bitPattern: address) % MemoryAllocation.alignment == 0)
            #expect(MemoryAllocation.heldBytes(address) >= bytes && MemoryAllocation.allocator(of: address) == kind)
            address.initializeMemory(as: UInt8.self, repeating: UInt8(truncatingIfNeeded: number), count: bytes)
            allocations.append((address, bytes))
            if number % 3 == 2 {
                let gone = allocations.remove(at: number * 31 % allocations.count)
                MemoryAllocation.free(gone.address)
            }
        }
        let live = allocations.reduce(0) { $0 + MemoryAllocation.heldBytes($1.address) }
        #expect(MemoryCounters.shared.read(kind, .block).live - before.live == live)
        for allocation in allocations {
            let first = allocation.address.load(as: UInt8.self)
            let isWhole = UnsafeRawBufferPointer(start: allocation.address, count: allocation.bytes).allSatisfy {
                $0 == first
            }
            #expect(isWhole)
            MemoryAllocation.free(allocation.address)
        }
        #expect(MemoryCounters.shared.read(kind, .block).live == before.live)
        #expect(MemoryStatistics.all.contains { $0.allocator == kind && $0.use == .block })
    }

    @Test func anArenaAllocationIsUsedAgain() async {
        await #expect(processExitsWith: .success) { try MemoryAllocationTests.useAgain() }
    }

    private static func useAgain() throws {
        let mapped = MemoryCounters.shared.read(.arena, .block).mapped
        for _ in 0..<2000 {
            let allocation = try MemoryAllocation.allocate(bytes: 4104, from: .arena)
            MemoryAllocation.free(allocation)
        }
        #expect(MemoryCounters.shared.read(.arena, .block).mapped - mapped <= PageSource.hugePageBytes)
        // A 4 KiB block with its trailer has at most 3% overhead.
        let allocation = try MemoryAllocation.allocate(bytes: 4104, from: .arena)
        #expect(MemoryAllocation.heldBytes(allocation) <= 4224)
        MemoryAllocation.free(allocation)
    }

    @Test func aFailedAllocationChangesNothing() async {
        await #expect(processExitsWith: .success) { try MemoryAllocationTests.runOutOfMemory() }
    }

    private static func runOutOfMemory() throws {
        _ = try PageSource(.jemalloc)
        let before = MemoryCounters.shared.read(.jemalloc, .block)
        #expect((try? MemoryAllocation.allocate(bytes: 1 << 60, from: .jemalloc)) == nil)
        #expect(MemoryCounters.shared.read(.jemalloc, .block) == before)

        let held = MemoryAllocation.heldBytes(try MemoryAllocation.allocate(bytes: 30_000, from: .arena))
        for _ in 1..<PageSource.hugePageBytes / held { _ = try MemoryAllocation.allocate(bytes: 30_000, from: .arena) }
        let addressSpace = __rlimit_resource_t(RLIMIT_AS.rawValue)
        var usual = rlimit()
        getrlimit(addressSpace, &usual)
        var none = rlimit(rlim_cur: 0, rlim_max: usual.rlim_max)
        setrlimit(addressSpace, &none)
        let refused = try? MemoryAllocation.allocate(bytes: 30_000, from: .arena)
        setrlimit(addressSpace, &usual)
        let remainder = PageSource.hugePageBytes % held - MemoryAllocation.alignment
        let first = try MemoryAllocation.allocate(bytes: remainder, from: .arena)
        let second = try MemoryAllocation.allocate(bytes: remainder, from: .arena)
        #expect(refused == nil && first != second)
    }

    @Test func pagesAreCountedByUse() async {
        await #expect(processExitsWith: .success) {
            for kind in AllocatorKind.allCases { try MemoryAllocationTests.countPages(kind) }
        }
    }

    private static func countPages(_ kind: AllocatorKind) throws {
        let source = try PageSource(kind).serving(.memtableIndex)
        let before = MemoryCounters.shared.read(kind, .memtableIndex)
        let address = try source.allocate(bytes: 3 << 20 | 1)
        let during = MemoryCounters.shared.read(kind, .memtableIndex)
        #expect(during.live - before.live == 3 << 20 | 1)
        #expect(during.mapped - before.mapped >= 3 << 20 | 1)
        source.release(address, bytes: 3 << 20 | 1)
        #expect(MemoryCounters.shared.read(kind, .memtableIndex) == before)
    }

    @Test func mallocIsReadable() throws {
        let malloc = try #require(MallocStatistics.read())
        #expect(malloc.allocatedBytes > 0 && malloc.mappedBytes >= malloc.allocatedBytes)
    }
}
