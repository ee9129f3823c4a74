// How LoadGen reads the free space of running servers, and how much of it a run may use.
import LoadCore
import SuiteTraits
import Testing

@testable import LabCluster

@Suite(.shared) struct SpaceTests {
    private func disk(free: Int, of total: Int) throws -> ServerSpace {
        try #require(ServerSpace(.disk, free: Double(free << 20), of: Double(total << 20)))
    }

    @Test func redisIsLimitedByMaxmemoryOrByItsMachine() {
        let text = "# Memory\r\nused_memory:300\r\nused_memory_rss:900\r\ntotal_system_memory:5000\r\n"
        #expect(ServerSpace.ofRedis(text + "maxmemory:1000\r\n") == ServerSpace(.memory, free: 700, of: 1000))
        #expect(ServerSpace.ofRedis(text + "maxmemory:0\r\n")?.freeBytes == 4700)
        #expect(ServerSpace.ofRedis(text + "maxmemory:200\r\n")?.freeBytes == 0)
        #expect(ServerSpace.ofRedis(text + "maxmemory:1000\r\nkeys_on_disk:1\r\n") == nil)
        for wrong in ["OK", "used_memory:nan\r\nmaxmemory:9", "used_memory:1\r\nmaxmemory:1e30"] {
            #expect(ServerSpace.ofRedis(wrong) == nil)
        }
    }

    @Test func metricsTellTheQuotaOrTheDisk() {
        func space(_ text: String) -> ServerSpace? { ServerSpace.of(MetricsPage(Array(text.utf8))) }
        let etcd = space("etcd_mvcc_db_total_size_in_bytes 20480\netcd_server_quota_backend_bytes 1.6777216e+07\n")
        #expect(etcd?.kind == .quota && etcd?.freeBytes == 16_756_736)
        let strata = space("strata_disk_free_bytes 5\nstrata_disk_size_bytes 9\n")
        #expect(strata?.kind == .disk && strata?.freeBytes == 5 && strata?.totalBytes == 9)
        #expect(space("up 1\n") == nil)
    }

    /// In MiB: the free space at the start, the disk's size, and the space that the run leaves.
    @Test(arguments: [
        (400, 400, 200), (100, 400, 80), (50, 400, 80), (40_000, 1_000_000, 20_000), (1500, 50_000, 1024),
    ])
    func aRunLeavesHalfAndTheLastPart(free: Int, total: Int, floor: Int) throws {
        let rule = SpaceRule(first: try disk(free: free, of: total), servers: 1, generators: 1)
        #expect(rule.refusal(try disk(free: floor, of: total), of: "a:1") == nil)
        #expect(rule.refusal(try disk(free: floor - 1, of: total), of: "a:1")?.contains("a:1 does not fill up") == true)
    }

    @Test func replicasAndGeneratorsShareTheAllowance() throws {
        let first = try disk(free: 400, of: 400)
        #expect(SpaceRule(first: first, servers: 1, generators: 1).allowance(first) == 150 << 20)
        #expect(SpaceRule(first: first, servers: 5, generators: 2).allowance(first) == 25 << 20)
    }
}
