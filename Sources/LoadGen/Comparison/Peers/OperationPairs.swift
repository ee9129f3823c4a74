// The table of all operations on keys: each interface of Strata beside the peer that has it, in each place of a
// cluster. `KeyOperations.swift` has the rows.
import Base
import Glibc
import LabCluster
import LabKit
import LoadCore

struct OperationPair: Sendable {
    /// Where the requests go.
    enum Place: String, CaseIterable, Sendable {
        case one = "one node"
        /// Strata's memtables are much smaller than the keys.
        case tables = "one node, keys in tables"
        case leader = "leader of three"
        case follower = "follower of three"

        var nodes: Int { self == .one || self == .tables ? 1 : 3 }
    }

    let interface: KeyInterface
    let place: Place
    /// The length of each window.
    let seconds: Double

    /// The Swift client finds the leader itself, so it has no rows at a follower.
    static func all(seconds: Double) -> [OperationPair] {
        KeyInterface.allCases.flatMap { interface in
            Place.allCases.filter { interface != .swiftClient || $0 != .follower }
                .map { OperationPair(interface: interface, place: $0, seconds: seconds) }
        }
    }

    static func isOwn(row: String) -> Bool { KeyInterface.allCases.contains { row.hasPrefix($0.rawValue + ", ") } }

    private static let tablesMemory: [String] = ["--store-memory", "\(16 << 20)"]
    static let note: String =
        "operations: \(PeerRuns.clients) clients, random keys and values of \(PeerRuns.valueBytes) B, unless the row "
        + "says otherwise. Valkey always runs on one node. With keys in tables, Strata has "
        + "\(tablesMemory.joined(separator: " ")), and the peer is as usual. etcd has no increment, so it gets one "
        + "compare-and-put in its place. Beside the Swift client, etcd gets LoadGen's own, lighter client."

    /// - Parameters:
    ///   - program: the path of the peer's server.
    ///   - server: the path of Strata's server.
    func measurement(program: String, server: String) -> Measurement {
        let name = "\(interface.rawValue), \(place.rawValue)"
        let rows: [(name: String, quantity: Quantity)] = interface.load(onPeer: false).operations.flatMap {
            PeerRuns.rows("\(name): \($0.name)").filter { $0.quantity == .rate || $0.quantity == .cost }
        }
        let peer = interface == .resp ? program.hasSuffix("valkey-server") ? "Valkey" : "Redis" : "etcd"
        return Measurement(name: name, sides: [peer, "Strata"], rows: rows) {
            (side: Int, folder: String, seed: UInt64) throws(LoadGenError) -> [Double] in
            try Self.withServers(
                side == 0 ? .peer(program) : .strata(server), interface, at: place, folder: folder, seed: seed
            ) { address, processes throws(LoadGenError) in
                try measure(interface.load(onPeer: side == 0), at: address, processes, seed: seed)
            }
        }
    }

    /// Starts one side's servers, and gives `body` the address at `place` and the ids of all their processes.
    static func withServers(
        _ side: PeerRuns.Servers, _ interface: KeyInterface, at place: Place, folder: String, seed: UInt64,
        _ body: (SocketAddress, [pid_t]) throws(LoadGenError) -> [Double]
    ) throws(LoadGenError) -> [Double] {
        switch side {
        case .peer(let program):
            let servers: PeerServers =
                interface == .resp
                ? try .redis(program, folder: folder, seed: seed)
                : try .etcd(program, nodes: place.nodes, flags: EtcdPair.etcdFlags, folder: folder, seed: seed)
            defer { servers.close() }
            let follower = place == .follower ? servers.clients.first { $0 != servers.address } : nil
            return try body(follower ?? servers.address, servers.processIDs)
        case .strata(let server):
            let arguments = (interface == .etcd ? ["--history", "on"] : []) + (place == .tables ? tablesMemory : [])
            let cluster = try EmbeddedCluster(
                EmbeddedCluster.Options(
                    nodes: place.nodes, folder: folder + "/strata", seed: seed, serverArguments: arguments),
                serverExecutable: server)
            defer { cluster.close(keepLogs: false) }
            try cluster.startAll()
            let node = cluster.nodes[(try cluster.waitForLeader() + (place == .follower ? 1 : 0)) % place.nodes]
            let address = interface == .resp ? node.resp : interface == .http ? node.http : node.grpc
            return try body(address, cluster.processes.map(\.pid))
        }
    }

    /// - Returns: for each operation, its rate, and the microseconds for one of the servers and of the generator.
    private func measure(
        _ load: KeyLoad, at address: SocketAddress, _ servers: [pid_t], seed: UInt64
    ) throws(LoadGenError) -> [Double] {
        func run(_ operation: KeyLoad.Operation, _ plan: LoopPlan) throws(LoadGenError) -> [Double] {
            var route = Route(load.language, [address])
            route.connections = operation.connections
            var sender = TemplateSender(
                operation.requests, keys: operation.keys, choice: operation.choice, clients: 0..<plan.clients,
                seed: seed)
            var busy: [[Double]] = []
            let result = try sender.run(plan, to: route) {
                busy.append([servers, [getpid()]].map { $0.compactMap(ServerProcess.processorSeconds).reduce(0, +) })
            }
            if let error = result.firstError { throw .failed("\(operation.name): \(error)") }
            let count = Double(result.all.completed)
            guard count > 0 else { throw .failed("\(operation.name): no answer came in the window; raise --seconds") }
            return [count / plan.windowSeconds] + zip(busy.last ?? [], busy.first ?? []).map { ($0 - $1) / count * 1e6 }
        }
        for operation in load.preparation { _ = try run(operation, LoopPlan(clients: PeerRuns.clients)) }
        var figures: [Double] = []
        for operation in load.operations {
            figures += try run(
                operation, LoopPlan(clients: operation.clients, warmupSeconds: seconds / 4, windowSeconds: seconds))
        }
        return figures
    }
}
