// The pairs that compare Strata's servers with Redis, etcd and NATS, and the durability of each. Every measurement
// starts new processes in an empty folder.
import Foundation
import LabCluster
import LabKit
import LabScenarios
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
    /// Whether the peer syncs before it answers. Strata always does.
    var isDurable: Bool = true

    /// In the order of the table.
    static let keyValue = [
        ServerPair(work: .keyValue(.resp), peer: .redis, nodes: 1),
        ServerPair(work: .keyValue(.http), peer: .etcd, nodes: 1),
        ServerPair(work: .keyValue(.http), peer: .etcd, nodes: 3),
        ServerPair(work: .keyValue(.grpc), peer: .etcd, nodes: 3),
    ]
    static let log = [
        ServerPair(work: .log, peer: .redis, nodes: 1), ServerPair(work: .log, peer: .nats, nodes: 1),
        ServerPair(work: .log, peer: .nats, nodes: 3), ServerPair(work: .log, peer: .nats, nodes: 1, isDurable: false),
        ServerPair(work: .log, peer: .nats, nodes: 3, isDurable: false),
    ]

    /// The loads of a measurement, in their order.
    var operations: [String] { work == .log ? ["append", "append on one connection"] : ["put", "get"] }

    var title: String {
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
    ///   - program: the path of the peer's server.
    ///   - server: the path of Strata's server.
    func measurement(_ load: PeerLoad, program: String, server: String) -> Measurement {
        let place = nodes == 1 ? "one node" : "three nodes"
        let safety = isDurable ? "fsync" : "page cache against fsync"
        let name = "\(title), \(place), \(safety)"
        let rows = operations.flatMap { LoadFigures.rows("\(name): \($0)") }
        let isValkey = program.hasSuffix("valkey-server")
        let sides = sides.map { isValkey ? $0.replacingOccurrences(of: "Redis", with: "Valkey") : $0 }
        return Measurement(name: name, sides: sides, rows: rows) { side, folder, seed throws(LoadGenError) in
            let loads =
                side == 0
                ? try measurePeer(load, program, folder: folder, seed: seed)
                : try measureStrata(load, server, folder: folder, seed: seed)
            return loads.flatMap(\.values)
        }
    }

    func startPeer(_ program: String, folder: String, seed: UInt64) throws(LoadGenError) -> PeerServers {
        switch peer {
        case .redis: try .redis(program, folder: folder, seed: seed)
        case .etcd: try .etcd(program, nodes: nodes, folder: folder, seed: seed)
        default: try .nats(program, nodes: nodes, isDurable: isDurable, folder: folder, seed: seed)
        }
    }

    /// - Returns: the figures of each of `operations`.
    func measurePeer(
        _ load: PeerLoad, _ program: String, folder: String, seed: UInt64
    ) throws(LoadGenError) -> [LoadFigures] {
        let servers = try startPeer(program, folder: folder, seed: seed)
        defer { servers.close() }
        return switch work {
        case .keyValue(.resp): try load.keyValue(servers.target, by: .resp, seed: seed)
        case .keyValue(.http): try load.keyValue(servers.target, by: .etcdHTTP, seed: seed)
        case .keyValue(.grpc): try load.keyValue(servers.target, by: .etcd, seed: seed)
        case .log: try load.append(servers.target, by: peer == .redis ? .resp : .nats, stream: PeerServers.stream)
        }
    }

    private func measureStrata(
        _ load: PeerLoad, _ server: String, folder: String, seed: UInt64
    ) throws(LoadGenError) -> [LoadFigures] {
        let cluster = try EmbeddedCluster(
            EmbeddedCluster.Options(nodes: nodes, folder: folder + "/strata", seed: seed), serverExecutable: server)
        defer { cluster.close(keepLogs: false) }
        try cluster.startAll()
        let leader = try cluster.waitForLeader()
        let node = cluster.nodes[leader]
        func at(_ address: SocketAddress) -> PeerLoad.Servers {
            PeerLoad.Servers(address: address, processes: cluster.processes.map(\.pid))
        }
        switch work {
        case .keyValue(.resp): return try load.keyValue(at(node.resp), by: .resp, seed: seed)
        case .keyValue(.http): return try load.keyValue(at(node.http), by: .http, seed: seed)
        case .keyValue(.grpc): return try load.keyValue(at(node.grpc), by: .grpc, seed: seed)
        case .log:
            let topic = PeerServers.stream
            let address = try IngestScenario.createLog(topic, endpoints: cluster.grpcEndpoints)
            return try load.append(at(address), by: .produceStream, stream: topic)
        }
    }

    /// Marks the rates that the generator has limited, by the medians of their rows, and returns a note for each.
    static func markGeneratorLimits(in rows: inout [ComparisonRow], threads: Int, processors: Int) -> [String] {
        var notes: [String] = []
        for index in rows.indices {
            let rate = rows[index]
            let costs = LoadFigures.rows(rate.row).filter { $0.quantity == .cost }
                .compactMap { cost in rows.first { $0.row == cost.name } }
            guard costs.count == 2 else { continue }
            let hasOneThread = rate.row.hasSuffix("on one connection") || rate.row.hasPrefix(EtcdPair.title)
            func isLimit(_ figure: (ComparisonRow) -> Double) -> Bool {
                let busy = costs.map { figure($0) * figure(rate) / 1e6 }
                return LoadFigures.isGeneratorLimit(
                    BusyProcessors(servers: busy[0], generator: busy[1]),
                    threads: hasOneThread ? 1 : threads, processors: processors)
            }
            let sides: [String] =
                (isLimit(\.baseline) ? [rate.baselineSide] : []) + (isLimit(\.other) ? [rate.otherSide] : [])
            guard !sides.isEmpty else { continue }
            rows[index].generatorLimited = sides
            notes.append(
                "\(rate.row): the generator was the limit for \(sides.joined(separator: " and ")); compare the "
                    + "servers' processor time instead.")
        }
        return notes
    }
}
