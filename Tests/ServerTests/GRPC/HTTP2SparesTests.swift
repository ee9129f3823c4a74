// The blocks that libnghttp2 frees are used again, within a bound.
import SuiteTraits
import Testing

@testable import GRPCFrontEnd

@Suite(.shared) struct HTTP2SparesTests {
    private let spares = HTTP2Spares()

    @Test func aSmallBlockIsUsedAgainAndALargeOneIsFreed() {
        let block = spares.allocate(bytes: 100)
        spares.recycle(block)
        #expect(spares.allocate(bytes: 112) == block && spares.blockBytes == 0)
        HTTP2Spares.free(block)
        spares.recycle(spares.allocate(bytes: 497))
        spares.recycle(nil)
        #expect(spares.blockBytes == 0)
    }

    @Test func aBlockKeepsItsContentWhenItGrows() throws {
        let block = try #require(spares.allocate(bytes: 48))
        block.initializeMemory(as: UInt8.self, repeating: 7, count: 48)
        let grown = try #require(HTTP2Spares.reallocate(block, bytes: 100_000))
        #expect(UnsafeRawBufferPointer(start: grown, count: 48).allSatisfy { $0 == 7 })
        spares.recycle(grown)
        #expect(spares.blockBytes == 0)
    }

    @Test func aBurstLeavesNoMoreThanTheBound() {
        for block in (0..<2000).map({ _ in spares.allocate(bytes: 496) }) { spares.recycle(block) }
        #expect(spares.blockBytes == HTTP2Spares.blockBytesMax)
        spares.removeAll()
        #expect(spares.blockBytes == 0)
    }
}
