// Checks LoadGen against the load generators that the peers' users know. Both drive the same peer with as many
// connections, requests in flight and bytes. A rate far below theirs would make the peer look slower than it is.
import Foundation
import LabCluster
import LabKit
import LoadCore

struct GeneratorCheck: Sendable {
    let pair: ServerPair
    let tool: PeerProgram

    /// The minimum ratio of LoadGen's rate to the other generator's.
    static let ratioMin: Double = 0.85

    static let all: [GeneratorCheck] = [
        GeneratorCheck(pair: ServerPair(work: .keyValue(.resp), peer: .redis, nodes: 1), tool: .redisBenchmark),
        GeneratorCheck(pair: ServerPair(work: .log, peer: .redis, nodes: 1), tool: .redisBenchmark),
        GeneratorCheck(pair: ServerPair(work: .keyValue(.http), peer: .etcd, nodes: 1), tool: .wrk),
        GeneratorCheck(pair: ServerPair(work: .keyValue(.grpc), peer: .etcd, nodes: 3), tool: .h2load),
    ]

    /// - Parameters:
    ///   - seconds: the length of each load; wrk takes whole seconds only.
    ///   - program: the peer's path.
    ///   - generator: the path of `tool`.
    func measurement(seconds: Int, program: String, generator: String, loadgen: String) -> Measurement {
        let name = "generator, \(pair.title)"
        let rows = ComparedRow.marked(pair.operations.map { ("\(name): \($0)", .rate) })
        // wrk and h2load repeat one request, so LoadGen gets as few keys as it can work with.
        let runs = PeerRuns(
            loadgen: loadgen, warmupSeconds: 0.1, windowSeconds: Double(seconds), keys: PeerRuns.clients)
        return Measurement(name: name, sides: [tool.rawValue, "LoadGen"], rows: rows) {
            side, folder, seed throws(LoadGenError) in
            guard side == 0 else {
                return try runs.measure(pair, on: .peer(program), figures: [.rate], folder: folder, seed: seed)
            }
            let servers: PeerServers = try pair.startPeer(program, folder: folder, seed: seed)
            defer { servers.close() }
            var rates: [Double] = []
            for isFirst in [true, false] {
                let line: [String]
                do {
                    line = try arguments(isFirst: isFirst, servers.address, seconds: seconds, folder: folder)
                } catch {
                    throw .failed("can't write the request for \(tool.rawValue): \(error)")
                }
                rates.append(Self.rate(in: try ChildRun.run(generator, line, log: folder + ".log")) ?? 0)
            }
            return try SideOutcome(all: rates, of: rows)
        }
    }

    /// The tool's command line for the first or the second of the pair's operations.
    private func arguments(isFirst: Bool, _ address: SocketAddress, seconds: Int, folder: String) throws -> [String] {
        let (clients, threads): (Int, Int) = (PeerRuns.clients, PeerRuns.threads)
        let (key, value): (Data, Data) = (Data(repeating: 107, count: 16), Data(count: PeerRuns.valueBytes))
        let file = URL(fileURLWithPath: folder + "/request")
        // redis-benchmark has no time limit; this many requests take about as long.
        let redis = ["-h", address.host, "-p", "\(address.port)", "--csv", "-n", "\(seconds * 64_000)"]
        switch pair.work {
        case .log:
            let record = String(repeating: "r", count: PeerRuns.recordBytes)
            return redis + (isFirst ? ["-c", "\(clients)"] : ["-c", "1", "-P", "\(clients)"])
                + ["XADD", PeerServers.stream, "*", "v", record]
        case .keyValue(.resp):
            return redis + ["-c", "\(clients)", "-r", "\(clients)", "-d", "\(value.count)"]
                + ["-t", isFirst ? "set" : "get"]
        case .keyValue(.http):
            let valueField = isFirst ? ",\"value\":\"\(value.base64EncodedString())\"" : ""
            let script = "wrk.method='POST' wrk.body='{\"key\":\"\(key.base64EncodedString())\"\(valueField)}'"
            try Data(script.utf8).write(to: file)
            let url = "http://\(address)/v3/kv/\(isFirst ? "put" : "range")"
            return ["-t\(threads)", "-c\(clients)", "-d\(seconds)s", "-s", file.path, url]
        case .keyValue(.grpc):
            // Unsafe: the request is encoded while both are borrowed.
            let call = key.withUnsafeBytes { key in
                value.withUnsafeBytes {
                    GRPCDialect.call(isFirst ? .put(key: key, value: $0) : .get(key: key), isEtcd: true)
                }
            }
            guard let (path, message) = call else {
                throw LoadGenError.failed("the request can't be encoded for etcd's API")
            }
            let head = [0] + withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) }
            try Data(head + message).write(to: file)
            return [
                "-t\(threads)", "-c\(threads)", "-m\(max(1, clients / threads))", "-D\(seconds)",
                "--warm-up-time=100ms", "-d", file.path, "-H", "content-type: application/grpc", "-H", "te: trailers",
                "http://\(address)\(path)",
            ]
        }
    }

    /// The rate that redis-benchmark, wrk or h2load printed; nil if there is none, or if requests failed.
    static func rate(in output: String) -> Double? {
        if output.contains("Non-2xx") { return nil }
        if let match = output.firstMatch(of: /Requests\/sec:\s+([\d.]+)/) { return Double(match.1) }
        if let match = output.firstMatch(of: /finished in [^,]+, ([\d.]+) req\/s/) {
            // A gRPC error has the HTTP status 200 too, but no message.
            return output.contains(" 0 failed") && !output.contains("(0) data") ? Double(match.1) : nil
        }
        return output.firstMatch(of: /","([\d.]+)"/).flatMap { Double($0.1) }
    }

    /// Throws if LoadGen was too slow in a row.
    static func judge(_ rows: [ComparisonRow]) throws(LoadGenError) {
        let slow: [String] = rows.filter { $0.ratio < ratioMin }.map { "\($0.row) (\(NumberText.fixed($0.ratio, 2)))" }
        guard slow.isEmpty else {
            throw .failed(
                "LoadGen got less than 85 % of the other generator's rate, so don't quote these rows of the peers: "
                    + slow.joined(separator: "; "))
        }
    }
}
