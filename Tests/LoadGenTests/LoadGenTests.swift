// The small decisions: debug or release, options, HTTP answers, /proc, and what servers say of themselves.
import ArgumentParser
import Base
import CommandOptions
import Foundation
import Glibc
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.exclusive) struct LoadGenTests {
    @Test func onlyADebugBuildInACheckoutRebuildsItself() {
        func decide(_ isAllowed: Bool, _ checkout: String?) -> ReleaseBuild.Decision {
            ReleaseBuild.decide(
                isDebugAllowed: isAllowed, executable: "/a/.build/triple/debug/LoadGen", checkout: checkout)
        }
        #expect(decide(true, "/a") == .goOn)
        #expect(decide(false, nil) == .warn)
        #expect(decide(false, "/a") == .rebuild(checkout: "/a", scratch: "/a/.build"))
    }

    @Test func plansFollowTheOptions() throws {
        let quick = try LabOptions.parse(["--quick", "--seed", "7"]).plan(.quick, command: [])
        #expect(quick.seed == 7)
        #expect(quick.trials == 3)
        #expect(quick.writeSeconds < 5)
        let timed = try LabOptions.parse(["--duration", "1.5", "--clients", "8"]).plan(.main, command: [])
        #expect(timed.writeSeconds == 1.5 && timed.clients == 8)
        #expect(try LabOptions.parse([]).plan(.failover, command: []).trials == 30)
    }

    /// The suite's short form is a part of every test run.
    @Test func rowsAboutTheBrokerAreShortWhenAsked() throws {
        let command = try BrokerCommand.parse(["--quick"])
        var plan = try command.options.plan(command.kind, command: [])
        let long = plan.rowSeconds
        try command.adjust(&plan)
        #expect(plan.rowSeconds < long)
        #expect(plan.rowWarmupSeconds + plan.rowSeconds <= 1)
        #expect(plan.rowSeconds == SuitePlan(.quick, seed: 1, command: []).rowSeconds)
    }

    @Test(arguments: [["run", "kv_write"], ["kubernetes"], ["broker"]])
    func quickDoesNotReplaceADuration(words: [String]) throws {
        let line = words + ["--quick", "--duration", "0.7"]
        let command = try #require(try LoadGenCommand.parseSubcommand(line) as? any LabCommand)
        var plan = try command.options.plan(command.kind, command: [])
        try command.adjust(&plan)
        #expect(plan.writeSeconds == 0.7 && plan.ingestSeconds == 0.7 && plan.warmupSeconds == 0.5)
    }

    @Test func anOperationIsGivenUpOnlyAfterItHasMissedEveryThreshold() throws {
        func giveUpSeconds(_ words: [String]) throws -> Double? {
            var plan = SuitePlan(.quick, seed: 1, command: [])
            try WorkloadOptions.parse(["deliver"] + words).adjust(&plan, LabOptions.parse([]))
            return plan.workload?.giveUpSeconds
        }
        #expect(try giveUpSeconds([]) == LoopPlan.giveUpSecondsUsual)
        #expect(try giveUpSeconds(["--threshold", "p50<1ms", "--threshold", "max<30s"]) == 31)
    }

    @Test(arguments: [
        ["--clients", "0"], ["--nodes", "99"], ["--value-size", "1"], ["--duration", "0"], ["--trials", "0"],
        ["--partitions", "0"],
        ["--endpoints", "a:1", "--nodes", "3"], ["--metrics-listen", "9100"], ["--remote-write", "localhost:9090"],
        ["--push-gateway", "ftp://localhost"],
    ])
    func wrongOptionsAreRefused(arguments: [String]) throws {
        let options = try LabOptions.parse(arguments)
        #expect(throws: LoadGenError.self) { try options.plan(.main, command: []) }
    }

    @Test func aRunningClusterOnlyMovesItsLeadersAndOnlyWhenItMay() throws {
        func plans(_ arguments: [String]) throws -> [SuitePlan] {
            try LabOptions.parse(arguments).plans(.failover, command: [])
        }
        let running = ["--endpoints", "a:1"]
        #expect(try plans(running + ["--allow-faults"]).map(\.fault) == [.transfer])
        #expect(try plans(["--fault", "transfer"]).map(\.fault) == [.transfer])
        #expect(try plans([]).map(\.fault) == [.kill])
        for wrong in [running, running + ["--allow-faults", "--fault", "kill"], ["--allow-faults"]] {
            #expect(throws: LoadGenError.self) { try plans(wrong) }
        }
    }

    @Test func everyOptionTakesOneDash() throws {
        let help = LoadGenCommand.helpMessage(for: SuiteCommand.self)
        // An option's entry begins in the third column. The prose around it also names options of other programs.
        let listed = Set(help.matches(of: /\n  (?:-\w, )?--([\w-]+)/).map { String($0.1) })
        let suite = DeclaredCommand(SuiteCommand.self)
        let declared = suite.optionNames.union(suite.flagNames)
        #expect(listed.isSuperset(of: ["security", "quick", "help"]))
        #expect(listed.subtracting(declared) == ["version"], "which the root declares")
        let options = declared.sorted().map { "--\($0)=1" }
        #expect(SingleDash.normalise(options.map { String($0.dropFirst()) }, for: LoadGenCommand.self) == options)
        let arguments = SingleDash.normalise(["-quick", "-seed=3", "-name", "-x"], for: LoadGenCommand.self)
        #expect(arguments == ["--quick", "--seed=3", "--name", "-x"])
        let compare = SingleDash.normalise(["compare", "backends", "-blocks", "6"], for: LoadGenCommand.self)
        #expect(compare == ["compare", "backends", "--blocks", "6"])
    }

    @Test(arguments: ["", "x", "1.2.3.4", "host:", "host:0", "host:70000", "a:b:c", "no.such.host.invalid:80"])
    func badAddressesAreRefused(text: String) {
        #expect(throws: LoadGenError.self) { try SocketAddress(parsing: text) }
    }

    @Test(arguments: ["::1:9092", "[::1]", "[::1]9092", "[]:9092", "[::1:9092", "[[::1]]:9092", "[::1]:0"])
    func anAddressOfIPv6NeedsBracketsAndAPort(text: String) {
        #expect(throws: LoadGenError.self) { try SocketAddress(parsing: text) }
    }

    @Test func anAddressOfIPv6IsPrintedAsItIsParsed() throws {
        let address = try SocketAddress(parsing: "http://[::1]:9092")
        #expect(address.host == "::1" && address.description == "[::1]:9092")
        #expect(address.hostBytes == [UInt8](repeating: 0, count: 15) + [1])
        #expect(try ["::1", "[::1]"].allSatisfy { try SocketAddress(host: $0, port: 9092) == address })
        let members = ["[::]:1", "0.0.0.0:2", "10.0.0.0:3"].map(address.replacingWildcard)
        #expect(members == ["[::1]:1", "[::1]:2", "10.0.0.0:3"])
    }

    @Test func addressesMayLeaveTheHostOut() throws {
        #expect(try SocketAddress(parsing: ":7001").description == "127.0.0.1:7001")
        #expect(try SocketAddress(parsing: "localhost:7001").port == 7001)
    }

    @Test func serversSayWhatTheyRun() {
        let text = """
            # HELP strata_node_info x
            strata_node_info{backend="posix",allocator="arena",durability="fsync",engine="lsm",transport="grpc"} 1
            """
        let facts = ServerFacts.parse(text)
        #expect(facts.backend == "posix" && facts.transport == "grpc" && facts.durability == "fsync")
        #expect(ServerFacts.parse("nothing") == ServerFacts())
        #expect(ServerFacts.parse("strata_node_info{broken") == ServerFacts())
        #expect(ServerFacts.parse("strata_node_info{fault=\"disk-slow=5\",engine=\"lsm\"} 1\n").fault == "disk-slow=5")
    }

    @Test func aLabelKeepsItsCommas() {
        let facts = ServerFacts.parse(#"strata_node_info{backend="",fault="disk-slow=5,disk-full=9",engine="lsm"} 1"#)
        #expect(facts == ServerFacts(["backend": "", "fault": "disk-slow=5,disk-full=9", "engine": "lsm"]))
    }

    @Test func processUsageSurvivesOddNames() throws {
        let stat = "42 (a) b (c)) S 1 1 1 0 -1 0 0 0 0 0 250 50 0 0 20 0 9 0 100 1000000 2560 1 2 3"
        let usage = try #require(ProcessUsage.parse(stat, at: 0))
        #expect(usage.processorTicks == 300)
        #expect(usage.residentBytes == 2560 * UInt64(sysconf(Int32(_SC_PAGESIZE))))
        let later = ProcessUsage(time: 1_000_000_000, processorTicks: 350, residentBytes: 0)
        #expect(later.processorShare(since: usage) == 50 / Double(sysconf(Int32(_SC_CLK_TCK))))
        #expect(ProcessUsage.parse("nonsense", at: 0) == nil)
        #expect(ProcessUsage.of(getpid(), at: 0) != nil)
    }

    @Test func portsAreFreeAndDifferent() throws {
        let ports = try FreePorts.find(9, seed: 3)
        #expect(Set(ports).count == 9)
        let listener = try SocketAddress(host: "127.0.0.1", port: ports[0]).listen()
        try #require(listener >= 0)
        defer { close(listener) }
        #expect(!(try FreePorts.find(9, seed: 3).contains(ports[0])))
    }

    /// Nobody listens yet, as when two runs start at the same moment.
    @Test func aPortIsHandedOutOnce() throws {
        #expect(Set(try FreePorts.find(12, seed: 5000)).isDisjoint(with: try FreePorts.find(12, seed: 5001)))
    }

    @Test func childrenAreStartedWatchedAndEnded() throws {
        let log = "/tmp/loadgen-child-\(getpid()).log"
        defer { unlink(log) }
        let short = try ChildProcess(executable: "/bin/sh", arguments: ["-c", "echo hello; exit 7"], logPath: log)
        #expect(short.waitForExit(seconds: 100))
        #expect(short.status == .exited(7))
        let long = try ChildProcess(executable: "/bin/sleep", arguments: ["600"], logPath: log)
        #expect(long.status == .running)
        #expect(!long.waitForExit(seconds: 0.02))
        long.killNow()
        #expect(long.status == .signalled(SIGKILL))
        long.send(SIGTERM)
        let deaf = try ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "trap '' TERM; echo deaf; while :; do sleep 1; done"], logPath: log
        )
        try eventually("the child ignores SIGTERM") {
            try String(contentsOfFile: log, encoding: .utf8).contains("deaf")
        }
        #expect(!deaf.stop(graceSeconds: 0.1))
        #expect(throws: LoadGenError.self) {
            _ = try ChildProcess(executable: "/nonexistent", arguments: [], logPath: "/nonexistent/log")
        }
    }

    @Test func theSecondSignalOfTimeoutIsNoSecondRequest() {
        #expect(SignalThread.isEcho(code: Int32(SI_USER), secondsAfterFirst: 0.001))
        #expect(!SignalThread.isEcho(code: Int32(SI_USER), secondsAfterFirst: 2))
        #expect(!SignalThread.isEcho(code: Int32(SI_KERNEL), secondsAfterFirst: 0.001))
    }

    @Test func lostDataDecidesTheExitStatus() {
        let environment = RunEnvironment.capture(dataFolder: "/", checkout: nil)
        let identity = RunIdentity(
            host: "h", backend: "b", allocator: "a", durability: "d", topology: "t", engine: "e", transport: "p")
        var report = RunReport(
            run: "r", suite: "main", name: nil, command: [], started: .now(), seed: 1, nodes: 3, identity: identity,
            environment: environment)
        #expect(LabRun.status(of: report, isStrict: true) == .success)
        report.checks = [Check("late", passed: false, detail: "")]
        #expect(LabRun.status(of: report, isStrict: false) == .success)
        #expect(LabRun.status(of: report, isStrict: true) == .invalid)
        report.state = .aborted
        #expect(LabRun.status(of: report, isStrict: true) == .interrupted)
        report.state = .failed
        #expect(LabRun.status(of: report, isStrict: true) == .failed)
        report.checks.append(Check("lost", passed: false, detail: "", isAboutData: true))
        #expect(LabRun.status(of: report, isStrict: false) == .dataLost)
        #expect(ExitStatus.dataLost.rawValue == 3)
    }
}
