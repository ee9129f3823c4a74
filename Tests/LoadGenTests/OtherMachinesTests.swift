// LoadGen on machines that are unlike the one that runs the tests.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LabKit
@testable import ProcessLimits

@Suite(.shared) struct OtherMachinesTests {
    /// Every process has this table, and it is longer than one read of the kernel.
    @Test func aLongTableOfTheKernelIsReadToItsEnd() {
        let text = SystemFiles.text("/proc/self/smaps")
        #expect(text.utf8.count > 8192 && text.contains("[stack]"))
    }

    @Test func theLongestMountPointWins() {
        let mounts = MountTable(
            parsing: """
                1 0 8:1 / / rw,relatime - ext4 /dev/a rw,discard
                2 1 8:2 / /data rw - xfs /dev/b rw
                3 2 8:3 / /data/my\\040disk ro - btrfs /dev/c ro
                """)
        #expect(["/home/x", "/data", "/database"].map { mounts.mount(holding: $0)?.kind } == ["ext4", "xfs", "ext4"])
        #expect(mounts.mount(holding: "/data/my disk/x")?.optionsText == "ro")
        #expect(mounts.mount(holding: "/home")?.optionsText == "rw,relatime,discard")
    }

    @Test func aLinkHasTheFileSystemOfItsTarget() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try FileManager.default.createSymbolicLink(atPath: folder.path + "/data", withDestinationPath: "/proc")
        #expect(RunEnvironment.captureMachine(dataFolder: folder.path + "/data").fileSystem == "proc")
    }

    @Test(arguments: [
        ("model name\t: Xeon\n", "Xeon"), ("CPU implementer\t: 0x41\nCPU part\t: 0xd0c\n", "Arm Neoverse N1"),
        ("CPU implementer\t: 0x61\nCPU part\t: 0xd0c\n", "arm64, implementer 0x61, part 0xd0c"), ("", "unknown"),
    ])
    func aProcessorHasAName(cpuInfo: String, name: String) {
        #expect(RunEnvironment.processorName(in: cpuInfo) == name)
    }

    @Test(
        arguments: [
            ("32768\t60999\n", 17_000...32_767, true), ("20000\t65535\n", 17_000...19_999, true),
            ("1024\t30000\n", 30_001...32_767, true), ("1024\t65535\n", 17_000...32_767, false),
            ("17010\t65535\n", 17_000...32_767, false), ("", 17_000...32_767, true),
        ] as [(String, ClosedRange<UInt16>, Bool)])
    func nodesGetPortsWhateverTheOutgoingRange(outgoing: String, ports: ClosedRange<UInt16>, isSafe: Bool) {
        #expect(FreePorts.candidates(for: 9, outgoing: outgoing) == (Array(ports), isSafe))
    }

    @Test func theMaskOfALargeMachineHasSeveralWords() {
        let status = "Name:\tx\nCpus_allowed:\t00000001,00000000,80000006\nCpus_allowed_list:\t1-2,31,64\n"
        #expect(ResourceLimits.allowedProcessors(status: status) == [1, 2, 31, 64])
    }

    @Test(arguments: [
        ("cgroup2 cgroup2 rw", "0::/pod/run", "throttled_usec 1500000"),
        ("cgroup cgroup rw,cpu,cpuacct", "3:cpu,cpuacct:/pod/run", "throttled_time 1500000000"),
    ])
    func theQuotaOfAGroupAboveCounts(mount: String, group: String, line: String) {
        let files = [
            "/proc/self/mountinfo": "1 0 0:1 / /groups rw - \(mount)", "/proc/self/cgroup": group,
            "/groups/pod/cpu.stat": "nr_throttled 9\n\(line)\n", "/groups/other/cpu.stat": line,
        ]
        #expect(ResourceLimits.throttledSeconds { files[$0] } == 1.5)
    }
}
