// The deprecated flags, metrics and scripts do what they did in the release that had them.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive, OwnThread()) struct DeprecatedFormsTests {
    /// Keys sent to the leader would reach another node's RESP listener than the named one.
    @Test func loadGenSendsKeysToTheNamedRESPAddresses() throws {
        let cluster = try TestCluster(size: 2)
        try cluster.start()
        let leader = try cluster.waitForLeader()
        let named = try #require(cluster.nodes.first { $0 !== leader })
        let line =
            "sweep kv_write --slo max<60s --rates 100 --duration 0.2 --no-write --debug-ok "
            + "--endpoints :\(leader.grpc) --resp-endpoints :\(named.resp)"
        let run = try Program.run(
            Program.loadGen, line.components(separatedBy: " "), folder: cluster.folder.path, seconds: 300)
        // Status 99: a busy machine may miss the objective.
        #expect([0, 99].contains(run.status), "\(run.errors)")
        let puts = #"strata_request_seconds_count{api="Put",protocol="resp"}"#
        #expect(try named.curl("HOST/metrics").body.contains(puts))
        #expect(try !leader.curl("HOST/metrics").body.contains(puts))
    }

    @Test(arguments: [
        ("--resp-endpoints :1 --debug-ok", "--resp-endpoints needs --endpoints"),
        ("--endpoints :1 --resp-endpoints , --debug-ok", "--resp-endpoints needs at least one address"),
        ("costs idle --server /none", "there is no program at /none"),
        ("peers storage --groups none", "there is no group 'none'"),
        ("peers storage --groups fillseq --verbs compact", "leave nothing to measure"),
        ("peers storage --timeout 0", "--timeout must be between"),
        // The refusal of --rows lists what the other options have selected.
        ("peers storage --groups fillsync,random --rows none", "are:\n  storage log-fillsync\n  storage random\n"),
        ("peers storage --verbs overwrite --rows none", "are:\n  storage overwrite\n  storage log-random\n"),
    ])
    func wrongUseIsRefused(line: String, message: String) throws {
        let folder = try TemporaryFolder()
        let run = try Program.run(Program.loadGen, line.components(separatedBy: " "), folder: folder.path)
        #expect(run.status == 2 && run.errors.contains(message), "\(run.errors)")
        withExtendedLifetime(folder) {}
    }

    @Test func costsStartsTheNamedServer() throws {
        let folder = try TemporaryFolder()
        try folder.writeScript("named", #"echo "$*" >>"$0.calls"; exit 1"#)
        let arguments = ["costs", "idle", "--server", folder.path + "/named", "--loadgen", Program.loadGen]
        #expect(try Program.run(Program.loadGen, arguments, folder: folder.path).status == 1)
        #expect(try String(contentsOfFile: folder.path + "/named.calls", encoding: .utf8).contains("--data"))
    }

    @Test func peersStopsAProcessAtTheTimeout() throws {
        let folder = try TemporaryFolder()
        try folder.writeScript("Server", "")
        try folder.writeScript("LoadGen", #"case "$*" in *--num=1000*) exec sleep 600 ;; esac"#)
        let slow = folder.path + "/LoadGen"
        let line = "peers storage --groups fillseq --num 1000 --timeout 1 --db-bench \(slow) --loadgen \(slow)"
        let run = try Program.run(Program.loadGen, line.components(separatedBy: " "), folder: folder.path)
        #expect(run.status == 1 && (run.output + run.errors).contains("still running after 1 s"), "\(run.errors)")
        withExtendedLifetime(folder) {}
    }

    @Test func residentBytesEqualTheStandardMetric() throws {
        let cluster = try TestCluster(size: 1)
        try cluster.start()
        let text = try cluster.nodes[0].curl("HOST/metrics").body
        let old = try #require(text.firstMatch(of: /\nstrata_process_resident_bytes (\d+)\n/)).1
        #expect(old != "0" && text.contains("\nprocess_resident_memory_bytes \(old)\n"))
    }

    /// Runs in a copy whose Scripts/build only names the programs of this build.
    @Test func theMemoryScriptTakesItsOldOptions() throws {
        let folder = try TemporaryFolder()
        let measured = try StandInBuild.make(in: folder)
        try copy(["memory", "costs"], to: folder)
        try folder.writeScript("Scripts/build", "echo '\(Program.productsFolder)'")
        let line =
            "--minutes 1 --budget 64 --rate 500 --keys 2000 --together --loadgen \(measured) --folder d --results r"
        let table = try Program.output(
            of: folder.path + "/Scripts/memory", line.components(separatedBy: " "), in: folder)
        let calls = try String(contentsOfFile: measured + ".calls", encoding: .utf8)
        for allocator in ["arena", "jemalloc", "system"] {
            #expect(table.contains("peak with \(allocator)"))
            #expect(calls.contains("--allocator=\(allocator) --duration=60.0 --threads=2 --rate=500 --num=2000"))
        }
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path + "/r/costs").count == 1)
    }

    @Test func theHotSymbolsScriptCallsItsSuccessor() throws {
        let folder = try TemporaryFolder()
        #expect(FileManager.default.isExecutableFile(atPath: InterfaceList.root + "/Tests/Scripts/hot-symbols"))
        try copy(["hot-symbols"], to: folder)
        try FileManager.default.createDirectory(
            atPath: folder.path + "/Tests/Scripts", withIntermediateDirectories: true)
        try folder.writeScript("Tests/Scripts/hot-symbols", #"echo "$# $2""#)
        #expect(try Program.output(of: folder.path + "/Scripts/hot-symbols", ["a b", "c"], in: folder) == "2 c\n")
    }

    private func copy(_ scripts: [String], to folder: TemporaryFolder) throws {
        let sources = scripts.map { "\(InterfaceList.root)/Scripts/\($0)" }
        try Program.output(of: "/usr/bin/env", ["install", "-D", "-t", "Scripts"] + sources, in: folder)
    }
}
