// The limits of control groups as the kernel shows them, the settings that follow them, and what `doctor` says.
import Storage
import SuiteTraits
import Testing

@testable import ProcessLimits
@testable import ServerCommands
@testable import ServerConfig

@Suite(.shared) struct ResourceLimitsTests {
    private static let unified = "30 20 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"

    /// A machine with 64 GiB and 32 processors.
    private func limits(mounts: String = unified, groups: String, _ files: [String: String]) -> ResourceLimits {
        let all = files.merging(["/proc/self/mountinfo": mounts, "/proc/self/cgroup": groups]) { $1 }
        return ResourceLimits(machineBytes: 64 << 30, online: 32) { all[$0] }
    }

    @Test func theLowestLimitAboveTheProcessCounts() {
        let found = limits(
            groups: "0::/system.slice/strata.service\n",
            [
                "/cg/system.slice/strata.service/memory.max": "max\n", "/cg/system.slice/memory.max": "1073741824\n",
                "/cg/system.slice/strata.service/cpu.max": "250000 100000\n",
                "/cg/system.slice/cpu.max": "max 100000\n",
                "/cg/user.slice/memory.max": "1\n",
            ])
        #expect(found.memoryLimitBytes == 1 << 30 && found.storeBytes == 256 << 20 && found.processors == 3)
    }

    /// Docker without a namespace for control groups mounts only the container's own group.
    @Test func aContainerOfVersionOne() {
        let found = limits(
            mounts: """
                1 0 0:1 /docker/c1 /cg/memory ro - cgroup cgroup rw,memory
                2 0 0:2 /docker/c1 /cg/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct
                """, groups: "5:memory:/docker/c1\n4:cpu,cpuacct:/docker/c1\n3:cpuset:/\n0::/\n",
            [
                "/cg/memory/memory.limit_in_bytes": "9223372036854771712\n",
                "/cg/memory/memory.stat": "cache 0\nhierarchical_memory_limit 8589934592\nrss 1\n",
                "/cg/cpu,cpuacct/cpu.cfs_quota_us": "50000\n", "/cg/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
            ])
        #expect(found.memoryLimitBytes == 8 << 30 && found.storeBytes == 2 << 30 && found.processors == 1)
    }

    @Test(arguments: ["", "max", "-1", "max 100000", "99999999999999999999999", "9223372036854771712"])
    func anythingElseIsNoLimit(text: String) {
        let found = limits(groups: "0::/\n", ["/cg/memory.max": text, "/cg/cpu.max": text])
        #expect(found.memoryLimitBytes == nil && found.storeBytes == 512 << 20 && found.processors == 32)
    }

    @Test func aThrottleAndAnAffinityAreLimits() {
        let status = "Name:\tServer\nCpus_allowed:\t00000001,00000013\nCpus_allowed_list:\t0-1,4,32\n"
        let found = limits(groups: "0::/\n", ["/cg/memory.high": "33554432\n", "/proc/self/status": status])
        #expect(found.storeBytes == 16 << 20 && found.processors == 4)
        #expect([false, true].map(found.eventLoops) == [3, 4])
    }

    @Test(arguments: [(16 << 20, 2 << 20), (512 << 20, 64 << 20), (8 << 30, 64 << 20)])
    func theStoreFitsIntoItsSetting(bytes: Int, memtableBytes: Int) throws {
        let values = try SettingValues(environment: ["STRATA_STORE_MEMORY": "\(bytes)", "STRATA_THREADS": "3"])
        let configuration = try EffectiveSettings([values]).configuration()
        var options = LSMOptions()
        configuration.limitMemory(of: &options)
        #expect(options.memoryBudgetBytes == bytes && options.memtableBytes == memtableBytes)
        #expect(configuration.threads == 3)
    }

    @Test func onlyANodeWithPeersOverGRPCHasALoopForEachProcessor() throws {
        let member = ["STRATA_ADDRESS": ":1", "STRATA_PEERS": ":2"]
        let counts = try [[:], member, member.merging(["STRATA_TRANSPORT": "grpc"]) { $1 }].map { environment in
            try EffectiveSettings([SettingValues(environment: environment)]).configuration().threads
        }
        let processors = ResourceLimits.own.processors
        #expect(counts == [max(1, processors - 1), max(1, processors - 1), processors])
    }

    @Test func theStoreIsAPartOfTheNodesMemory() throws {
        func sizes(_ environment: [String: String]) throws -> [Int] {
            let configuration = try EffectiveSettings([SettingValues(environment: environment)]).configuration()
            return [configuration.memoryBytes >> 20, configuration.storeBytes >> 20]
        }
        #expect(try sizes(["STRATA_MEMORY": "1GiB"]) == [1024, 256])
        #expect(try sizes(["STRATA_MEMORY": "1GiB", "STRATA_STORE_MEMORY": "600MiB"]) == [1024, 600])
        #expect(throws: (any Error).self) { try sizes(["STRATA_MEMORY": "1GiB", "STRATA_STORE_MEMORY": "1GiB"]) }
        #expect(throws: (any Error).self) { try sizes(["STRATA_MEMORY": "1MiB"]) }
    }

    @Test func theDoctorComparesTheSettingsWithTheLimits() {
        let found = limits(groups: "0::/a\n", ["/cg/a/memory.max": "134217728\n", "/cg/a/cpu.max": "200000 100000\n"])
        let memory = MachineChecks.memory(storeBytes: 512 << 20, limits: found)
        #expect(memory.found == "128 MiB available, 512 MiB for the store")
        #expect(memory.verdict == .bad && memory.remedy?.contains("--store-memory") == true)
        let tooMuch = MachineChecks.memory(totalBytes: 256 << 20, storeBytes: 64 << 20, limits: found)
        #expect(tooMuch.verdict == .bad && tooMuch.remedy?.contains("lower --memory") == true)
        #expect([2, 3].map { MachineChecks.processors(threads: $0, limits: found).verdict } == [.good, .poor])
    }

    @Test func dataInMemoryIsBad() {
        let mounts = MountTable(
            parsing: """
                1 0 8:1 / / rw - ext4 /dev/sda1 rw
                2 1 0:2 / / rw - tmpfs tmpfs rw
                3 2 8:2 / /my\\040data rw shared:1 - xfs /dev/sda2 rw
                """)
        #expect(["/my data/n1", "/my database"].map { mounts.mount(holding: $0)?.kind } == ["xfs", "tmpfs"])
        let finding = MachineChecks.syncLatency(in: "/no-such-folder/data", mounts: mounts)
        #expect(finding.verdict == .bad && finding.found.hasPrefix("tmpfs"))
    }
}
