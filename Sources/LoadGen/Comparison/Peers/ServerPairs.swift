// The pairs that compare Strata's servers with Redis, etcd and NATS, and the durability of each. Every measurement
// starts new processes in an empty folder.
import Foundation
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
    /// Whether the peer syncs before it answers. Strata always does.
    var isDurable: Bool = true

    /// The key-value pairs, in the order of the result's table.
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
    func measurement(_ runs: PeerRuns, program: String, server: String) -> Measurement {
        let place = nodes == 1 ? "one node" : "three nodes"
        let safety = isDurable ? "fsync" : "page cache against fsync"
        let name = "\(title), \(place), \(safety)"
        let rows = ComparedRow.marked(operations.flatMap { PeerRuns.rows("\(name): \($0)") })
        let isValkey = program.hasSuffix("valkey-server")
        let sides = sides.map { isValkey ? $0.replacingOccurrences(of: "Redis", with: "Valkey") : $0 }
        return Measurement(name: name, sides: sides, rows: rows) { side, folder, seed throws(LoadGenError) in
            let servers: PeerRuns.Servers = side == 0 ? .peer(program) : .strata(server)
            return try runs.measure(self, on: servers, folder: folder, seed: seed)
        }
    }

    func startPeer(_ program: String, folder: String, seed: UInt64) throws(LoadGenError) -> PeerServers {
        switch peer {
        case .redis: try .redis(program, folder: folder, seed: seed)
        case .etcd: try .etcd(program, nodes: nodes, folder: folder, seed: seed)
        default: try .nats(program, nodes: nodes, isDurable: isDurable, folder: folder, seed: seed)
        }
    }

    /// A thread or a machine that is busy for this share of the time counts as saturated.
    private static let saturation: Double = 0.9

    /// Whether the generator's threads were saturated, or the machine was and the generator used more than the servers.
    /// - Parameter busy: processor time for each second; 1 is one processor, fully busy.
    static func isGeneratorLimit(_ busy: (servers: Double, generator: Double), threads: Int, processors: Int) -> Bool {
        busy.generator >= saturation * Double(threads)
            || (busy.generator > busy.servers && busy.generator + busy.servers >= saturation * Double(processors))
    }

    /// Marks the rates that the generator has limited, by the medians of their rows, and returns a note on them.
    static func markGeneratorLimits(in rows: inout [ComparisonRow], threads: Int, processors: Int) -> [String] {
        var limited: [String] = []
        for index in rows.indices {
            let rate = rows[index]
            let costs = PeerRuns.rows(rate.row).filter { $0.quantity == .cost }
                .compactMap { cost in rows.first { $0.row == cost.name } }
            guard costs.count == 2 else { continue }
            let hasOneThread =
                rate.row.hasSuffix("on one connection") || rate.row.hasPrefix(EtcdPair.title)
                || OperationPair.isOwn(row: rate.row)
            func isLimit(_ figure: (ComparisonRow) -> Double) -> Bool {
                let busy = costs.map { figure($0) * figure(rate) / 1e6 }
                return isGeneratorLimit(
                    (servers: busy[0], generator: busy[1]), threads: hasOneThread ? 1 : threads, processors: processors)
            }
            let sides: [String] =
                (isLimit(\.baseline) ? [rate.baselineSide] : []) + (isLimit(\.other) ? [rate.otherSide] : [])
            guard !sides.isEmpty else { continue }
            rows[index].generatorLimited = sides
            limited.append("\(sides.joined(separator: " and ")) in “\(rate.row)”")
        }
        let note = "The generator was the limit for \(limited.joined(separator: "; "))."
        return limited.isEmpty ? [] : [note + " Compare the servers' processor time instead."]
    }
}
