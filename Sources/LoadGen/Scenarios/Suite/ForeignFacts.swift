// The version and the durability that another system reports. A comparison is only fair if the reader sees both.
import LabCluster
package import LoadCore

package struct ForeignFacts: Hashable, Sendable {
    /// Such as `Valkey 8.1.1`.
    package var version: String
    /// Ends with `fsync` if a write is synced before it is acknowledged.
    package var durability: String = ServerFacts.unknown

    private static let askSeconds: Double = 1

    /// Asks the first server. Facts that it does not report stay unknown.
    package static func ask(_ system: ForeignSystem, at address: SocketAddress) -> ForeignFacts {
        func answer(_ request: PeerRequest) -> String {
            (try? RepeatedRequest.ask(address, request, seconds: askSeconds) { _ in true }) ?? ""
        }
        switch system {
        case .redis:
            return ForeignFacts(information: answer(.resp("INFO"))) { answer(.resp("CONFIG", "GET", "appendfsync")) }
        case .etcd:
            let body = String(
                decoding: NodeProbe(address: address).get("/version", seconds: askSeconds) ?? [], as: UTF8.self)
            let version = body.firstMatch(of: /"etcdserver":\s*"([0-9A-Za-z.+-]{1,40})"/).map { " " + $0.1 } ?? ""
            // Its API does not tell whether it runs with --unsafe-no-fsync.
            return ForeignFacts(version: "etcd" + version, durability: "quorum-fsync")
        case .kafka: return ForeignFacts(version: "Kafka")
        case .nats: return ForeignFacts(version: "NATS")
        }
    }
}

extension ForeignFacts {
    /// - Parameters:
    ///   - information: the answer to INFO.
    ///   - policy: gives the answer to `CONFIG GET appendfsync`, which a hosted server may refuse.
    init(information: String, policy: () -> String) {
        let lines = information.split(whereSeparator: \.isNewline)
        func field(_ name: String) -> String? {
            lines.first { $0.hasPrefix(name + ":") }.map { String($0.dropFirst(name.count + 1).prefix(40)) }
        }
        version =
            field("valkey_version").map { "Valkey " + $0 } ?? field("redis_version").map { "Redis " + $0 } ?? "Redis"
        switch field("aof_enabled") {
        case "0": durability = "none"
        case "1":
            let names = ["always": "aof-fsync", "everysec": "aof-every-second", "no": "aof-unsynced"]
            durability = policy().split(whereSeparator: \.isNewline).last.flatMap { names[String($0)] } ?? durability
        default: break
        }
    }
}
