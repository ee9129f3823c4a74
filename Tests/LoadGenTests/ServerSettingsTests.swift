// The servers' flags, build and inherited settings: how they are checked, recorded and repeated.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

/// A finished run without measurements.
func labReport(_ line: [String], name: String? = nil, settings: [ServerSetting]? = nil) -> RunReport {
    let identity = RunIdentity(
        host: "h", backend: "posix", allocator: "arena", durability: "quorum-fsync", topology: "colocated-3",
        engine: "lsm", transport: "tcp")
    let started = WallTime(milliseconds: 1_700_000_000_000)
    var report = RunReport(
        run: "", suite: line[0], name: name, command: ["LoadGen"] + line, started: started, seed: 7, nodes: 3,
        identity: identity, environment: .captureMachine(dataFolder: "/"))
    report.serverSettings = settings
    report.nameRun(started: started)
    return report
}

@Suite(.shared) struct ServerSettingsTests {
    private static let inherited: [ServerSetting] = [
        ServerSetting(name: "compression", value: "zstd", source: .environment),
        ServerSetting(name: "store.memory", value: "16777216", source: .file),
        ServerSetting(name: "threads", value: "2", source: .flag),
        ServerSetting(name: "io", value: "posix", source: .standard),
        ServerSetting(name: "auth.token", value: nil, source: .environment),
    ]

    @Test func optionsAreSplitAsAShellWould() throws {
        #expect(
            try ShellWords.split(#" --a 'b c'  --d="e 'f" g\ h '' "#, of: "") == ["--a", "b c", "--d=e 'f", "g h", ""])
        #expect(throws: LoadGenError.usage("--side '--a \"b' lacks a closing \"")) {
            try ShellWords.split("--a \"b", of: "--side")
        }
    }

    @Test func flagsReachTheServers() throws {
        let line = ["--io", "uring", "--server-options", "--compression zstd", "--server-options=--threads=2"]
        let plan = try SuiteCommand.parse(line).options.plan(.main, command: line)
        #expect(plan.serverArguments == ["--io", "uring", "--compression", "zstd", "--threads=2"])
    }

    @Test(arguments: [
        ["--server-options", "--data /tmp"], ["--server-options", "-peer-port=1"], ["--server-options", "--help"],
        ["--server-options", "--fault power-loss"], ["--server-options", "--threads 1", "--endpoints", ":1"],
        ["--server", "/bin/true", "--endpoints", ":1"], ["--slow-down", "100"], ["--server-processes", "1"],
    ]) func whatCannotWorkIsRefused(line: [String]) throws {
        let options = try SuiteCommand.parse(line).options
        #expect(throws: LoadGenError.self) { try options.plan(.main, command: line) }
    }

    @Test func theServersTableIsRead() {
        let table = """
            SETTING       VALUE           FROM
            address       127.0.0.1:9092  default
            compression   zstd            the environment
            store.memory  16777216        the configuration file a  b.yaml
            threads       2               the command line
            io            posix           default
            auth.token    (hidden)        the environment
            """
        #expect(ServerProgram.settings(in: table, environment: ["STRATA_AUTH_TOKEN": "secret"]) == Self.inherited)
        #expect(ServerProgram.settings(in: "usage", environment: [:]) == nil)
    }

    @Test func aRefusalHasTheServersWords() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try folder.writeScript(
            "server", "[ \"$3\" = --help ] && echo config show && exit; echo 'Error: no tcmalloc' >&2; exit 1")
        let path = folder.path + "/server"
        #expect(throws: LoadGenError.usage("the server refuses its settings: no tcmalloc")) {
            try ServerProgram(path: path).settings(["--allocator", "tcmalloc"])
        }
        #expect(try ServerProgram(path: "/bin/false").settings([]) == nil, "a build without `config show`")
    }

    @Test(arguments: ["/dev/null", "/no/such/server"])
    func aProgramThatCannotStartIsNoOldBuild(path: String) {
        let error = #expect(throws: LoadGenError.self) { try ServerProgram(path: path).settings([]) }
        #expect("\(error as Any)".contains("\(path) can't be started"))
    }

    @Test func reproduceRepeatsTheSettingsInAnyEnvironment() throws {
        let line = ["run", "kv_a", "--server-options", "--config a.yaml --threads 2"]
        let report = try JSONReport.decode(JSONReport.encode(labReport(line, settings: Self.inherited)))
        let here = ["STRATA_IO": "uring", "STRATA_COMPRESSION": "lz4", "HOME": "/"]
        #expect(
            ReproduceCommand.changes(to: here, for: report)
                == ["-u", "STRATA_IO", "STRATA_COMPRESSION=zstd", "STRATA_STORE_MEMORY=16777216"])
        #expect(ReproduceCommand.command(report).suffix(3) == ["--threads 2", "--seed", "7"])
        // A run behind --endpoints may need the credentials of the environment.
        #expect(ReproduceCommand.changes(to: here, for: labReport(line)).isEmpty)
    }

    @Test func differentLoadsWriteDifferentSeries() {
        func series(_ report: RunReport) -> Substring? {
            PrometheusReport.render(report).split(separator: "\n").first { $0.hasPrefix("loadgen_run_valid{") }
        }
        let line = ["run", "kv_write", "--clients", "1"]
        let different = [
            labReport(line), labReport(line, name: "small"), labReport(["run", "kv_write", "--clients", "64"]),
            labReport(line, settings: Self.inherited), labReport(line + ["--server-options", "--threads 1"]),
            labReport(["main"]), labReport(["quick"]),
        ]
        #expect(Set(different.map(series)).count == different.count)
        let same = ["run", "--json", "kv_write", "--seed=3", "--clients=1", "--push-gateway", "http://u:secret@h"]
        #expect(series(labReport(same)) == series(different[0]))
        var entries = different.map(HistoryEntry.init)
        for index in entries.indices { entries[index].metrics = HistoryEntry(rated(different[index])).metrics }
        let history = RunHistory.openMetrics(entries).split(separator: "\n")
        #expect(history.count { $0.hasPrefix("loadgen_throughput") } == different.count)
    }

    private func rated(_ report: RunReport) -> RunReport {
        var report = report
        report.scenarios = [
            ScenarioResult(
                scenario: "kv_write", operation: "put", title: "", loop: .closed, clients: 1, windowSeconds: 1,
                counts: OperationCounts(ok: 1), operationsPerSecond: 1, payloadBytesPerSecond: 1)
        ]
        return report
    }

    @Test func theProcessBehindAnAddressIsFound() throws {
        let address = try SocketAddress(host: "127.0.0.1", port: FreePorts.find(1, seed: UInt64(getpid()))[0])
        #expect(ServerProcess.listening(at: [address]).isEmpty)
        let listener = address.listen()
        try #require(listener >= 0)
        defer { close(listener) }
        #expect(ServerProcess.listening(at: [address, address]).contains(getpid()))
        #expect(
            ServerProcess.listening(at: [address, try SocketAddress(host: "127.0.0.2", port: address.port)]).isEmpty)
        #expect(try #require(ServerProcess.processorSeconds(of: getpid())) > 0)
        #expect(try #require(ServerProcess.memory(of: getpid())).residentBytes > 0)
        #expect(ServerProcess.processorSeconds(of: 1 << 23) == nil && ServerProcess.memory(of: 1 << 23) == nil)
    }

    @Test func socketsOfEveryAddressCount() {
        func line(_ local: String, _ state: String, _ inode: Int) -> String {
            " 0: \(local) 00000000:0000 \(state) 0:0 00:0 0 0 0 \(inode) 1\n"
        }
        let (any, mapped) = (String(repeating: "0", count: 32), "0000000000000000FFFF00000100007F")
        let table =
            line("0100007F:1F90", "0A", 1) + line("00000000:1F90", "0A", 2) + line(any + ":1F90", "0A", 3)
            + line(mapped + ":1F90", "0A", 4) + line("0200007F:1F90", "0A", 5) + line("0100007F:1F90", "01", 6)
        let found = ServerProcess.sockets(in: table, host: [127, 0, 0, 1], port: 8080)
        #expect(found == Set((1...4).map { "socket:[\($0)]" }))
        let both = table + line("00000000000000000000000001000000:1F90", "0A", 7)
        let loopback = [UInt8](repeating: 0, count: 15) + [1]
        #expect(ServerProcess.sockets(in: both, host: loopback, port: 8080) == ["socket:[3]", "socket:[7]"])
    }
}
