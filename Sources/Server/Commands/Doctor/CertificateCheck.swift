// The check of `Server doctor` for TLS. It must accept and refuse the same files as a starting node.
import Foundation
import FrontEndKit
import ServerConfig

extension DoctorFinding {
    /// Loads the node's certificate files, with a trial handshake. Nothing if the node has no TLS.
    static func certificates(of configuration: ServerConfiguration) -> [DoctorFinding] {
        guard let tls = configuration.tls else { return [] }
        do throws(ServerError) {
            let set = try NodeCertificates(tls, node: configuration.id).current
            let found = "for \(set.node), valid until \(set.expiry.ISO8601Format())"
            return [DoctorFinding(check: "certificate", found: found, verdict: .good)]
        } catch {
            return [DoctorFinding(check: "certificate", found: "not usable", verdict: .bad, remedy: error.description)]
        }
    }
}
