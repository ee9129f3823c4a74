// The programs of other projects that Strata is measured against, and Debian's packages that hold them.
import Foundation
import LabKit
package import LoadCore

package enum PeerProgram: String, CaseIterable, Sendable {
    case redis = "redis-server"
    case etcd
    case nats = "nats-server"
    case rocksdb = "db_bench"
    case fio
    case redisBenchmark = "redis-benchmark"
    case wrk
    case h2load

    package var package: String {
        switch self {
        case .redis, .nats, .fio, .wrk: rawValue
        case .etcd: "etcd-server"
        case .rocksdb: "rocksdb-tools"
        case .redisBenchmark: "redis-tools"
        case .h2load: "nghttp2-client"
        }
    }

    /// The names of its file, the preferred one first.
    private var names: [String] {
        switch self {
        case .redis: ["valkey-server", rawValue]
        case .rocksdb: ["rocksdb-bench", rawValue]
        default: [rawValue]
        }
    }

    /// The program's path, or nil.
    package var path: String? { path(environment: ProcessInfo.processInfo.environment) }

    /// Searches the folder of `Scripts/install-peers`, the PATH, and the sbin folders, which a user's PATH omits.
    func path(environment: [String: String]) -> String? {
        let installed =
            environment["LOADGEN_PEERS"].flatMap { $0.isEmpty ? nil : $0 }
            ?? environment["HOME"].map { $0 + "/.local/share/strata/peers" }
        var folders = installed.map { [$0 + "/bin"] } ?? []
        folders +=
            (environment["PATH"] ?? "").split(separator: ":").map(String.init) + ["/usr/sbin", "/usr/local/sbin"]
        return folders.flatMap { folder in names.map { "\(folder)/\($0)" } }
            .first { FileManager.default.isExecutableFile(atPath: $0) }
    }

    /// Checks that all `programs` were found.
    /// - Throws: `usage` with the packages to install.
    package static func check(_ programs: [PeerProgram], _ paths: [PeerProgram: String]) throws(LoadGenError) {
        let missing = programs.filter { paths[$0] == nil }
        guard !missing.isEmpty else { return }
        throw .usage(
            "missing: \(missing.map(\.rawValue).joined(separator: ", ")); install them (Debian: apt-get install "
                + "--no-install-recommends \(missing.map(\.package).joined(separator: " "))), stop the services that "
                + "came with them, or leave them out with --rows. Scripts/install-peers installs newer servers and "
                + "RocksDB")
    }

    /// The first line of the program's `--version` output.
    static func version(_ path: String) -> String {
        let text = CommandCapture.run([path, "--version"])?.text ?? ""
        return text.split(separator: "\n").first.map(String.init) ?? "\(path), which does not say its version"
    }
}
