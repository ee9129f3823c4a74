// Maps paths and methods to handlers and permissions. A route that names a key must check that key in its handler: the
// table knows only the kind of resource.
import FrontEndKit
import HTTPTypes
package import Hummingbird

extension HTTPRoutes {
    package typealias Answer = @Sendable (Request, HTTPRequestContext) async throws -> Response

    /// HEAD is answered as GET is; the connection's handler leaves the body out.
    /// - Parameter more: adds the routes of other parts of the server.
    func responder(adding more: (HTTPRouteTable) -> Void = { _ in }) -> RouterResponder<HTTPRequestContext> {
        let table = HTTPRouteTable(operations: operations, authenticator: authenticator)
        let monitor = HTTPAccess.operation(.describeCluster)
        let manager = HTTPAccess.operation(.manageCluster)
        addKeyRoutes(to: table)
        KeyspaceRoutes(layer: layer, operations: operations.keys, streams: watchStreams).add(to: table)
        table.add("/status", operations.status, [([.get, .head], monitor, { _, _ in status() })])
        table.add("/health", operations.status, [([.get, .head], .anybody, health)])
        table.add("/readyz", operations.status, [([.get, .head], .anybody, readiness)])
        table.add("/healthz", operations.status, [([.get, .head], .anybody, { _, _ in liveness() })])
        table.add("/metrics", operations.status, [([.get, .head], monitor, { _, _ in exposition() })])
        table.add("/hash", operations.admin, [([.get, .head], .operation(.hashState), stateHash)])
        table.add("/cluster", operations.admin, [([.get, .head], monitor, overview)])
        table.add("/cluster/members", operations.admin, [([.post], manager, declareMember)])
        table.add("/cluster/members/{name}", operations.admin, [([.delete], manager, removeMember)])
        table.add("/cluster/transfer", operations.admin, [([.post], manager, transferLeadership)])
        table.add(
            "/cluster/throttle", operations.admin,
            [([.post], manager, throttleMoves), ([.delete], manager, resetThrottle)])
        more(table)
        return table.responder()
    }
}
