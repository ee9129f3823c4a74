// `Server` without a subcommand: reads the settings, opens the data folder, and runs a node with its listeners until
// SIGTERM or SIGINT. Settings, listen addresses and certificates are checked before the data folder is created.
import ArgumentParser
import Cluster
import FaultyIO
import Foundation
import FrontEndKit
import IOBackend
import Logging
import NIOCore
import ServerConfig
import ServerRuntime
import ServiceLifecycle
import StrataNode
import UnixSignals

struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve", abstract: "Runs a node (the default).", shouldDisplay: false)

    /// The time limit of a graceful shutdown. Services still running are then cancelled.
    static let shutdownMax = Duration.seconds(5)

    @OptionGroup(title: "Options of a node") var node: NodeOptions

    func run() async throws {
        ExclusivityChecks.endInRelease()
        let sources = try node.sources()
        let settings = try sources.effective()
        do { try await serve(settings, from: sources) } catch { throw settings.restated(error) }
    }

    private func serve(_ settings: EffectiveSettings, from sources: SettingSources) async throws {
        var configuration = try settings.configuration()
        let (level, format) = (LogLevelControl(configuration.logLevel), configuration.logFormat)
        LoggingSystem.bootstrap { NodeLogHandler(label: $0, format: format, control: level) }
        // NIO allows this only before its first event loop exists.
        NIOSingletons.groupLoopCountSuggestion = configuration.threads
        try configuration.checkListeners()
        try configuration.checkExposure()
        let certificates = try configuration.tls.map { try NodeCertificates($0, node: configuration.id) }
        FreedMemory.startReturning(within: configuration.memoryBytes)
        let descriptors = DescriptorLimit.raise()
        let backend = IOBackend.ofServer(configuration.runtimeOptions.io) { reason in
            Logger(label: "strata").warning("a thread got no ring of io_uring, and uses POSIX calls: \(reason)")
        }
        try configuration.settleStoredData(on: backend.fileSystem)
        if let file = configuration.traceFile { try TraceFile.check(file, data: configuration.data) }
        let seed = UInt64.random(in: 0...UInt64.max)
        var fileSystem = backend.fileSystem
        for fault in configuration.faults {
            fileSystem = fault.wrap(fileSystem, folder: configuration.data, seed: seed)
        }
        let wantedBackend = exchange(&configuration.runtimeOptions.io, with: backend.kind)
        if !configuration.faults.isEmpty {
            configuration.runtimeOptions.fault = configuration.faults.map { "\($0)" }.joined(separator: ",")
        }
        let ballast = DiskBallast(folder: configuration.data, fileSystem: fileSystem)
        let released = ballast.release()
        // Without --id the certificate names the node: a name that is made up could never match it.
        let name = configuration.id ?? certificates?.current.node
        let folder = try DataFolder(path: configuration.data, name: name, fileSystem: fileSystem)
        if configuration.access.isOffByDefault, StoredUsers.exist(in: folder.path, fileSystem: backend.fileSystem) {
            throw AccessSettings.usersWouldBeIgnored
        }
        if released == 0 { ballast.reserve() }
        let isMember = !configuration.peers.isEmpty || folder.identity.cluster?.members.count ?? 1 > 1
        let found = try configuration.settleAddresses(isMember: isMember)
        let told = configuration.advertised.address(of: .grpc, bound: configuration.address)
        let starts = try StartRecord(folder: folder.path, fileSystem: fileSystem)
        let member = folder.member(address: told.description, isJoining: configuration.isJoining)
        var logger = Logger(label: "strata")
        logger[metadataKey: "node"] = "\(member.name)"
        configuration.partitionsMax = GroupBudget.partitions(within: descriptors.now)
        configuration.connectionLimits = configuration.connectionLimits.within(descriptors: descriptors.now)
        let tracer = try configuration.traceFile.map {
            try TraceFile(path: $0, node: member.name, sampling: configuration.traceSampling)
        }
        defer { tracer?.close() }
        let stack = try await NodeStack(
            configuration: configuration, folder: folder, starts: starts, member: member, fileSystem: fileSystem,
            certificates: certificates, tracer: tracer, logger: logger)
        Self.warnOfRisks(in: configuration, faultSeed: seed, logger)
        if wantedBackend == .uring, backend.kind != .uring { logger.warning("the disk backend is \(backend.reason)") }
        Self.log(told: told, isChosen: found != nil, to: logger)
        Self.log(descriptors, to: logger)
        logger.info("starting", metadata: Self.summary(of: configuration, backend))
        if released > 0 {
            logger.error(
                "the disk is full; the node has freed the space that it had reserved for starting, and serves reads",
                metadata: ["released": "\(released)"])
        }
        let reload = ReloadService(
            sources: sources, started: settings, node: configuration, level: level, logger: logger)
        try await Self.run([reload] + stack.services, logger: logger)
        logger.info("stopped")
    }

    private static func log(told address: ListenAddress, isChosen: Bool, to logger: Logger) {
        if isChosen {
            logger.notice(
                "the node listens on all interfaces and advertises this address; see --advertise",
                metadata: ["address": "\(address)"])
        } else if !address.isDialable, address.port != 0 {
            logger.notice(
                "the node advertises no address; if its port is published, set STRATA_ADVERTISE to the published host")
        }
    }

    private static func log(_ limit: DescriptorLimit, to logger: Logger) {
        let partitions = GroupBudget.partitions(within: limit.now)
        logger.info(
            "limit of open files",
            metadata: ["before": "\(limit.before)", "now": "\(limit.now)", "partitions": "\(partitions)"])
    }

    private static func warnOfRisks(in configuration: ServerConfiguration, faultSeed seed: UInt64, _ logger: Logger) {
        if configuration.exposure.isInsecureListen {
            logger.warning("--insecure-listen: anybody who reaches this node's ports can read and change everything")
        }
        if configuration.exceedsMemoryLimit {
            logger.warning("--memory is more than this process may use, so the kernel may kill the node; lower it")
        }
        for variable in ["STRATA_TLS", "STRATA_CERT_FILE", "STRATA_KEY_FILE"]
        where configuration.tls == nil && ProcessInfo.processInfo.environment[variable] != nil {
            logger.warning("\(variable) is for client commands; this node speaks plain text without --tls-certificate")
        }
        for fault in configuration.faults {
            logger.warning("--fault injects a disk fault", metadata: ["fault": "\(fault)", "seed": "\(seed)"])
        }
    }

    private static func summary(of configuration: ServerConfiguration, _ backend: IOBackend) -> Logger.Metadata {
        [
            "data": "\(configuration.data)", "io": "\(backend.reason)", "store_memory": "\(configuration.storeBytes)",
            "memory": "\(configuration.memoryBytes)", "threads": "\(configuration.threads)",
        ]
    }

    /// Runs services until one of them ends or the process is told to stop.
    private static func run(_ services: [any Service], logger: Logger) async throws {
        var group = ServiceGroupConfiguration(
            services: services.map { service in
                // Shut down gracefully after a failure too: a listener cancelled in mid-call would lose answers.
                .init(service: NamedService(service: service), failureTerminationBehavior: .gracefullyShutdownGroup)
            }, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        group.maximumGracefulShutdownDuration = shutdownMax
        do {
            try await ServiceGroup(configuration: group).run()
        } catch let error as ServerError {
            throw error
        } catch let error as CommandError {
            throw error
        } catch {
            throw ServerError.configuration("the node stopped: \(error)")
        }
    }
}

/// Describes a service by its type in the group's log. Its default description has thousands of characters.
private struct NamedService: Service, CustomStringConvertible {
    let service: any Service

    var description: String { "\(type(of: service))" }

    func run() async throws { try await service.run() }
}
