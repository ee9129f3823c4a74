// Stops a node that would ignore its cluster's users by accident. The data folder shows most such cases before the
// start. This service covers a node that learns of the users from its peers, because it is new or was away.
import AccessControl
package import Logging
package import ServerConfig
import ServiceLifecycle

/// Checks for users once, when a node that checks no credentials has caught up with the controller.
package struct UnguardedUsers: Service {
    private static let interval = Duration.milliseconds(20)

    private let settings: AccessSettings
    private let gate: ServiceGate
    private let logger: Logger

    package init(settings: AccessSettings, gate: ServiceGate, logger: Logger) {
        self.settings = settings
        self.gate = gate
        self.logger = logger
    }

    package func run() async throws {
        try? await cancelWhenGracefulShutdown {
            while gate.accessTable() == nil { try await Task.sleep(for: Self.interval) }
        }
        if gate.accessTable()?.wasBootstrapped == true {
            if settings.isOffByDefault { throw AccessSettings.usersWouldBeIgnored }
            logger.warning("--auth-mode off: the cluster has users, but this node serves anybody without credentials")
        }
        // A service that returns ends the node.
        try? await gracefulShutdown()
    }
}
