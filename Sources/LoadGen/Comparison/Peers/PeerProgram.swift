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

    package var package: String {
        switch self {
        case .redis: "redis-server"
        case .etcd: "etcd-server"
        case .nats: "nats-server"
        case .rocksdb: "rocksdb-tools"
        case .fio: "fio"
        }
    }

    /// The program's path, or nil. Also searches the sbin folders, which a normal user's PATH omits.
    package var path: String? {
        let folders = (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map(String.init)
        return (folders + ["/usr/sbin", "/usr/local/sbin"]).lazy.map { "\($0)/\(rawValue)" }
            .first { FileManager.default.isExecutableFile(atPath: $0) }
    }

    /// Refuses to begin without a program.
    /// - Throws: `usage` with the packages to install.
    package static func check(_ programs: [PeerProgram], _ paths: [PeerProgram: String]) throws(LoadGenError) {
        let missing = programs.filter { paths[$0] == nil }
        guard !missing.isEmpty else { return }
        throw .usage(
            "missing: \(missing.map(\.rawValue).joined(separator: ", ")); install them (Debian: apt-get install "
                + "--no-install-recommends \(missing.map(\.package).joined(separator: " "))), stop the services that "
                + "came with them, or leave them out with --rows")
    }

    /// The first line of the program's `--version` output.
    static func version(_ path: String) -> String {
        let text = CommandCapture.run([path, "--version"])?.text ?? ""
        return text.split(separator: "\n").first.map(String.init) ?? "\(path), which does not say its version"
    }
}
