// The table of a node's settings: name, allowed values and purpose. Flags, environment and configuration file are
// checked against it, and a test compares Docs/Run/Configuration.md with it. An invalid value must never be ignored: a
// node that ignores a wrong `peers` forms a cluster of its own.
import Cluster
import FaultyIO
import IOBackend
import Logging
import Memory
import ProcessLimits
import Storage
package import UserInput

/// One setting of a node.
package struct Setting: Hashable, Sendable {
    /// What a value must be.
    package enum Kind: Hashable, Sendable {
        /// A path, which may begin with `~`.
        case text
        /// A node's name.
        case name
        case address
        /// Addresses of other nodes, bare or as `name=host:port`.
        case peers
        /// See ``Advertised``.
        case advertised
        /// Domain names, without ports.
        case hostNames
        case flag
        /// One of the given words.
        case word([String])
        case number(ClosedRange<UInt64>, unit: String)
        case faults
        /// Three numbers with dots between them.
        case version
    }

    /// Nested names in the file, below `strata`.
    package let path: [String]
    package let kind: Kind
    /// Describes the default.
    package let standard: String
    /// SIGHUP changes it while the node runs.
    package let isReloadable: Bool
    package let help: String
    /// Ends the message about a value that is not allowed.
    private let advice: String?

    init(
        _ path: String..., kind: Kind, standard: String, isReloadable: Bool = false, help: String, advice: String? = nil
    ) {
        (self.path, self.kind, self.standard, self.help) = (path, kind, standard, help)
        (self.isReloadable, self.advice) = (isReloadable, advice)
    }

    /// Whether the value must never be shown. Derived from the name, so that nobody can forget to declare it.
    package var isSecret: Bool { ["password", "secret", "token"].contains(path.last) }

    /// `strata.peer.port`.
    package var key: String { "strata." + name }
    /// `peer.port`.
    package var name: String { path.joined(separator: ".") }
    /// `STRATA_PEER_PORT`.
    var variable: String { "STRATA_" + path.joined(separator: "_").uppercased() }
    /// `--peer-port`.
    package var flag: String { "--" + path.joined(separator: "-") }

    /// The option `--config` from the environment; the file can't name itself.
    static let fileVariable = "STRATA_CONFIG"
    /// The variables of client commands, which a node ignores.
    static let clientVariables: [String] = [
        "STRATA_ENDPOINT", "STRATA_TLS", "STRATA_CA_FILE", "STRATA_CERT_FILE", "STRATA_KEY_FILE", "STRATA_USER",
        "STRATA_PASSWORD_FILE", "STRATA_TOKEN_FILE",
    ]
    /// The variables of Package.swift, which a node ignores. Build systems often set them for a whole job.
    static let buildVariables: [String] = ["STRATA_COMMIT", "STRATA_BENCHMARKS", "STRATA_DOCS"]

    package static let id = Setting(
        "id", kind: .name, standard: "stored, or made up",
        help: "The node's name. Without it, the node uses the name in its certificate or data folder, or generates one."
    )
    package static let address = Setting(
        "address", kind: .address, standard: "127.0.0.1:9092",
        help: "Where gRPC and Kafka's protocol listen, for clients and peers: host:port, or :port for loopback.")
    static let advertise = Setting(
        "advertise", kind: .advertised, standard: "the address",
        help:
            "The address that peers and clients connect to, if it differs from --address: a host, or the host:port "
            + "of gRPC. For the other listeners, add http=, resp= or peers=host:port.")
    package static let port = Setting(
        "port", kind: .number(0...65_535, unit: "port"), standard: "9092", help: "Short for --address 127.0.0.1:<port>."
    )
    package static let http = Setting(
        "http", kind: .address, standard: "127.0.0.1:8080; off with peers",
        help: "Where HTTP listens: host:port or :port.")
    package static let resp = Setting(
        "resp", kind: .address, standard: "127.0.0.1:6379; off with peers",
        help: "Where RESP (the Redis protocol) listens: host:port or :port.")
    package static let peers = Setting(
        "peers", kind: .peers, standard: "none: a cluster of one",
        help: "gRPC addresses of the other nodes, separated by commas. id=host:port overrides the address that the "
            + "node with this id advertises."
    )
    package static let peerPort = Setting(
        "peer", "port", kind: .number(0...65_535, unit: "port"), standard: "0: any free one",
        help: "The port of the tcp transport between nodes. Peers learn it when they connect.")
    package static let join = Setting(
        "join", kind: .flag, standard: "false",
        help: "Wait to be added to the existing cluster of --peers, instead of forming a new cluster with them.")
    package static let transport = Setting(
        "transport", kind: .words(PeerTransportKind.self), standard: "tcp",
        help: "The transport between nodes: tcp (framed, faster) or grpc.")
    package static let engine = Setting(
        "engine", kind: .words(StorageEngineKind.self), standard: "lsm",
        help: "The storage engine for keys: lsm or hashlog. An existing data folder keeps its engine.")
    static let history: Setting = Setting(
        "history", kind: .word(["off", "on"]), standard: "as the cluster has it; off at first",
        help: "Whether old revisions of keys are kept, for reads and watches from the past: off or on; the same on all "
            + "nodes.")
    package static let compression = Setting(
        "compression", kind: .word(BlockCompression.allCases.map(\.name)), standard: "none",
        help: "Compression of the lsm engine's files: none, lz4 (fast) or zstd (smaller); older files stay as they are."
    )
    package static let io = Setting(
        "io", kind: .words(IOBackendKind.self), standard: "posix", help: "The disk I/O backend: posix, uring or auto.")
    package static let allocator = Setting(
        "allocator", kind: .words(AllocatorKind.self), standard: "arena",
        help: "The store's memory allocator: arena, jemalloc or system.")
    static let memory: Setting = Setting(
        "memory", kind: .number(UInt64(ResourceLimits.memoryBytesMin)...UInt64(Int64.max), unit: "bytes"),
        standard: "the memory limit; without one the machine's memory",
        help: "Bytes of memory for the whole node. Requests, answers, logs and the store share them.")
    static let storeMemory = Setting(
        "store", "memory", kind: .number(UInt64(ResourceLimits.storeBytesMin)...UInt64(Int64.max), unit: "bytes"),
        standard: "a quarter of --memory or of the memory limit; without either 536870912",
        help: "Bytes of memory for the key-value store's memtables, indexes and cached blocks.")
    static let threads = Setting(
        "threads", kind: .number(1...1024, unit: "threads"),
        standard: "one less than the processors that it may use; all for HTTP, and with peers over gRPC",
        help: "Threads in each group of event loops: for gRPC and Kafka, for peers, and for RESP and HTTP. The default "
            + "leaves one processor free, except for HTTP and on a node with peers and --transport grpc.")
    static let loopSync: Setting = Setting(
        "loop", "sync", kind: .word(["on", "off"]), standard: "on",
        help: "Whether, on a single node, RESP's event loops write and sync the log themselves while the disk is fast. "
            + "on is faster; with off, a stalled disk never delays RESP's reads.")
    package static let leases = Setting(
        "leases", kind: .words(LeaseMode.self), standard: "off",
        help: "Whether a leader answers reads with consistency=lease without asking its followers: off or on; the same "
            + "on all nodes.")
    static let stallLimit = Setting(
        "stall", "limit", kind: .number(50...60_000, unit: "milliseconds"), standard: "500", isReloadable: true,
        help:
            "Milliseconds after which an unfinished log write counts as a stuck disk, and the node stops leading.")
    static let heartbeatInterval = Setting(
        "heartbeat", "interval", kind: .number(10...10_000, unit: "milliseconds"), standard: "50",
        help: "Milliseconds between two heartbeats of a leader; the same on all nodes.")
    static let electionTimeout = Setting(
        "election", "timeout", kind: .number(50...60_000, unit: "milliseconds"), standard: "150",
        help: "Milliseconds without contact with the leader before an election starts: at least 3 heartbeat intervals, "
            + "and the same on all nodes. The node raises it on a slow network.")
    static let logRetained = Setting(
        "log", "retained", kind: .number(1...UInt64(Int64.max), unit: "bytes"), standard: "268435456",
        help: "Bytes of the key-value group's log that are kept for lagging nodes.")
    static let snapshotRate = Setting(
        "snapshot", "rate", kind: .number(1...UInt64(Int64.max), unit: "bytes a second"), standard: "134217728",
        isReloadable: true,
        help: "Bytes a second at which each group sends snapshots to nodes that lag too far.")
    static let scrubRate = Setting(
        "scrub", "rate", kind: .number(0...UInt64(Int64.max), unit: "bytes a second"), standard: "8388608",
        isReloadable: true,
        help: "Bytes a second at which the node reads its files to find damage early; 0 turns that off.")
    package static let featureLevel = Setting(
        "feature", "level", kind: .number(UInt64(FeatureLevel.oldest)...UInt64(Int64.max), unit: "level"),
        standard: "the newest it knows",
        help: "The highest feature level that this node lets the cluster reach. During an upgrade, keep the old level "
            + "for as long as you may want to go back to the earlier version.",
        advice: "to upgrade a cluster below level \(FeatureLevel.oldest), \(FeatureLevel.upgradeAdvice)")
    package static let fault = Setting(
        "fault", kind: .faults, standard: "none",
        help: "For experiments: disk faults to inject, such as power-loss (kill -9 then loses unsynced writes).")
    package static let data = Setting(
        "data", kind: .text, standard: "data, or data/<id>", help: "The data folder.")
    package static let logLevel = Setting(
        "log", "level", kind: .word(Logger.Level.allCases.map(\.rawValue)), standard: "info", isReloadable: true,
        help: "The lowest level that is logged: trace, debug, info, notice, warning, error or critical.")
    package static let logFormat = Setting(
        "log", "format", kind: .words(LogFormat.self), standard: "text",
        help: "The log format: text, or json for programs.")
    package static let traceFile = Setting(
        "trace", "file", kind: .text, standard: "none: no traces",
        help: "Where spans of requests are written, as lines of OTLP JSON.")
    package static let traceSampling = Setting(
        "trace", "sampling", kind: .number(0...UInt64(Int64.max), unit: "requests"), standard: "1000",
        help: "Of the requests without a traceparent header, trace one in this many; 0: none.")

    package static let rack = Setting(
        "rack", kind: .name, standard: "none",
        help: "The node's failure domain, such as a rack or a zone: a partition's replicas go to different domains.")

    package static let all: [Setting] =
        [
            id, address, advertise, port, http, resp, peers, peerPort, join, rack, transport, engine, history,
            compression, io, allocator, memory, storeMemory, threads,
            loopSync, leases,
            stallLimit, heartbeatInterval, electionTimeout, logRetained, snapshotRate, scrubRate, featureLevel, fault,
            data,
            logLevel, logFormat, traceFile, traceSampling, consoleReports,
        ] + ofKafka + ofEtcd + ofListeners + ofAccess
}

extension Setting.Kind {
    fileprivate static func words<Word: RawRepresentable & CaseIterable>(_ type: Word.Type) -> Setting.Kind
    where Word.RawValue == String {
        .word(type.allCases.map(\.rawValue))
    }
}

// MARK: - Values

extension Setting {
    /// What a value must be, in words.
    var expectation: String {
        switch kind {
        case .text: "a string that is not empty"
        case .name: "1 to 64 letters, digits, '.', '_' or '-'"
        case .address: "an address: host:port, or :port for loopback"
        case .peers:
            "addresses of other nodes, each host:port or id=host:port: a list of strings, or one string with commas"
        case .advertised:
            "host:port or a host, and <listener>=host:port for "
                + Advertised.Listener.allCases.map(\.rawValue).joined(separator: ", ")
                + ": a list of strings, or one string with commas"
        case .hostNames: "host names without scheme or port: a list of strings, or one string with commas"
        case .flag: "true or false"
        case .version: "a version such as 3.5.24"
        case .word(let words): "one of " + words.joined(separator: ", ")
        case .number(let range, let unit):
            "a whole number from \(range.lowerBound) to \(range.upperBound)" + (unit == "port" ? "" : " (\(unit))")
        case .faults:
            "some of " + DiskFault.Kind.allCases.map(\.rawValue).joined(separator: ", ")
                + ", some with an optional =<number>: a list of strings, or one string with commas"
        }
    }

    /// Returns the error message for a value in its plain form; nil if the value is usable.
    package func problem(with text: String) -> String? {
        isUsable(text) ? nil : "\(TypedValue.quoted(text)) is not usable as \(flag); \(expectation) is expected"
    }

    /// Converts a value as people type it to its plain form: `1s` to `1000`, `WARN` to `warning`. The plain form
    /// converts to itself.
    /// - Throws: what is expected, after the cause if one is known.
    package func parse(_ typed: String) throws(InputError) -> String {
        let text: String
        do throws(InputError) {
            text = try plainForm(of: typed)
        } catch {
            throw InputError("\(error); \(expectation) is expected")
        }
        guard isUsable(text) else {
            let ending = advice.map { "; \($0)" } ?? ""
            throw InputError("\(expectation) is expected\(ending)")
        }
        return text
    }

    /// The error message for a value that ``parse(_:)`` has refused.
    func refusal(of typed: String, because error: InputError) -> String {
        "\(TypedValue.quoted(typed)) is not usable as \(flag); \(error)"
    }

    private func plainForm(of typed: String) throws(InputError) -> String {
        let text = TypedValue.trimmed(typed)
        switch kind {
        case .text: return try TypedValue.path(typed)
        case .name, .address, .peers, .advertised, .hostNames, .version: return text
        case .faults: return TypedValue.word(text)
        case .flag: return (try? TypedValue.flag(text)).map { "\($0)" } ?? text
        case .word(let words): return TypedValue.choice(text, among: words) ?? text
        case .number(_, let unit):
            if unit == "port" { return text }
            if unit == "milliseconds" { return String(try TypedValue.whole(text, of: .milliseconds(1))) }
            let isRate = unit.hasSuffix(" a second") && text.lowercased().hasSuffix("/s")
            let amount = isRate ? String(text.dropLast(2)) : text
            if unit.hasPrefix("bytes") { return String(try TypedValue.bytes(amount)) }
            return String(try TypedValue.count(amount))
        }
    }

    private func isUsable(_ text: String) -> Bool {
        switch kind {
        case .text: !text.isEmpty && !text.utf8.contains(0)
        case .name: Self.isName(text)
        case .address: (try? ListenAddress(parsing: text)) != nil
        case .peers: Self.items(text).allSatisfy(Self.isPeer)
        case .advertised: Advertised(items: Self.items(text)) != nil
        case .hostNames: Self.items(text).allSatisfy(Self.isHostName)
        case .flag: text == "true" || text == "false"
        case .word(let words): words.contains(text)
        case .version: Self.isVersion(text)
        case .number(let range, _):
            text.utf8.allSatisfy { (0x30...0x39).contains($0) } && UInt64(text).map { range.contains($0) } ?? false
        case .faults: Self.items(text).allSatisfy { DiskFault(parsing: $0) != nil }
        }
    }

    /// Splits a text at commas, and trims each item and both sides of its `=`. A blank text has no items. An empty item
    /// stays, because it is often an unset variable where a peer should be.
    static func items(_ text: String) -> [String] {
        let items = text.split(separator: ",", omittingEmptySubsequences: false).map { item in
            item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .map { TypedValue.trimmed(String($0)) }.joined(separator: "=")
        }
        return items == [""] ? [] : items
    }

    private static func isPeer(_ item: String) -> Bool {
        let parts = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = parts.last, (try? ListenAddress(parsing: String(address))) != nil else { return false }
        return parts.count == 1 || isName(String(parts[0]))
    }

    private static func isHostName(_ text: String) -> Bool {
        text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { isName(String($0)) }
    }

    /// Clients parse the version as a semantic version, whose numbers have no sign and no leading zero.
    private static func isVersion(_ text: String) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 3 && parts.allSatisfy { part in UInt16(part).map { String($0) } == String(part) }
    }

    private static func isName(_ text: String) -> Bool {
        let allowed = text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        return allowed && (1...64).contains(text.utf8.count)
    }
}
