// What each path of the HTTP front end does:
//
//   /get, /set, /put, /delete, /increment, /session: KeyRoute.swift
//   /v1 and below: Keyspace/KeyspaceRoutes.swift
//   GET       /status  /metrics
//   GET       /healthz                         200 as long as the process can answer
//   GET       /health                          200 while the node serves, 503 and the reason while it does not
//   GET       /readyz                          the same, but also 503 until the node has caught up after its start
//   GET       /hash     ?group=kv[&index=N]    {"group","applied","hash",...}; see HTTPRoutes+Hash
//   /cluster and below: HTTPRoutes+Cluster.swift
//
// These paths allow HEAD wherever GET is read-only, so not on `/put`. A route must never report success before the
// store does. A route that reads its query or its body refuses unknown names there. A route that changes something
// checks both.
import BuildInfo
package import Cluster
import Foundation
import FrontEndKit
import HTTPTypes
package import Hummingbird
import NIOCore
package import ServerConfig
import StrataNode

/// The request handlers. They keep no state of their own. HTTPRoutes+Table.swift maps paths and methods to them.
package struct HTTPRoutes: Sendable {
    static let bodyBytesMax = HTTPBody.bytesMax

    let layer: RequestLayer
    package let node: any NodeStatusService
    let hashes: ServiceAdmission<ServiceHandle<any StateHashService>>
    let cluster: ServiceAdmission<any ClusterReports>
    let metrics: @Sendable () -> String
    package let operations: HTTPOperations
    let authenticator: Authenticator
    /// Where clients reach this node, by listener.
    package let addresses: [(listener: String, address: String)]
    package let exposure: Exposure?
    let watchStreams: HTTPWatches

    init(
        layer: RequestLayer, node: any NodeStatusService, hashes: ServiceHandle<any StateHashService>,
        cluster: any ClusterReports, metrics: @escaping @Sendable () -> String,
        operations: HTTPOperations, authenticator: Authenticator,
        addresses: [(listener: String, address: String)] = [], exposure: Exposure? = nil,
        watchStreams: HTTPWatches
    ) {
        self.watchStreams = watchStreams
        self.addresses = addresses
        self.exposure = exposure
        self.layer = layer
        self.node = node
        self.hashes = ServiceAdmission(to: hashes)
        self.cluster = ServiceAdmission(to: cluster)
        self.metrics = metrics
        self.authenticator = authenticator
        self.operations = operations
    }
}

// MARK: - The node

extension HTTPRoutes {
    package func status() -> Response {
        let status = node.status()
        var body = JSONText()
        body.write("nodeId", status.nodeID)
        body.write("state", status.state)
        body.write("term", status.term)
        body.write("commitIndex", status.commitIndex)
        body.write("logLength", status.logLength)
        body.write("leader", status.leader?.name ?? "")
        body.write("isLeader", status.isLeader)
        body.write("version", StrataVersion.number)
        body.write("commit", StrataVersion.commit)
        body.write("featureLevel", UInt64(status.featureLevel))
        body.write("disk", status.disk.rawValue)
        exposure?.write(to: &body)
        if !addresses.isEmpty {
            body.write(
                "addresses",
                addresses.map { entry in
                    var element = JSONText()
                    element.write("listener", entry.listener)
                    element.write("address", entry.address)
                    return element
                })
        }
        if !status.outages.isEmpty {
            body.write("unavailableGroups", status.outages.map { Self.json($0) })
        }
        return .json(.ok, body.finished())
    }

    private static func json(_ outage: GroupOutage) -> JSONText {
        var element = JSONText()
        element.write("group", outage.group.description)
        element.write("name", outage.name)
        element.write("reason", outage.reason)
        element.write("isRetried", outage.isRetried)
        return element
    }

    /// Reports only that the process answers, so that a node that waits for its peers is not restarted.
    func liveness() -> Response {
        var body = JSONText()
        body.write("status", "ok")
        return .json(.ok, body.finished())
    }

    func health(_ request: Request, _ context: HTTPRequestContext) async -> Response {
        let status = node.status()
        return await verdict(status.isHealthy, because: status.problem, request, context)
    }

    func readiness(_ request: Request, _ context: HTTPRequestContext) async -> Response {
        let status = node.status()
        return await verdict(status.isReady, because: status.isHealthy ? status.lag : status.problem, request, context)
    }

    /// The reason names nodes and groups, so only a caller who may read the cluster gets it.
    private func verdict(
        _ isGood: Bool, because problem: String?, _ request: Request, _ context: HTTPRequestContext
    ) async -> Response {
        var body = JSONText()
        body.write("status", isGood ? "ok" : "unavailable")
        if !isGood, await authenticator.mayReadCluster(request, context) {
            body.write("error", problem ?? "the node knows no leader; try again")
        }
        return .json(isGood ? .ok : .serviceUnavailable, body.finished())
    }

    package func exposition() -> Response {
        Response(
            status: .ok, headers: [.contentType: "text/plain; version=0.0.4; charset=utf-8"],
            body: .init(byteBuffer: ByteBuffer(string: metrics())))
    }
}
