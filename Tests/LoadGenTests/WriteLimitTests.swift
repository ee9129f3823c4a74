// A run against a server that does not tell its free space ends at its write limit.
import LoadCore
import SuiteTraits
import Testing

@testable import LabCluster

/// The budget and the interruption belong to the whole process.
@Suite(.exclusive) struct WriteLimitTests {
    @Test func eachGeneratorStopsAtItsShare() async throws {
        let server = try SocketAddress(host: "127.0.0.1", port: 1)
        var said: [String] = []
        let watch = try SpaceWatch([.nats(server)], generators: 2, writeLimit: 2 << 20) { said.append($0) }
        defer { _ = watch.stop() }
        let budget = try #require(WriteBudget.current)
        _ = budget.charge(bytes: (1 << 20) - 129)
        #expect(budget.admits())
        _ = budget.charge(bytes: 0)
        #expect(!budget.admits())
        for _ in 0..<1000 where !Interruption.isRequested { try await Task.sleep(for: .milliseconds(10)) }
        let why =
            "after 2 MiB of writes, because 127.0.0.1:1 does not tell its free space; if it has room, raise "
            + "--write-limit"
        #expect(said == ["this run stops \(why)"])
        #expect(watch.stop() == "stopped \(why)")
    }
}
