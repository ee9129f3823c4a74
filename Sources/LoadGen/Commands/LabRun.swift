// Runs a lab command: prepares the target, runs the suite, prints and stores the results, and returns the exit status.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LabScenarios
import LoadCore
import UserInput

enum LabRun {
    /// A lab command and its equivalent command line.
    typealias Stage = (command: any LabCommand, line: [String])

    /// Must be called on the main thread, which starts the servers.
    static func run(_ command: any LabCommand, arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try run([(command, arguments)], arguments: arguments)
    }

    /// Runs the stages in order, each with its own reports. The exit status is that of lost data, else of an
    /// interruption, else of the first unsuccessful run.
    /// - Parameters:
    ///   - stages: one or more, with the same options for results and for the target.
    ///   - arguments: the command line of this process.
    static func run(_ stages: [Stage], arguments: [String]) throws(LoadGenError) -> ExitStatus {
        let options = try stages[0].command.options.ofProcess
        var plans = try plans(stages)
        if plans[0].workload?.isDryRun == true {
            StandardOutput.write(Secrets.hidden(inMessage: plans[0].text))
            return .success
        }
        guard plans.count == 1 || !options.json else {
            throw .usage("--json prints one run, but this command makes \(plans.count); read each run's run.json")
        }
        try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: options.debugOk)
        for plan in plans { try DescriptorLimit.require(connections: plan.connectionsMax) }
        SignalThread.start()
        let external = try options.externalTarget(speaksEtcd: plans[0].kind == .kubernetes)
        let settings = try prepare(&plans, on: external, options)
        if options.checkOnly { return .success }
        if !options.noWrite, options.sample == nil { warnIfUnwritable(results: options.results) }
        var estimates = plans.map { $0.expectedSeconds(isEmbedded: external == nil) ?? 0 }
        let export = try LiveExport(options.live)
        var last: RunReport?
        defer { export.finish(results: last.map(PrometheusReport.render) ?? "") }
        var failovers: [FailoverResult] = []
        var overview = TextTable(["command", "run", "seconds", ""], rightAligned: [2])
        let worst = try runInOrder(plans, isStrict: options.strict) { (plan) throws(LoadGenError) -> RunReport in
            if plans.count > 1, plan.progress != .json, plan.progress != .silent {
                let left = NumberText.roughly(seconds: estimates.reduce(0, +))
                StandardError.write("run \(plans.count - estimates.count + 1) of \(plans.count); about \(left) left\n")
            }
            estimates.removeFirst()
            let report = try run(plan, external, export, options, settings: settings[plan.serverArguments])
            last = report
            try finish(report, options)
            if let failover = report.failover { failovers.append(failover) }
            overview.add([
                report.command.dropFirst().joined(separator: " "), report.run, NumberText.fixed(report.seconds, 0),
                ConsoleReport.word(for: report),
            ])
            return report
        }
        if worst == .interrupted { return worst }
        if failovers.count > 1 { StandardOutput.write("\n" + ConsoleReport.table(failovers)) }
        if stages.count > 1 { StandardOutput.write("\n" + overview.lines.map { $0 + "\n" }.joined()) }
        return worst
    }

    /// Runs the plans until one is interrupted or throws. Returns the exit status for all of them.
    static func runInOrder<Plan>(
        _ plans: [Plan], isStrict: Bool, _ run: (Plan) throws(LoadGenError) -> RunReport
    ) throws(LoadGenError) -> ExitStatus {
        var worst = ExitStatus.success
        for plan in plans {
            let report: RunReport
            do throws(LoadGenError) {
                report = try run(plan)
            } catch {
                guard worst == .dataLost else { throw error }
                StandardError.write("\(error)\n")
                return worst
            }
            let status = status(of: report, isStrict: isStrict)
            if worst == .success || status == .dataLost { worst = status }
            if report.state == .aborted { return worst == .dataLost ? worst : status }
        }
        return worst
    }

    private static func plans(_ stages: [Stage]) throws(LoadGenError) -> [SuitePlan] {
        var plans: [SuitePlan] = []
        for (command, line) in stages {
            var own = try command.options.plans(command.kind, command: [ProgramName.loadGen] + line)
            for index in own.indices { try command.adjust(&own[index]) }
            plans += own
        }
        return plans
    }

    /// Rejects plans that the servers can't run. For an external cluster, adds its process ids to the plans.
    /// - Returns: the settings of the servers that LoadGen will start, by their arguments.
    private static func prepare(
        _ plans: inout [SuitePlan], on external: Target?, _ options: LabOptions
    ) throws(LoadGenError) -> [[String]: [ServerSetting]] {
        var settings: [[String]: [ServerSetting]] = [:]
        guard let external else {
            // A comparison may put its samples' data on another disk.
            let folder = options.sample.map { URL(fileURLWithPath: $0).deletingLastPathComponent().path } ?? "."
            let disk = options.checkOnly ? nil : try? FileManager.default.attributesOfFileSystem(forPath: folder)
            if let free = disk?[.systemFreeSize] as? NSNumber {
                for load in plans.flatMap(\.loads) {
                    try load.workload?.checkSpace(in: load, freeBytes: free.doubleValue)
                }
            }
            let server = try options.servers.program()
            for plan in plans where settings[plan.serverArguments] == nil {
                // With --security, LoadGen gives each node its own certificate and token.
                settings[plan.serverArguments] = try server.settings(plan.serverArguments)?.filter {
                    plan.security == .off || !($0.name.hasPrefix("tls.") || $0.name.hasPrefix("auth."))
                }
            }
            return settings
        }
        let processes = try options.processes(of: external)
        for index in plans.indices {
            try check(plans[index], on: external)
            plans[index].serverProcesses = processes
        }
        return settings
    }

    private static func check(_ plan: SuitePlan, on target: Target) throws(LoadGenError) {
        for load in plan.loads { try target.check(load) }
        guard plan.kind == .failover, target.respEndpoints.isEmpty else { return }
        throw .cluster(
            "failover writes over RESP, but no member reports a RESP address: start the servers with --resp (and "
                + "--advertise when they listen on 0.0.0.0), or give --endpoints the RESP address of a single node")
    }

    /// Says before a run, not after it, that its results can't be written.
    private static func warnIfUnwritable(results: String) {
        var folder = URL(fileURLWithPath: results)
        while access(folder.path, F_OK) != 0, folder.pathComponents.count > 1 { folder.deleteLastPathComponent() }
        guard access(folder.path, W_OK) != 0 else { return }
        StandardError.write(
            "warning: \(folder.path.printable) can't be written, so there will be no report.html; choose another "
                + "place with --results DIR\n")
    }

    private static func run(
        _ plan: SuitePlan, _ external: Target?, _ export: LiveExport, _ options: LabOptions,
        settings: [ServerSetting]?
    ) throws(LoadGenError) -> RunReport {
        let started = WallTime.now()
        let folder = FileManager.default.currentDirectoryPath
        let parent = options.sample.map { URL(fileURLWithPath: $0).deletingLastPathComponent().path }
        var report = emptyReport(plan, started: started, folder: parent ?? folder, external)
        report.serverSettings = settings
        if case .foreign(let system, let endpoints) = external {
            let facts = ForeignFacts.ask(system, at: endpoints[0])
            (report.foreignSystem, report.identity.durability) = (facts.version, facts.durability)
        }
        if options.servers.isOtherBuild { report.servers = try options.servers.program().build }
        report.nameRun(started: started)
        let target: Target
        var claim: DataClaim?
        if let external {
            target = external
        } else {
            // The run's name includes facts that the servers report, so it is not known yet.
            let data = "\(parent ?? folder + "/.bench-data")/\(started.compact)-\(getpid())"
            claim = try DataClaim(data, keepsData: plan.keepData)
            // A comparison has done this before each of its samples.
            if !plan.isSample {
                Writeback.finish(
                    folder: URL(fileURLWithPath: data).deletingLastPathComponent().path,
                    seconds: plan.quietTimeoutSeconds,
                    isInterrupted: { Interruption.isRequested }
                ) { bytes in
                    guard plan.progress != .json, plan.progress != .silent else { return }
                    StandardError.write(
                        "waiting for \(NumberText.fixed(bytes / 1e6, 0)) MB of earlier writes to reach the disk\n")
                }
            }
            // Probe before choosing the ports, so that the nodes bind them soon after the choice.
            if !plan.isSample { report.machineFloors = MachineFloors.probe() }
            target = try embedded(plan, options.servers, folder: data)
            if !plan.isSample { report.floor = try LoadGenError.wrapping(DiskFloor.probe(folder: data)) }
        }
        let partial = options.noWrite || plan.isSample ? nil : PartialRun(results: options.results)
        let suite = Suite(plan, target: target, report: report, started: started, partial: partial)
        export.follow(suite.progress.recorder)
        report = suite.run()
        // A failed start skips this and leaves its files; the next run removes them.
        claim?.release()
        return report
    }

    static func emptyReport(
        _ plan: SuitePlan, started: WallTime, folder: String, _ external: Target?
    ) -> RunReport {
        let environment: RunEnvironment =
            plan.isSample ? .captureMachine(dataFolder: folder) : .ofProgram(dataFolder: folder)
        let running = external?.running
        var nodes = running?.members.count ?? plan.nodes
        if case .foreign(_, let endpoints) = external { nodes = endpoints.count }
        // Embedded servers report their facts later, once they run.
        let facts = running?.facts ?? ServerFacts()
        var identity = RunIdentity(
            host: environment.host, backend: facts.backend, allocator: facts.allocator, durability: facts.durability,
            topology: external == nil ? "colocated-\(nodes)" : "external", engine: facts.engine,
            transport: facts.transport, fault: facts.fault)
        if external != nil { identity.security = ClusterAccess.current.label }
        if plan.security != .off { identity.security = plan.security.rawValue }
        var report = RunReport(
            run: "", suite: plan.kind.rawValue, name: plan.name, command: plan.command, started: started,
            seed: plan.seed, nodes: nodes, identity: identity, environment: environment)
        report.servers = running?.build
        report.nameRun(started: started)
        return report
    }

    private static func embedded(
        _ plan: SuitePlan, _ servers: ServerOptions, folder: String
    ) throws(LoadGenError) -> Target {
        let server = try servers.program().path
        var options = EmbeddedCluster.Options(
            nodes: plan.nodes, folder: folder, keepData: plan.keepData, seed: plan.seed ^ UInt64(getpid()),
            serverArguments: plan.serverArguments, network: plan.network)
        options.security = plan.security
        options.ports = try plan.dataSet?.ports()
        options.stoppedShare = servers.stoppedShare
        options.linkDelaySeconds = servers.linkDelay ?? 0
        options.hasFalseClocks =
            plan.kind == .chaos && plan.chaosFaults.contains(where: \.needsFalseClock) && ClockShift.isPossible
        return .embedded(try EmbeddedCluster(options, serverExecutable: server))
    }

    private static func finish(_ report: RunReport, _ options: LabOptions) throws(LoadGenError) {
        if let file = options.sample {
            do {
                return try JSONReport.encode(report).write(toFile: file, atomically: false, encoding: .utf8)
            } catch {
                throw .failed("the result could not be written to \(file): \(error)")
            }
        }
        var files: [String] = []
        if !options.noWrite {
            do {
                files = try RunFiles.write(report, results: options.results)
            } catch {
                StandardError.write("the results could not be written: \(error)\n")
            }
        }
        let json = options.json ? try? JSONReport.encode(report) : nil
        StandardOutput.write(json ?? closingText(report, files: files, isBrief: options.isBrief))
    }

    /// Returns the text that ends a run. It is brief only for a complete suite that has a report.html. For any other
    /// run, the details are the result.
    static func closingText(_ report: RunReport, files: [String], isBrief: Bool) -> String {
        guard isBrief, report.isSuite, report.state == .complete, !report.dataCheckFailed, let page = files.first
        else { return ConsoleReport.render(report, files: files) }
        return ConsoleReport.brief(report)
            + "\nThe full report, with every scenario and charts (--verbose prints the scenarios here):\n  \(page)\n"
    }

    /// Returns the exit status of a finished run. Data loss has the highest priority.
    static func status(of report: RunReport, isStrict: Bool) -> ExitStatus {
        if report.dataCheckFailed { return .dataLost }
        switch report.state {
        case .aborted: return .interrupted
        case .failed: return .failed
        case .complete:
            if isStrict, !report.valid { return .invalid }
            return report.checks.contains { $0.check == Check.threshold && !$0.passed } ? .thresholdMissed : .success
        }
    }
}
