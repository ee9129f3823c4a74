// The settings of etcd's API, which shares the gRPC port.
import ArgumentParser

/// How a node serves etcd's clients.
package struct EtcdSettings: Hashable, Sendable {
    /// The release of etcd that the node reports. kubeadm 1.34 refuses one before 3.5.24, and the API server asks for
    /// the progress of watches only from 3.5.13 on.
    package var version: String = "3.5.24"
    /// The most entries in each list of a transaction (etcd's `--max-txn-ops`). A nested transaction gets the part of
    /// the limit that its parent has not used.
    package var operationsMax: Int = 128
    /// The largest request that can write (etcd's `--max-request-bytes`).
    package var writeBytesMax: Int = 1536 * 1024

    package init() {}

    /// - Parameter text: the checked value of a setting.
    init(_ text: (Setting) throws -> String?) rethrows {
        if let given = try text(.etcdVersion) { version = given }
        if let count = try text(.etcdTxnOperations).flatMap({ Int($0) }) { operationsMax = count }
        if let bytes = try text(.etcdRequestBytes).flatMap({ Int($0) }) { writeBytesMax = bytes }
    }

    /// The version without its patch level, as etcd reports that of its cluster.
    package var clusterVersion: String { version.split(separator: ".").prefix(2).joined(separator: ".") + ".0" }
}

extension Setting {
    static let etcdVersion: Setting = Setting(
        "etcd", "version", kind: .version, standard: EtcdSettings().version,
        help: "The version of etcd that the node reports to etcd's clients. It changes no other answer.")
    static let etcdTxnOperations: Setting = Setting(
        "etcd", "txn", "operations", kind: .number(1...16_384, unit: "operations"),
        standard: "\(EtcdSettings().operationsMax)",
        help: "The most comparisons, and the most operations per branch, in an etcd transaction (etcd's max-txn-ops).")
    static let etcdRequestBytes: Setting = Setting(
        "etcd", "request", "bytes", kind: .number(1024...16_777_216, unit: "bytes"),
        standard: "\(EtcdSettings().writeBytesMax)",
        help: "The largest etcd request that can write, in bytes (etcd's max-request-bytes).")

    static let ofEtcd: [Setting] = [etcdVersion, etcdTxnOperations, etcdRequestBytes]
}

/// The flags of ``Setting/ofEtcd``.
struct EtcdOptions: ParsableArguments {
    @Option(help: Setting.etcdVersion.flagHelp) var etcdVersion: String?
    @Option(help: Setting.etcdTxnOperations.flagHelp) var etcdTxnOperations: String?
    @Option(help: Setting.etcdRequestBytes.flagHelp) var etcdRequestBytes: String?

    var given: [(Setting, String?)] {
        [(.etcdVersion, etcdVersion), (.etcdTxnOperations, etcdTxnOperations), (.etcdRequestBytes, etcdRequestBytes)]
    }
}
