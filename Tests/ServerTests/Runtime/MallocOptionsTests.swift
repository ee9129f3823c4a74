// That jemalloc finds the options which the server's program defines for it.
import CJemalloc
import SuiteTraits
import Testing

@Suite(.shared) struct MallocOptionsTests {
    @Test func threadsCacheOnlySmallBlocks() {
        var (bytes, size) = (0, MemoryLayout<Int>.size)
        #expect(mallctl("opt.tcache_max", &bytes, &size, nil, 0) == 0)
        #expect(bytes == 2048)
    }
}
