// etcd's `/version`, `/health`, `/livez` and `/readyz`, with their parameters. Anybody may ask, so the node's own
// reason, which names nodes and groups, is left out.
import FrontEndKit
import HTTPTypes
import NIOCore
import ServerConfig

/// One request of a probe.
struct EtcdProbe {
    /// A response.
    typealias Answer = (status: HTTPResponse.Status, body: ByteBuffer, contentType: String)

    private typealias Check = (name: String, passes: @Sendable (EtcdNodeStatus) -> Bool)

    private enum Kind {
        case version, health
        case checks([Check])
    }

    private static let checks: [String: [Check]] = [
        // A node that starts, or waits for its peers, must not be restarted.
        "/livez": [("serializable_read", { _ in true })],
        "/readyz": [
            ("data_corruption", { !$0.hasLostKeys }), ("serializable_read", { $0.hasKeys }),
            ("linearizable_read", { $0.problem == nil && $0.hasCaughtUp }),
        ],
    ]
    private static let reason: String = "the node does not serve; see its status"

    private let kind: Kind
    private let query: [Substring]

    /// Nil unless the path is that of a probe, or of one of its checks.
    init?(path: Substring, query: Substring) {
        guard !path.hasPrefix("/v3") else { return nil }
        let parameters = query.split(separator: "&")
        self.query = parameters
        if path == "/version" || path == "/health" {
            kind = path == "/version" ? .version : .health
        } else if let all = Self.checks[String(path)] {
            kind = .checks(all.filter { !parameters.contains("exclude=\($0.name)") })
        } else {
            let named = Self.checks.flatMap { probe, all in all.filter { path == "\(probe)/\($0.name)" } }
            guard !named.isEmpty else { return nil }
            kind = .checks(named)
        }
    }

    func answer(of node: any EtcdNodeSource, settings: EtcdSettings) -> Answer {
        var text = JSONText()
        switch kind {
        case .checks(let checks): return answer(to: checks, node.etcdStatus())
        case .version:
            text.write("etcdserver", settings.version)
            text.write("etcdcluster", settings.clusterVersion)
            return (.ok, text.finished(), "application/json")
        case .health:
            let problem = problem(of: node)
            text.write("health", String(problem == nil))
            text.write("reason", problem ?? "")
            return (problem == nil ? .ok : .serviceUnavailable, text.finished(), "application/json")
        }
    }

    private func problem(of node: any EtcdNodeSource) -> String? {
        let status = node.etcdStatus()
        if status.isDiskLow, !query.contains("exclude=NOSPACE") { return "ALARM NOSPACE" }
        if query.contains("serializable=true") { return status.hasKeys ? nil : Self.reason }
        guard status.problem != nil else { return nil }
        return node.etcdState().leader == 0 ? "RAFT NO LEADER" : Self.reason
    }

    /// A failure lists the checks also without `verbose`.
    private func answer(to checks: [Check], _ status: EtcdNodeStatus) -> Answer {
        let isGood = checks.allSatisfy { $0.passes(status) }
        let isVerbose = !isGood || query.contains { $0 == "verbose" || $0.hasPrefix("verbose=") }
        var text = ""
        for check in checks where isVerbose {
            text += check.passes(status) ? "[+]\(check.name) ok\n" : "[-]\(check.name) failed: \(Self.reason)\n"
        }
        if isGood { text += "ok\n" }
        return (isGood ? .ok : .serviceUnavailable, ByteBuffer(string: text), "text/plain; charset=utf-8")
    }
}
