// Secures the embedded cluster as an operator would: certificates, the first administrator, a role, a user, a token.
// The load never runs as the administrator, so that a measurement includes the checks of permissions.
import ArgumentParser
import Base
import Foundation
import LabKit
package import LoadCore
import StrataClient

package struct EmbeddedSecurity {
    /// The name of the load's user, and of its role.
    static let user = "loadgen"
    private static let permissions =
        ["read", "write", "manage"].flatMap { ["\($0):topic:*", "\($0):group:*"] }
        + ["read:key:*", "write:key:*", "read:cluster", "manage:cluster"]
    private static let pauseSeconds = 0.05

    let authority: TrialAuthority
    /// The password of the user `admin`.
    let password = UUID().uuidString
    private let bootstrapToken = UUID().uuidString
    private let level: SecurityLevel

    init(_ level: SecurityLevel, folder: String) throws(LoadGenError) {
        self.level = level
        authority = try LoadGenError.wrapping(TrialAuthority(folder: folder)) {
            .cluster("can't make certificates in \(folder): \($0)")
        }
    }

    /// Writes a node's files, and returns the server's flags that name them.
    package func serverArguments(node: String, hosts: [String]) throws(LoadGenError) -> [String] {
        do {
            let files = try authority.issue(node, hosts: hosts)
            let tls = [
                "--tls-certificate", files.certificate, "--tls-key", files.key, "--tls-authority", authority.file,
            ]
            guard level == .full else { return tls + ["--auth-mode", "off"] }
            return tls + ["--auth-bootstrap-file", try authority.write(bootstrapToken, as: node + ".bootstrap")]
        } catch {
            throw .cluster("can't make the certificate of \(node): \(error)")
        }
    }

    /// Makes the load's user, if the level has one. Call it once, after the first start. Blocks the thread.
    package func admitClients(to cluster: EmbeddedCluster) throws(LoadGenError) -> ClusterAccess {
        var access = try ClusterAccess(arguments: ["--ca-file", authority.file])
        guard level == .full else { return access }
        @discardableResult
        func ask(_ method: String, _ path: String, _ json: String = "", at node: Int = 0) throws(LoadGenError)
            -> [UInt8]
        {
            try Self.ask(NodeProbe(address: cluster.nodes[node].http, access: access), method, path, json, cluster)
        }
        try ask("GET", "/readyz")
        try ask("POST", "/bootstrap", #"{"token":"\#(bootstrapToken)","name":"admin","password":"\#(password)"}"#)
        access.credentials = .password(user: "admin", password: password)
        try ask("PUT", "/roles/\(Self.user)", #"{"permissions":\#(Self.permissions)}"#)
        try ask("POST", "/users", #"{"name":"\#(Self.user)","roles":["\#(Self.user)"]}"#)
        struct Issued: Decodable { var token: String }
        let answer = try ask("POST", "/users/\(Self.user)/tokens", "{}")
        guard let issued = try? JSONDecoder().decode(Issued.self, from: Data(answer)) else {
            throw .cluster("the cluster's answer holds no token; use a Server of the same version")
        }
        let file = try authority.write(issued.token, as: "token")
        access = try ClusterAccess(arguments: access.arguments + ["--token-file", file])
        for node in cluster.nodes.indices { try ask("GET", "/whoami", at: node) }
        return access
    }

    /// Repeats a request until it succeeds: the cluster may still elect, and the node may lack the last change.
    private static func ask(
        _ probe: NodeProbe, _ method: String, _ path: String, _ json: String, _ cluster: EmbeddedCluster
    ) throws(LoadGenError) -> [UInt8] {
        let deadline = MonotonicClock.now() + UInt64(EmbeddedCluster.startSeconds * 1e9)
        var first: String?
        var isRepeated = false
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try cluster.checkAlive()
            if let answer = probe.answer(method, path, json: json, seconds: EmbeddedCluster.startSeconds) {
                // An attempt with an unknown outcome may have made the user. The next request shows whether it did.
                if answer.isOK || (isRepeated && answer.isConflict) { return answer.body }
                first = first ?? String(decoding: answer.body, as: UTF8.self)
            }
            isRepeated = true
            MonotonicClock.sleep(seconds: pauseSeconds)
        }
        throw .cluster(
            "\(method) \(path) failed (\(first ?? "no answer")); the servers' logs end with:\n" + cluster.logTails())
    }
}
