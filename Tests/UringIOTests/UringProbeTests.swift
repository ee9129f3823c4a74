// The probe tells the truth about the kernel, and the backend really uses the ring when the kernel grants one.
// SimulatedIOTests compares the results of its operations with those of the other backends.
import FileIO
import Glibc
import SuiteTraits
import TestSupport
import Testing

@testable import UringIO

@Suite(.shared) struct UringProbeTests {
    /// Writes each of the bytes by an operation of its own, in one batch. Returns the backend's counters.
    private func write(_ count: UInt8, _ options: UringOptions = UringOptions()) throws -> UringStatistics {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let files = UringFileSystem(options)
        let file = try files.open(folder.path + "/file", .create)
        let bytes = Array(0..<count)
        try bytes.withUnsafeBytes { buffer in
            var batch = buffer.indices.map { index in
                let byte = UnsafeRawBufferPointer(rebasing: buffer[index...index])
                return FileOperation(file, .write([byte], at: UInt64(index), durability: .process))
            }
            files.perform(&batch)
            for operation in batch { _ = try operation.get() }
        }
        var found = [UInt8](repeating: 0xff, count: bytes.count)
        try found.withUnsafeMutableBytes { _ = try file.read(into: $0, at: 0) }
        #expect(found == bytes)
        return files.statistics
    }

    @Test func aBatchUsesTheRingExactlyIfTheProbeFoundOne() throws {
        let statistics = try write(20)
        switch UringProbe.run() {
        case .available:
            #expect(statistics.submitted == 20 + statistics.retries && statistics.completed == statistics.submitted)
            #expect(statistics.fallbacks == 0)
        case .unavailable:
            #expect(statistics.submitted == 0 && statistics.fallbacks == 1)
        }
    }

    @Test func aRingWithoutANeededOperationIsNotAvailable() {
        let expected =
            switch UringProbe.run() {
            case .available: UringProbe.unavailable("the kernel does not offer FUTURE (Linux 5.6 or later is needed)")
            case let refused: refused
            }
        #expect(UringProbe.run(needing: UringProbe.operations + [("FUTURE", 250)]) == expected)
    }

    @Test(arguments: [
        (ENOSYS, 2, ["0"], "a seccomp filter forbids io_uring;"), (EPERM, 2, [], "a seccomp filter forbids io_uring;"),
        (ENOSYS, 2, [], "a seccomp filter forbids io_uring, or"), (ENOSYS, 0, [], "the kernel has no"),
        (EPERM, 2, ["2"], "the sysctl"), (EACCES, 2, ["0"], "a security module"),
    ])
    func aRefusalNamesWhoRefused(code: Int32, seccomp: Int, disabled: [String], start: String) {
        let reason = UringProbe.reason(code) { $0.hasSuffix("status") ? ["Seccomp:\t\(seccomp)"] : disabled }
        #expect(reason.hasPrefix(start))
    }

    @Test func aSmallBatchUsesSystemCalls() throws {
        var options = UringOptions()
        options.batchMin = 21
        let statistics = try write(20, options)
        #expect(statistics.submitted == 0 && statistics.fallbacks == 0)
    }

    @Test func theDescriptionNamesWhatWasGrantedOrWhyNot() {
        let granted = UringProbe.available(flags: [], features: ["NODROP", "FAST_POLL"])
        #expect(granted.description == "io_uring is available; flags: none; features: NODROP FAST_POLL")
        #expect(UringProbe.unavailable("too old").description == "io_uring is not available: too old")
        #expect(!UringProbe.run().description.contains("\n"))
    }
}
