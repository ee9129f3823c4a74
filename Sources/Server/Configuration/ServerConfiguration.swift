// A node's configuration, merged from the command line, the environment and the configuration file, in that order of
// precedence.
package import Cluster
package import FaultyIO
import Foundation
import IOBackend
package import Logging
import Memory
import ProcessLimits
package import Storage
import UserInput

/// The settings of one node. See `Setting` and Docs/Run/Configuration.md for allowed values and defaults.
package struct ServerConfiguration: Sendable {
    package var id: String?
    /// The address of the gRPC listener, for clients and for peers.
    package var address: ListenAddress
    /// Where peers and clients reach the listeners; see ``settleAddresses(isMember:)``.
    package var advertised: Advertised
    package var http: ListenAddress?
    package var resp: ListenAddress?
    package var peers: [ListenAddress]
    /// The peers that were given as `id=host:port`. For peer connections, that address replaces the advertised one.
    package var peerNames: [String: ListenAddress]
    /// The port of the framed TCP transport; 0 lets the kernel choose.
    package var peerPort: Int
    /// Wait to be added to the cluster of `peers`.
    package var isJoining: Bool
    /// The node's rack or zone, if it has one.
    package var rack: String?
    /// Nil without TLS.
    package var tls: TLSSettings?
    /// See ``checkExposure()``.
    package var allowsInsecureListen = false
    /// The items of `--host-names`; see ``acceptedHostNames``.
    private(set) var hostNames: [String] = []
    package var connectionLimits = ConnectionLimits()
    package var access = AccessSettings()
    package var kafka: KafkaSettings = KafkaSettings()
    package var etcd: EtcdSettings = EtcdSettings()
    package var runtimeOptions = RuntimeOptions()
    /// Whether the cluster shall keep old revisions of keys; nil leaves it as it is.
    package var keepsHistory: Bool?
    /// The compression of new files of the lsm engine.
    package var compression = BlockCompression.none
    /// The memory budget of the key-value store, and the size of each group of event loops.
    package var storeBytes = ResourceLimits.own.storeBytes
    package var threads = ResourceLimits.own.eventLoops(takesAll: false)
    /// The event loops of HTTP. Their number differs from `threads` only by default.
    package var httpThreads: Int = ResourceLimits.own.eventLoops(takesAll: true)
    /// Whether the loops of RESP may write and sync the log themselves, if the node has no peers.
    package var loopSyncs: Bool = true
    /// The node's memory budget: `--memory`, or the memory limit, or the machine's memory.
    package var memoryBytes: Int = Int(clamping: ResourceLimits.own.memoryLimitBytes ?? ResourceLimits.own.machineBytes)
    /// The most partitions that the node may hold; nil for no limit. Derived from the open-file limit, not configured.
    package var partitionsMax: Int?
    /// Nanoseconds after which a log write that is not done counts as a stuck disk.
    package let storageStallLimit = AdjustableLimit(500_000_000)
    package var timing = PeerTiming()
    package var snapshots = SnapshotSettings()
    /// The highest feature level that this node lets the cluster reach.
    package var featureLevel = FeatureLevel.supported
    /// Injected disk faults. The last one is the layer nearest to the node.
    package var faults: [DiskFault]
    /// The data folder; see ``settleStoredData(on:)``.
    package var data: String
    let isDataGiven: Bool
    let isEngineGiven: Bool
    package var logLevel: Logger.Level
    package var logFormat = LogFormat.text
    /// The folder of benchmark reports that the console offers.
    package var consoleReports: String?
    /// Nil: nothing is traced.
    package var traceFile: String?
    /// One in this many requests without a trace context starts a trace; 0 means none.
    package var traceSampling: UInt64 = 1000

    init(_ settings: EffectiveSettings) throws {
        func text(_ setting: Setting) throws(ServerError) -> String? {
            guard let text = settings.given(setting)?.text else { return nil }
            do throws(InputError) {
                return try setting.parse(text)
            } catch {
                throw .configuration(setting.refusal(of: text, because: error))
            }
        }
        let id = try text(.id)
        self.id = id
        let address = try text(.address).map { try ListenAddress(parsing: $0) }
        self.address = address ?? ListenAddress(host: ListenAddress.loopback, port: 9092)
        advertised = Advertised(items: Setting.items(try text(.advertise) ?? "")) ?? Advertised()
        let own = [self.address, advertised.address(of: .grpc, bound: self.address)]
        let entries = Setting.items(try text(.peers) ?? "")
        var peers: [ListenAddress] = []
        var peerNames: [String: ListenAddress] = [:]
        for entry in entries {
            let parts = entry.split(separator: "=", maxSplits: 1).map(String.init)
            let peer = try ListenAddress(parsing: parts.last ?? "")
            // All nodes may share one list, so skip this node's own entry.
            if own.contains(peer) || parts.count == 2 && parts[0] == id { continue }
            peers.append(peer)
            if parts.count == 2 { peerNames[parts[0]] = peer }
        }
        if !entries.isEmpty, address == nil {
            throw ServerError.configuration("--peers needs --address: the address at which the others reach this node")
        }
        if !entries.isEmpty { try Self.check(port: self.address) }
        if Set(peers).count != peers.count {
            throw ServerError.configuration("--peers names an address twice; name each of the others once")
        }
        self.peers = peers
        self.peerNames = peerNames
        isJoining = try text(.join) == "true"
        if isJoining, peers.isEmpty {
            throw ServerError.configuration("--join needs --peers: some members of the cluster to join")
        }
        rack = try text(.rack)
        let tlsSettings = try TLSSettings(text)
        tls = tlsSettings
        if tlsSettings == nil { try Self.refuseTLSSchemes(text) }
        allowsInsecureListen = try text(.insecureListen) == "true"
        hostNames = Setting.items(try text(.hostNames) ?? "")
        connectionLimits = try ConnectionLimits(text)
        peerPort = try text(.peerPort).flatMap { Int($0) } ?? 0
        // A member of a cluster opens only the listeners that it was given, so that three fit on one host.
        let alone = entries.isEmpty
        http =
            try text(.http).map { try ListenAddress(parsing: $0) }
            ?? (alone ? ListenAddress(host: ListenAddress.loopback, port: 8080) : nil)
        resp =
            try text(.resp).map { try ListenAddress(parsing: $0) }
            ?? (alone ? ListenAddress(host: ListenAddress.loopback, port: 6379) : nil)
        faults = Setting.items(try text(.fault) ?? "").compactMap { DiskFault(parsing: $0) }
        data = try text(.data) ?? id.map { "\(Self.defaultFolder)/\($0)" } ?? Self.defaultFolder
        (isDataGiven, isEngineGiven) = (settings.given(.data) != nil, settings.given(.engine) != nil)
        logLevel = try text(.logLevel).flatMap { Logger.Level(rawValue: $0) } ?? .info
        if let word = try text(.logFormat) { logFormat = .init(rawValue: word) ?? logFormat }
        consoleReports = try text(.consoleReports)
        access = try AccessSettings(text, tls: tls?.mode, data: data)
        kafka = try KafkaSettings(text)
        etcd = try EtcdSettings(text)
        try readTracing(text)
        try readReplication(text)
        try readRuntimeOptions(text)
        try readHistory(text)
        try readMemory(text)
    }

    private mutating func readTracing(_ text: (Setting) throws -> String?) rethrows {
        traceFile = try text(.traceFile)
        if let number = try text(.traceSampling).flatMap({ UInt64($0) }) { traceSampling = number }
    }

    private mutating func readMemory(_ text: (Setting) throws -> String?) throws {
        let given = try text(.memory).flatMap { Int($0) }
        if let given { (memoryBytes, storeBytes) = (given, max(ResourceLimits.storeBytesMin, given / 4)) }
        if let bytes = try text(.storeMemory).flatMap({ Int($0) }) { storeBytes = bytes }
        if let given, storeBytes >= given {
            throw ServerError.configuration("--store-memory is a part of --memory; lower it, or raise --memory")
        }
    }

    private mutating func readHistory(_ text: (Setting) throws -> String?) throws {
        keepsHistory = try text(.history).map { $0 == "on" }
        if keepsHistory == true, runtimeOptions.engine != .lsm {
            throw ServerError.configuration("--history on needs --engine lsm: the hash log keeps no order of keys")
        }
    }

    private mutating func readReplication(_ text: (Setting) throws -> String?) throws {
        if let number = try text(.stallLimit).flatMap({ UInt64($0) }) { storageStallLimit.value = number * 1_000_000 }
        if let number = try text(.heartbeatInterval).flatMap({ Int($0) }) { timing.heartbeatMilliseconds = number }
        if let number = try text(.electionTimeout).flatMap({ Int($0) }) { timing.electionMilliseconds = number }
        if let problem = timing.problem { throw ServerError.configuration(problem) }
        if let bytes = try text(.logRetained).flatMap({ UInt64($0) }) { snapshots.logRetainedBytes = bytes }
        if let bytes = try text(.snapshotRate).flatMap({ UInt64($0) }) { snapshots.bytesPerSecond.value = bytes }
        if let bytes = try text(.scrubRate).flatMap({ UInt64($0) }) { snapshots.scrubBytesPerSecond.value = bytes }
        if let level = try text(.featureLevel).flatMap({ UInt64($0) }) {
            featureLevel = min(UInt32(clamping: level), featureLevel)
        }
    }

    /// A node without certificates must not speak plain text at an address that was written with `https://`.
    private static func refuseTLSSchemes(_ text: (Setting) throws -> String?) throws {
        for setting in [Setting.address, .http, .resp, .peers] {
            for item in Setting.items(try text(setting) ?? "") {
                guard TypedValue.endpoint(String(item.split(separator: "=").last ?? "")).isTLS == true else { continue }
                throw ServerError.configuration(
                    "\(setting.flag) \(TypedValue.quoted(item)) asks for TLS; give --tls-certificate, --tls-key and "
                        + "--tls-authority, or leave out the scheme")
            }
        }
    }

    private mutating func readRuntimeOptions(_ text: (Setting) throws -> String?) rethrows {
        // `text` has already checked each word against the table of settings.
        if let word = try text(.transport) {
            runtimeOptions.transport = .init(rawValue: word) ?? runtimeOptions.transport
        }
        if let word = try text(.engine) { runtimeOptions.engine = .init(rawValue: word) ?? runtimeOptions.engine }
        if let word = try text(.compression) { compression = .init(name: word) ?? compression }
        if let word = try text(.io) { runtimeOptions.io = .init(rawValue: word) ?? runtimeOptions.io }
        if let word = try text(.allocator) {
            runtimeOptions.allocator = .init(rawValue: word) ?? runtimeOptions.allocator
        }
        let hasGRPCPeers = !peers.isEmpty && runtimeOptions.transport != .tcp
        threads = ResourceLimits.own.eventLoops(takesAll: hasGRPCPeers)
        if let count = try text(.threads).flatMap({ Int($0) }) { (threads, httpThreads) = (count, count) }
        loopSyncs = try text(.loopSync) != "off"
        if let word = try text(.leases) { runtimeOptions.leases = .init(rawValue: word) ?? runtimeOptions.leases }
    }
}

// MARK: - Limits of a running node

extension ServerConfiguration {
    /// A new budget of the configured size. A node has one.
    package func makeMemoryBudget() -> MemoryBudget { MemoryBudget(totalBytes: memoryBytes, storeBytes: storeBytes) }

    /// Whether `--memory` is more than the kernel would let the node take.
    package var exceedsMemoryLimit: Bool {
        memoryBytes > ResourceLimits.own.memoryLimitBytes ?? ResourceLimits.own.machineBytes
    }

    /// Fits the options of the lsm engine into ``storeBytes``. Its three memtables leave over half to the cache.
    package func limitMemory(of options: inout LSMOptions) {
        options.memoryBudgetBytes = storeBytes
        options.memtableBytes = min(options.memtableBytes, storeBytes / 8)
    }

    /// Adopts the limits that can change while the node runs.
    package func adoptLimits(of newer: ServerConfiguration) {
        storageStallLimit.value = newer.storageStallLimit.value
        snapshots.bytesPerSecond.value = newer.snapshots.bytesPerSecond.value
        snapshots.scrubBytesPerSecond.value = newer.snapshots.scrubBytesPerSecond.value
    }
}

// MARK: - Advertised addresses

extension ServerConfiguration {
    /// Chooses the advertised host of a cluster member that listens on a wildcard and has no `--advertise`.
    ///
    /// Uses the entry of `--peers` that resolves to this machine, or else the interface that routes to the peers. Call
    /// it before any address is advertised. May block on the resolver.
    ///
    /// A single node keeps the wildcard: its clients keep using the address that they connected to.
    /// - Returns: the chosen address; nil if no choice was needed.
    package mutating func settleAddresses(isMember: Bool) throws(ServerError) -> ListenAddress? {
        guard isMember else { return nil }
        try Self.check(port: address)
        if advertised.address(of: .grpc, bound: address).isDialable { return nil }
        if let own = peers.first(where: { $0.port == address.port && ResolvedAddress.isOwn($0.host) }) {
            peers.removeAll { $0 == own }
            peerNames = peerNames.filter { $0.value != own }
            advertised.host = own.host
        } else {
            advertised.host = ReachableHost.find(towards: peers, wildcard: address.host)
        }
        return advertised.address(of: .grpc, bound: address)
    }

    /// The advertised addresses of the open listeners, for `/status`. Omits addresses that can't be dialed.
    package var advertisedAddresses: [(listener: String, address: String)] {
        [(Advertised.Listener.grpc, address), (.http, http), (.resp, resp)].compactMap { listener, bound in
            guard let told = bound.map({ advertised.address(of: listener, bound: $0) }), told.isDialable else {
                return nil
            }
            return (listener.rawValue, told.description)
        }
    }

    /// Throws if a listener can't be bound. Runs before the node creates anything. Checks the peer port only if it is
    /// fixed and peers are configured.
    /// - Parameter mayBeInUse: accepts ports that are held, as they are while the node runs.
    package func checkListeners(mayBeInUse: Bool = false) throws(CommandError) {
        let peer =
            peerPort != 0 && !peers.isEmpty ? ListenAddress(host: address.host, port: peerPort) : nil
        let listeners: [(name: String, option: String, address: ListenAddress?)] = [
            ("gRPC", "--address", address), ("HTTP", "--http", http), ("RESP", "--resp", resp),
            ("peer", "--peer-port", peer),
        ]
        var taken: [(name: String, address: ListenAddress)] = []
        for (name, option, bound) in listeners {
            guard let bound else { continue }
            try bound.checkListener(name, option: option, mayBeInUse: mayBeInUse)
            // Only the framed transport opens the peer port.
            if name == "peer", runtimeOptions.transport != .tcp { continue }
            if let other = taken.first(where: { $0.address.overlaps(bound) })?.name {
                throw .failed(
                    "the \(name) listener can't use \(bound): the \(other) listener has that port; "
                        + "give another address with \(option)")
            }
            taken.append((name, bound))
        }
    }

    private static func check(port address: ListenAddress) throws(ServerError) {
        if address.port != 0 { return }
        throw .configuration(
            "--address \(address) lets the kernel choose a port, which peers could not know; give a fixed port")
    }
}
