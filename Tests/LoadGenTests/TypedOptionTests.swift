// LoadGen's options as people type them, and stored runs as shells save them.
import ArgumentParser
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct TypedOptionTests {
    @Test func optionsTakeUnitsAndAnyCase() throws {
        let command = try RunCommand.parse([
            "KV_A", "--duration", "1500ms", "--value-size", "1KiB", "--keys", "1k", "--distribution", "Zipfian",
            "--mix", "read=30, Update = 70%", "--io", "io_uring", "--engine", "LSM",
        ])
        var plan = try command.options.plan(command.kind, command: [])
        try command.adjust(&plan)
        #expect(command.options.duration == 1.5)
        #expect(plan.valueBytes == 1024)
        #expect(plan.serverArguments == ["--io", "uring", "--engine", "lsm"])
        #expect(plan.workload?.keys == 1000)
        #expect(plan.workload?.distribution == .zipf(skew: 0.99))
        #expect(plan.workload?.mix == KeyValueMix(read: 30, update: 70))
    }

    @Test func anAddressMayHaveAScheme() throws {
        #expect(try SocketAddress(parsing: "http://127.0.0.1:8001").description == "127.0.0.1:8001")
    }

    @Test func aStoredRunMayBeUTF16() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let file = folder.path + "/run.json"
        try Data([0xff, 0xfe, 0x7b, 0, 0x7d, 0]).write(to: URL(fileURLWithPath: file))
        #expect(try StoredRun.text(of: file) == "{}")
        #expect(MergeCommand.report(in: "log\r\n{\r\n}\r\nlog") == "{\n}")
    }
}
