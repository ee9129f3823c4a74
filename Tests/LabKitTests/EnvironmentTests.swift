// Tests the detection of the machine's properties and of the checkout.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct EnvironmentTests {
    @Test(arguments: [nil, "/no/such/checkout"]) func withoutGitTheCommitIsThatOfTheBuild(checkout: String?) {
        let environment = RunEnvironment.capture(dataFolder: "/", checkout: checkout, built: "df83b4e20000+")
        #expect(environment.commit == "df83b4e20000+" && environment.shortCommit == "df83b4e")
    }

    /// The system's own tools are the reference. `/proc` is a mount point on every machine.
    @Test func captureFillsWhatItCan() {
        func output(_ words: String...) -> String { CommandCapture.run(words, deadlineSeconds: 100)?.text ?? "" }
        let environment = RunEnvironment.capture(dataFolder: "/proc/self", checkout: nil, built: nil)
        #expect(environment.host == output("uname", "-n") && environment.kernel == output("uname", "-r"))
        #expect(environment.vcpus == Int(output("getconf", "_NPROCESSORS_ONLN")))
        let (pages, pageBytes) = (UInt64(output("getconf", "_PHYS_PAGES")), UInt64(output("getconf", "PAGESIZE")))
        #expect(environment.memoryBytes == (pages ?? 0) * (pageBytes ?? 0) && environment.memoryBytes > 0)
        #expect(environment.fileSystem == "proc" && environment.mountOptions != RunEnvironment.unknown)
        #expect(environment.branch == RunEnvironment.unknown && !environment.dirty)
        #expect(environment.commit == RunEnvironment.unknown)
        #expect(environment.shortCommit == "nocommit")
        #expect(environment.build == (RunEnvironment.isDebugBuild ? "debug" : "release"))
    }

    @Test func limitsStandBesideWhatTheMachineHas() {
        var environment = RunEnvironment.captureMachine(dataFolder: "/")
        #expect((1...environment.vcpus).contains(environment.usableProcessors ?? 0))
        (environment.vcpus, environment.usableProcessors) = (8, 2)
        (environment.memoryBytes, environment.memoryLimitBytes) = (24 << 30, 512 << 20)
        #expect(environment.processorsText == "2 of 8 vCPU" && environment.memoryText == "0.5 of 24 GiB")
        (environment.usableProcessors, environment.memoryLimitBytes) = (nil, nil)
        #expect(environment.processorsText == "8 vCPU" && environment.memoryText == "24 GiB")
    }

    @Test func theBuildConfigurationIsSeen() {
        #if DEBUG
        #expect(RunEnvironment.isDebugBuild)
        #else
        #expect(!RunEnvironment.isDebugBuild)
        #endif
    }

    @Test func commandsAreCapturedAndKilledWhenLate() {
        #expect(
            CommandCapture.run(["sh", "-c", "echo one; echo two; exit 3"], deadlineSeconds: 100)?.text == "one\ntwo")
        #expect(CommandCapture.run(["sh", "-c", "exit 3"], deadlineSeconds: 100)?.status == 3)
        #expect(CommandCapture.run(["there-is-no-such-program"]) == nil)
        #expect(CommandCapture.run(["sleep", "60"], deadlineSeconds: 0.05) == nil)
    }

    @Test func theCheckoutIsFoundAboveTheExecutable() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        let products = folder.appendingPathComponent("scratch/triple/debug")
        try FileManager.default.createDirectory(at: products, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let executable = products.appendingPathComponent("LoadGen").path
        #expect(PackageCheckout.containing(executable: executable) != folder.path)
        try Data().write(to: folder.appendingPathComponent("Package.swift"))
        let found = try #require(PackageCheckout.containing(executable: executable))
        #expect(URL(fileURLWithPath: found).lastPathComponent == folder.lastPathComponent)
    }

    @Test func theDiskFloorIsMeasuredAndCleanedUp() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let floor = try DiskFloor.probe(folder: folder.path, writes: 5)
        #expect(floor.minimumSeconds > 0 && floor.p50Seconds >= floor.minimumSeconds)
        #expect(floor.p99Seconds >= floor.p50Seconds)
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path).isEmpty)
        #expect(throws: LabError.self) { try DiskFloor.probe(folder: folder.path + "/missing", writes: 1) }
    }

    @Test func aCommandThatClosesItsOutputIsKilledWhenLate() {
        #expect(CommandCapture.run(["sh", "-c", "exec sleep 60 >/dev/null"], deadlineSeconds: 0.5) == nil)
    }

    @Test func wallTimeBefore1970() {
        #expect(WallTime(iso8601: "1969-12-31T23:59:59.001Z")?.milliseconds == -999)
        #expect(WallTime(milliseconds: -1).iso8601 == "1969-12-31T23:59:59.999Z")
        #expect(WallTime(milliseconds: -1000).iso8601 == "1969-12-31T23:59:59.000Z")
        #expect(WallTime(milliseconds: -1).compact == "19691231T235959Z")
    }

    @Test func wallTimeRefusesAYearOutOfRange() {
        #expect(WallTime(iso8601: "2000000000-01-01T00:00:00.000Z") == nil)
    }

    @Test func wallTimeIsWrittenAsUTC() {
        let time = WallTime(milliseconds: 1_795_256_102_018)
        #expect(time.compact == "20261121T101502Z")
        #expect(time.iso8601 == "2026-11-21T10:15:02.018Z")
    }
}
