// Queries a node's state over HTTP with single requests that have a deadline. Not meant to generate load.
package import AsyncHTTPClient
import Foundation
package import LoadCore
import NIOCore
package import NIOHTTP1
import NIOSSL
import StrataClient

/// A node's answer to `/status`.
package struct NodeReport: Decodable, Hashable, Sendable {
    var nodeId: String
    package var state: String
    package var term: UInt64
    var commitIndex: UInt64
    package var leader: String
    var isLeader: Bool
}

/// A node's answer to `/cluster`.
package struct MembersReport: Decodable, Hashable, Sendable {
    package struct Member: Decodable, Hashable, Sendable {
        package var name: String
        /// The address of the member's gRPC listener.
        package var address: String
        /// Groups in which it votes.
        var votesIn: Int
    }
    package struct Group: Decodable, Hashable, Sendable {
        package var group: String
    }
    package var members: [Member]
    package var groups: [Group]
    /// Nodes that asked to be added.
    var applicants: [String]
}

package struct NodeProbe: Sendable {
    package let address: LoadCore.SocketAddress
    /// Nil uses ``ClusterAccess/current``.
    package var access: ClusterAccess?

    package init(address: LoadCore.SocketAddress, access: ClusterAccess? = nil) {
        self.address = address
        self.access = access
    }

    private static let responseBytesMax = 4 << 20

    /// Lives as long as the process. Does not retry connections, so a killed node is noticed at once.
    package static let client: HTTPClient = {
        var configuration = HTTPClient.Configuration()
        configuration.connectionPool.retryConnectionEstablishment = false
        configuration.httpVersion = .http1Only
        return HTTPClient(configuration: configuration)
    }()

    /// Nil when the node does not answer properly within `seconds`.
    package func status(seconds: Double = 0.5) -> NodeReport? { json("/status", seconds: seconds) }

    /// The members of the cluster as the node sees them.
    package func members(seconds: Double = 0.5) -> MembersReport? { json("/cluster", seconds: seconds) }

    /// Decodes the body of a 2xx answer; nil for any other answer, or none.
    func json<Answer: Decodable>(_ path: String, seconds: Double) -> Answer? {
        get(path, seconds: seconds).flatMap { try? JSONDecoder().decode(Answer.self, from: Data($0)) }
    }

    /// Returns nil if the node does not answer within `seconds`.
    package func metrics(seconds: Double = 2) -> MetricsPage? {
        get("/metrics", seconds: seconds).map(MetricsPage.init)
    }

    /// The body of a 2xx answer; nil for any other answer, or none.
    package func get(_ path: String, seconds: Double) -> [UInt8]? { ask("GET", path, seconds: seconds) }

    /// As ``get(_:seconds:)``, with any method. Blocks the thread.
    package func ask(_ method: String, _ path: String, json: String = "", seconds: Double) -> [UInt8]? {
        guard let answer = answer(method, path, json: json, seconds: seconds), answer.isOK else { return nil }
        return answer.body
    }

    /// Sends a request. Returns the error message, or nil on success.
    func refusal(_ method: String, _ path: String, json: String, seconds: Double) -> String? {
        struct Problem: Decodable { var error: String }
        guard let answer = answer(method, path, json: json, seconds: seconds) else {
            return "no answer from \(address) within \(Int(seconds)) s"
        }
        guard !answer.isOK else { return nil }
        let problem = try? JSONDecoder().decode(Problem.self, from: Data(answer.body))
        return problem?.error ?? "\(address) refuses it without a reason"
    }

    /// A request with this node's address and access, for a client that keeps its connections.
    package func request(_ method: HTTPMethod, _ path: String) -> HTTPClientRequest {
        let access = access ?? .current
        var request = HTTPClientRequest(
            url: "\(access.tls == nil ? "http" : "https")://\(address)\(path)")
        request.method = method
        request.tlsConfiguration = access.tls?.configuration
        if let field = access.authorization, access.mayConnect(to: address) {
            request.headers.add(name: "Authorization", value: field)
        }
        return request
    }

    /// Nil when the request can't be sent, fails, or is not answered in time.
    package func answer(
        _ method: String, _ path: String, json: String, seconds: Double
    ) -> (isOK: Bool, isConflict: Bool, body: [UInt8])? {
        let access = access ?? .current
        // Nodes come and go, so no plain connection is kept. With TLS, a handshake for each probe would load the node.
        var headers: HTTPHeaders = access.tls == nil ? ["Connection": "close"] : [:]
        if !json.isEmpty { headers.add(name: "Content-Type", value: "application/json") }
        if let field = access.authorization { headers.add(name: "Authorization", value: field) }
        guard access.mayConnect(to: address),
            let request = try? HTTPClient.Request(
                url: "\(access.tls == nil ? "http" : "https")://\(address)\(path)",
                method: HTTPMethod(rawValue: method),
                headers: headers, body: json.isEmpty ? nil : .string(json), tlsConfiguration: access.tls?.configuration)
        else { return nil }
        let answer = Self.client.execute(
            request: request, delegate: ResponseAccumulator(request: request, maxBodySize: Self.responseBytesMax),
            deadline: .now() + .nanoseconds(Int64(seconds * 1e9)))
        guard let response = try? answer.wait() else { return nil }
        let body = response.body.map { Array($0.readableBytesView) } ?? []
        return ((200..<300).contains(response.status.code), response.status.code == 409, body)
    }
}
