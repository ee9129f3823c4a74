// The pairs that compare Strata's servers with Redis, etcd and NATS, and the durability of each. Every measurement
// starts new processes in an empty folder.
import Foundation
import LabCluster
import LabKit
import LoadCore

/// One peer and Strata, with the same number of nodes.
struct ServerPair: Sendable {
    /// The protocol by which both sides get their keys.
    enum Wire: String, Sendable {
        case resp = "RESP"
        case http = "HTTP"
        case grpc = "gRPC"
    }

    enum Work: Hashable, Sendable {
        case keyValue(Wire)
        case log
    }

    let work: Work
    let peer: PeerProgram
    let nodes: Int

    /// In the order of the table.
    static let keyValue = [
        ServerPair(work: .keyValue(.resp), peer: .redis, nodes: 1),
        ServerPair(work: .keyValue(.http), peer: .etcd, nodes: 1),
        ServerPair(work: .keyValue(.http), peer: .etcd, nodes: 3),
        ServerPair(work: .keyValue(.grpc), peer: .etcd, nodes: 3),
    ]
    static let log = [
        ServerPair(work: .log, peer: .redis, nodes: 1), ServerPair(work: .log, peer: .nats, nodes: 1),
        ServerPair(work: .log, peer: .nats, nodes: 3),
    ]

    private var title: String {
        guard case .keyValue(let wire) = work else { return "log \(peerName)" }
        return "kv \(peerName) by \(wire.rawValue)"
    }

    private var sides: [String] {
        switch work {
        case .keyValue(.resp): [peerName, "Strata RESP"]
        case .keyValue(.http): ["\(peerName) JSON gateway", "Strata HTTP"]
        case .keyValue(.grpc): ["\(peerName) gRPC", "Strata gRPC"]
        case .log: [peerName, "Strata"]
        }
    }

    private var peerName: String {
        switch peer {
        case .redis: work == .log ? "Redis Streams" : "Redis"
        case .etcd: "etcd"
        default: "NATS JetStream"
        }
    }

    /// - Parameters:
    ///   - isDurable: whether the peer syncs before it answers.
    ///   - server: the path of Strata's server.
    func work(_ load: PeerLoad, isDurable: Bool, program: String, server: String) -> ComparedWork {
        let place = nodes == 1 ? "one node" : "three nodes"
        let safety = isDurable ? "fsync" : "page cache against fsync"
        let name = "\(title), \(place), \(safety)"
        let rows: [(String, Quantity)] =
            work == .log
            ? [("append", .rate), ("append p99", .latency)]
            : [("put", .rate), ("put p99", .latency), ("get", .rate), ("get p99", .latency)]
        return ComparedWork(
            name: name, sides: sides, rows: rows.map { ("\(name): \($0.0)", $0.1) }
        ) { side, folder, seed throws(LoadGenError) in
            side == 0
                ? try measurePeer(load, program, folder: folder, seed: seed)
                : try measureStrata(load, server, folder: folder, seed: seed)
        }
    }

    private func measurePeer(
        _ load: PeerLoad, _ program: String, folder: String, seed: UInt64
    ) throws(LoadGenError) -> [Double] {
        let servers: PeerServers
        switch peer {
        case .redis: servers = try .redis(program, folder: folder, seed: seed)
        case .etcd: servers = try .etcd(program, nodes: nodes, folder: folder, seed: seed)
        default: servers = try .nats(program, nodes: nodes, folder: folder, seed: seed)
        }
        defer { servers.close() }
        return switch work {
        case .keyValue(.resp): try load.keyValue(servers.address, by: RESPDriver(), seed: seed)
        case .keyValue(.http): try load.keyValue(servers.address, by: HTTPDriver.etcd, seed: seed)
        case .keyValue(.grpc): try load.keyValue(servers.address, by: GRPCDriver.etcd, seed: seed)
        case .log: try append(load, to: servers.address)
        }
    }

    private func append(_ load: PeerLoad, to address: SocketAddress) throws(LoadGenError) -> [Double] {
        let record = [UInt8](repeating: UInt8(ascii: "r"), count: PeerLoad.recordBytes)
        return try load.append(address) { client in
            peer == .redis
                ? .redisAppend(PeerServers.stream, record: record)
                : .nats(PeerServers.stream, client: client, record)
        }
    }

    private func measureStrata(
        _ load: PeerLoad, _ server: String, folder: String, seed: UInt64
    ) throws(LoadGenError) -> [Double] {
        let cluster = try EmbeddedCluster(
            EmbeddedCluster.Options(nodes: nodes, folder: folder + "/strata", seed: seed), serverExecutable: server)
        defer { cluster.close(keepLogs: false) }
        try cluster.startAll()
        let leader = try cluster.waitForLeader()
        let node = cluster.nodes[leader]
        return switch work {
        case .keyValue(.resp): try load.keyValue(node.resp, by: RESPDriver(), seed: seed)
        case .keyValue(.http): try load.keyValue(node.http, by: HTTPDriver.strata, seed: seed)
        case .keyValue(.grpc): try load.keyValue(node.grpc, by: GRPCDriver.strata, seed: seed)
        case .log: try load.produce(cluster.grpcEndpoints)
        }
    }
}
