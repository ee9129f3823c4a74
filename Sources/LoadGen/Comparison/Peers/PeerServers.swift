// Redis, etcd and NATS as child processes on loopback, in a folder that the caller removes. Only processes that were
// started here are stopped. Each is told to make a write durable before it answers, where it can.
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

/// The processes of one peer, ready for clients.
final class PeerServers {
    /// Where clients go: the leader, in a cluster.
    private(set) var address: SocketAddress
    private var processes: [ChildProcess] = []
    private let folder: String

    /// How long a peer may take to become ready. Then the measurement fails.
    static let startSeconds = 20.0
    /// The most starts of a NATS cluster for one block, because some new clusters never become ready. Then the
    /// measurement fails.
    static let clusterStartsMax: Int = 5

    /// Each process gets two ports: one for clients and one for its peers.
    private init(folder: String, nodes: Int, seed: UInt64) throws(LoadGenError) {
        self.folder = folder
        let ports = try FreePorts.find(nodes * 2, seed: seed)
        let addresses = try ports.map { port throws(LoadGenError) in try SocketAddress(host: "127.0.0.1", port: port) }
        clients = Array(addresses[..<nodes])
        peers = Array(addresses[nodes...])
        address = clients[0]
    }

    /// Where each process takes clients.
    let clients: [SocketAddress]
    private let peers: [SocketAddress]

    var processIDs: [pid_t] { processes.map(\.pid) }

    func close() {
        for process in processes { process.killNow() }
        processes = []
    }

    deinit { close() }

    private func start(_ path: String, _ arguments: [String], name: String) throws(LoadGenError) {
        processes.append(
            try ChildProcess(executable: path, arguments: arguments, logPath: "\(folder)/\(name).log"))
    }

    private func ask(
        _ address: SocketAddress, _ request: PeerRequest, until isAnswer: @escaping @Sendable (String) -> Bool
    ) throws(LoadGenError) -> String {
        do throws(LoadGenError) {
            return try RepeatedRequest.ask(address, request, seconds: Self.startSeconds, until: isAnswer)
        } catch {
            guard case .cluster(let what) = error else { throw error }
            let log = FileManager.default.contents(atPath: folder + "/n1.log") ?? Data()
            throw .cluster(what + "; its log ends with: " + String(decoding: log.suffix(500), as: UTF8.self))
        }
    }

    /// One Redis that syncs its append-only file before it answers.
    static func redis(_ path: String, folder: String, seed: UInt64) throws(LoadGenError) -> PeerServers {
        let servers = try PeerServers(folder: folder, nodes: 1, seed: seed)
        try servers.start(
            path,
            [
                "--port", "\(servers.address.port)", "--bind", "127.0.0.1", "--dir", folder, "--appendonly", "yes",
                "--appendfsync", "always", "--save", "",
            ], name: "n1")
        _ = try servers.ask(servers.address, PeerRequest(bytes: Array("*1\r\n$4\r\nPING\r\n".utf8))) { $0 == "PONG" }
        return servers
    }

    /// One etcd or a cluster; it always syncs its log on a majority before it answers.
    static func etcd(
        _ path: String, nodes: Int, flags: [String] = [], folder: String, seed: UInt64
    ) throws(LoadGenError) -> PeerServers {
        let servers = try PeerServers(folder: folder, nodes: nodes, seed: seed)
        let cluster = servers.peers.enumerated().map { "n\($0 + 1)=http://\($1)" }.joined(separator: ",")
        for (index, (client, peer)) in zip(servers.clients, servers.peers).enumerated() {
            let name = "n\(index + 1)"
            try servers.start(
                path,
                [
                    "--name", name, "--data-dir", "\(folder)/\(name)", "--log-level", "error",
                    "--listen-client-urls", "http://\(client)", "--advertise-client-urls", "http://\(client)",
                    "--listen-peer-urls", "http://\(peer)", "--initial-advertise-peer-urls", "http://\(peer)",
                    "--initial-cluster", cluster,
                ] + flags, name: name)
        }
        struct Status: Decodable {
            struct Header: Decodable { var member_id: String }
            var header: Header
            var leader: String
        }
        for client in servers.clients {
            let answer = try servers.ask(client, .post("/v3/maintenance/status", json: "{}")) {
                $0.contains("\"leader\":")
            }
            let status = try? JSONDecoder().decode(Status.self, from: Data(answer.utf8))
            if let status, status.header.member_id == status.leader { servers.address = client }
        }
        return servers
    }

    /// The subject and stream of all records.
    static let stream = "events"

    /// NATS with a JetStream stream on all nodes.
    /// - Parameter isDurable: it syncs before it answers; see ``syncsNATS(version:)``.
    static func nats(
        _ path: String, nodes: Int, isDurable: Bool, folder: String, seed: UInt64
    ) throws(LoadGenError) -> PeerServers {
        // Some new clusters of NATS 2.10 keep answering "no suitable peers for placement", and waiting does not help.
        try firstReady(of: nodes > 1 ? clusterStartsMax : 1, in: folder) { folder throws(LoadGenError) in
            try startNATS(path, nodes: nodes, isDurable: isDurable, folder: folder, seed: seed)
        }
    }

    /// Repeats a start whose servers did not become ready. Each start gets an empty folder below `folder`.
    static func firstReady<Servers>(
        of startsMax: Int, in folder: String, _ start: (String) throws(LoadGenError) -> Servers
    ) throws(LoadGenError) -> Servers {
        var starts = 0
        while true {
            starts += 1
            let own = "\(folder)/start\(starts)"
            try ResultFolder.create(own)
            do throws(LoadGenError) {
                return try start(own)
            } catch {
                guard case .cluster = error, starts < startsMax else { throw error }
            }
        }
    }

    private static func startNATS(
        _ path: String, nodes: Int, isDurable: Bool, folder: String, seed: UInt64
    ) throws(LoadGenError) -> PeerServers {
        let servers = try PeerServers(folder: folder, nodes: nodes, seed: seed)
        let routes = servers.peers.map { "nats-route://\($0)" }.joined(separator: ", ")
        for (index, (client, peer)) in zip(servers.clients, servers.peers).enumerated() {
            let name = "n\(index + 1)"
            var text = "server_name: \(name)\nlisten: \"\(client)\"\nping_interval: \"10m\"\n"
            text += "jetstream { store_dir: \"\(folder)/\(name)\"\(isDurable ? ", sync_interval: always" : "") }\n"
            if nodes > 1 { text += "cluster { name: peers, listen: \"\(peer)\", routes: [\(routes)] }\n" }
            try LoadGenError.wrapping(RunFiles.replace("\(folder)/\(name).conf", with: text))
            try servers.start(path, ["-c", "\(folder)/\(name).conf"], name: name)
        }
        let json =
            "{\"name\":\"\(stream)\",\"subjects\":[\"\(stream)\"],\"storage\":\"file\",\"num_replicas\":\(nodes)}"
        let answer = try servers.ask(
            servers.address, .nats("$JS.API.STREAM.CREATE.\(stream)", client: 0, Array(json.utf8))
        ) { $0.contains("\"config\":") }
        let leader = servers.clients.indices.first { answer.contains("\"leader\":\"n\($0 + 1)\"") }
        if let leader { servers.address = servers.clients[leader] }
        return servers
    }

    /// Whether NATS can sync before it answers: `sync_interval: always` came with 2.10.
    /// - Parameter version: `nats-server: v2.9.10`
    static func syncsNATS(version: String) -> Bool {
        let numbers = version.drop { !$0.isNumber }.split(separator: ".").prefix(2).map { Int($0) ?? 0 }
        return numbers.count == 2 && (numbers[0], numbers[1]) >= (2, 10)
    }
}
