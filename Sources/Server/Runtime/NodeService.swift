// The node as a service: forms or joins its cluster, runs until it is told to stop or its storage fails, and ends in
// order. Owns the data folder's lock for as long as anything may write there.
import Base
import Cluster
import ConsumerGroups
package import FileIO
package import Logging
package import PeerNetworking
import PosixIO
import Raft
package import ServerConfig
import ServiceLifecycle
import Storage
import StrataNode
import UserInput

package struct NodeService: Service {
    /// How long a restarted member refuses requests while it has no link to the leader of the keys. After this time it
    /// accepts requests, and writes wait for a leader.
    private static let rejoinTime: Duration = .milliseconds(500)

    private let configuration: ServerConfiguration
    private let folder: DataFolder
    private let starts: StartRecord
    private let directory: PeerDirectory
    private let runtime: NodeRuntime
    private let transport: PeerNetwork
    private let gate: ServiceGate
    private let fileSystem: any FileSystem
    private let fatal: FatalSignal
    private let logger: Logger
    /// Whether the node was a member of a cluster with others before this start.
    private let isRejoining: Bool
    /// Opened just before the node takes requests.
    private let late: LateListener?

    package init(
        configuration: ServerConfiguration, folder: DataFolder, starts: StartRecord,
        runtime: NodeRuntime, transport: PeerNetwork, gate: ServiceGate, fileSystem: any FileSystem,
        fatal: FatalSignal, isRejoining: Bool, late: LateListener?, logger: Logger
    ) {
        self.configuration = configuration
        self.folder = folder
        self.starts = starts
        directory = gate.directory
        self.runtime = runtime
        self.transport = transport
        self.gate = gate
        self.fileSystem = fileSystem
        self.isRejoining = isRejoining
        self.fatal = fatal
        self.late = late
        self.logger = logger
    }

    package func run() async throws {
        let failure = await withTaskGroup(of: ServerError?.self) { group in
            group.addTask {
                await transport.run(addresses: configuration.peers, named: configuration.peerNames)
                return nil
            }
            group.addTask { await runNode() }
            group.addTask {
                await rememberStarts()
                return nil
            }
            group.addTask { await fatal.wait() }
            group.addTask {
                try? await gracefulShutdown()
                return nil
            }
            // The first task to end decides: a failure, or a shutdown request.
            let first = await group.next() ?? nil
            // After a failure the process exits, however long the other tasks take.
            if let first { fatal.fail(first) }
            group.cancelAll()
            return first
        }
        runtime.stop()
        folder.release()
        if let failure { throw failure }
    }

    private func runNode() async -> ServerError? {
        if directory.cluster == nil, directory.isJoining {
            logger.info(
                "waiting to be added to the cluster; run: \(ProgramName.server) cluster add \(directory.member.name)")
        } else if directory.cluster == nil, directory.expected > 1 {
            logger.info("waiting for the other nodes", metadata: ["expected": "\(directory.expected)"])
        }
        let progress = Task { await reportForming() }
        defer { progress.cancel() }
        guard let cluster = await directory.formed() else { return nil }
        progress.cancel()
        do {
            if folder.identity.cluster != cluster { try folder.adopt(cluster) }
            var options = Node.Options(directory: folder.path, seed: UInt64.random(in: .min ... .max))
            options.partitionsMax = configuration.partitionsMax
            options.engine = configuration.runtimeOptions.engine
            options.history = configuration.keepsHistory
            options.rack = configuration.rack
            options.batchBytes = configuration.kafka.batchBytes
            options.topicRetentionMs = configuration.kafka.topicRetentionMs
            options.coordinators.transactionTimeoutMsMax = configuration.kafka.transactionTimeoutMsMax
            options.coordinators.sessionTimeoutMsMax = configuration.kafka.sessionTimeoutMsMax
            options.coordinators.retentionMs = configuration.kafka.offsetRetentionMs
            options.expectsRegistry = folder.identity.keepsRegistry == true
            options.settings.raft.leaseReads = configuration.runtimeOptions.leases == .on
            configuration.timing.apply(to: &options.settings)
            options.settings.storageStallLimit = configuration.storageStallLimit
            options.settings.snapshots = configuration.snapshots
            options.settings.featureLevel = configuration.featureLevel
            options.storage.lsm.seed = UInt64.random(in: .min ... .max)
            options.storage.lsm.allocator = configuration.runtimeOptions.allocator
            options.storage.lsm.memtableHashIndex = true
            options.storage.lsm.compression = configuration.compression
            configuration.limitMemory(of: &options.storage.lsm)
            options.storage.lsm.yieldToTheLog()
            options.storage.hashLog.seed = UInt64.random(in: .min ... .max)
            options.storage.hashLog.allocator = configuration.runtimeOptions.allocator
            if cluster.hasRemoved(directory.member) { return removal(from: cluster.id) }
            guard var member = cluster.members.first(where: { $0.id == directory.member.id }) else {
                return .refused("this node is not a member of the cluster that formed")
            }
            // The node may have been started with an address that differs from the stored one.
            member.address = directory.member.address
            let fatal = fatal
            let services = try await runtime.start(
                cluster: cluster, member: member, options: options, transport: transport, fileSystem: fileSystem,
                declared: declared, departed: departed(cluster.id)
            ) { reason in
                fatal.fail(.storageFailed(reason))
            }
            try folder.noteRegistry()
            if isRejoining { await waitForLeader(in: services.statuses) }
            await late?.open()
            gate.open(services)
            logger.info(
                "node is running",
                metadata: [
                    "cluster": "\(cluster.id)", "members": "\(cluster.members.map(\.name).joined(separator: ","))",
                ])
        } catch {
            return .dataFolder(folder.path, "\(error)")
        }
        await sleepUntilCancelled()
        return nil
    }

    /// Returns once this node could forward a write, or after ``rejoinTime``. A write that it took earlier would wait
    /// for the handshakes with its peers, whereas a refused client asks another node.
    private func waitForLeader(in statuses: StatusTable) async {
        let deadline = ContinuousClock.now + Self.rejoinTime
        while ContinuousClock.now < deadline, !Task.isCancelled {
            let leader = statuses.status(of: .keyValue)?.leader
            if let leader, leader == directory.member.id || transport.canReach(leader) { return }
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Logs the progress of cluster formation, at growing intervals.
    private func reportForming() async {
        var pause = Duration.seconds(2)
        while directory.cluster == nil {
            guard (try? await Task.sleep(for: pause)) != nil, directory.cluster == nil else { return }
            var metadata: Logger.Metadata = [:]
            let obstacles = transport.obstacles
            if !obstacles.isEmpty { metadata["unreachable"] = "\(obstacles.joined(separator: "; "))" }
            logger.notice("\(directory.formingMessage)", metadata: metadata)
            pause = min(pause * 2, .seconds(300))
        }
    }

    /// Handles a new membership: updates the peer directory at once, and the data folder in the background.
    private var declared: @Sendable (ClusterMembership) -> Void {
        { [directory, runtime, folder, fatal, logger] membership in
            guard let cluster = directory.take(membership) else { return }
            let names = membership.members.map { "\($0.member.name)=\($0.role)" }.joined(separator: ",")
            logger.info("the membership has changed", metadata: ["members": "\(names)"])
            runtime.opening.run {
                do {
                    try folder.adopt(cluster)
                } catch {
                    fatal.fail(.storageFailed("\(error)"))
                }
            }
        }
    }

    /// Stores the members' newest starts whenever they change, and once more when cancelled.
    private func rememberStarts() async {
        var stored = starts.peers
        func store() {
            let known = directory.knownRuns
            guard known != stored else { return }
            stored = known
            runtime.opening.run { [starts, logger] in
                do {
                    try starts.store(known)
                } catch {
                    // Not fatal: the starts only serve to detect a copy of a member's folder.
                    logger.warning("could not store the members' start counters", metadata: ["why": "\(error)"])
                }
            }
        }
        for await _ in directory.changes() { store() }
        store()
    }

    private func departed(_ cluster: String) -> @Sendable () -> Void {
        { [fatal, removal = removal(from: cluster)] in fatal.fail(removal) }
    }

    private func removal(from cluster: String) -> ServerError {
        .refused(
            "\(directory.member.name) was removed from cluster \(cluster) and has nothing left to do; "
                + "to bring the node back, empty its data folder, start it with --join and add it")
    }
}

/// Returns when the task is cancelled, and not before.
func sleepUntilCancelled() async {
    let (stream, continuation) = AsyncStream.makeStream(of: Never.self)
    for await _ in stream {}
    withExtendedLifetime(continuation) {}
}
