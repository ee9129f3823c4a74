// Makes a node's authenticator from its configuration. A node that was told to keep an audit log must never start with
// a path that it can't write, unless the reason is a full disk.
import AccessControl
package import Cluster
package import FrontEndKit
package import Logging
import PeerNetworking
package import ServerConfig

extension Authenticator {
    /// The authenticator over a node's users and members. The node must run its ``audit`` as a service.
    package static func ofNode(
        _ configuration: ServerConfiguration, gate: ServiceGate, inbox: HostInbox, connections: ConnectionGate,
        logger: Logger
    ) throws -> Authenticator {
        var settings = configuration.access
        settings.hostNames = configuration.acceptedHostNames
        if settings.mode == .optional {
            logger.warning("a caller without credentials may do everything; switch to --auth-mode require")
        }
        let audit = try settings.auditFile.map { try AuditLog(path: $0, logger: logger) }
        connections.reportRefusals(to: audit)
        let lease = UsersLease(
            inbox: inbox, version: { gate.accessTable()?.version ?? 0 },
            hasPeers: { gate.directory.cluster?.membership.members.count != 1 })
        return Authenticator(
            settings, connections: connections, audit: audit,
            table: { gate.accessTable() }, lease: lease,
            isMember: { gate.directory.cluster?.membership.member(named: $0) != nil })
    }
}
