// An arena's memory serves the next one, and touching it ahead changes no byte.
import SuiteTraits
import Testing

@testable import Memory

@Suite(.shared) struct SpareRegionTests {
    private static let bytes = 4 << 20

    @Test func theNextArenaIsEmptyAndHasTheSameMemory() throws {
        let source = try PageSource(.arena)
        let spare = SpareRegion(bytes: Self.bytes, source: source)
        func fill(_ count: Int, capacity: Int = Self.bytes) throws -> (base: Int, offset: UInt32, resident: Int) {
            let arena = try Arena(capacity: capacity, source: source, spare: spare)
            return (Int(bitPattern: arena.base), arena.allocate(bytes: count), arena.residentBytes)
        }
        let first = try fill(1 << 20)
        #expect(spare.residentBytes == first.resident && first.resident > 1 << 20)
        #expect(try fill(8) == first)
        #expect(try fill(8, capacity: 2 * Self.bytes).base != first.base && spare.residentBytes == first.resident)
        spare.release()
        #expect(spare.residentBytes == 0)
        #expect(try fill(8).resident < 4096)
    }

    @Test func touchingKeepsWhatWasWrittenMeanwhile() throws {
        let arena = try Arena(capacity: Self.bytes, source: PageSource(.arena))
        let written = UnsafeMutableRawBufferPointer(start: arena.base + 4096, count: 64 << 10)
        written.initializeMemory(as: UInt8.self, repeating: 7)
        arena.touch(through: 2 * Self.bytes)
        let (resident, used) = (arena.residentBytes, arena.usedBytes)
        #expect(written.allSatisfy { $0 == 7 } && resident == Self.bytes && used < 4096)
        _ = consume arena
    }
}
