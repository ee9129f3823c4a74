// Whole requests, from the bytes of a socket to the bytes of the answer. The counts are those of all nodes together,
// for one request. Clients talk to the leader. They allocate nothing, and check each answer.
import NIOCore

/// One kind of request, and the front end that serves it.
protocol Load {
    /// Prepares the cluster and the leader's front end.
    init(_ cluster: VirtualCluster) throws

    /// Adds the handlers that the server's listener gives a connection.
    func accept(_ channel: any Channel) throws

    /// - Parameters:
    ///   - number: counts the requests of all connections, from 0.
    ///   - round: counts those of this connection, from 0.
    func writeRequest(number: Int, round: Int, to bytes: inout ByteBuffer)

    /// Returns false until the answer is there. A wrong answer ends the program.
    func readAnswer(number: Int, round: Int, from bytes: inout ByteBuffer) -> Bool
}

let requestPaths =
    paths("resp-get", GetLoad.self) + paths("resp-set", SetLoad.self) + paths("grpc-put", PutLoad.self)
    + paths("kafka-produce", ProduceLoad.self) + commandPaths

/// These share the way between the nodes with GET and SET, so one shape is enough.
private let commandPaths: [HotPath] =
    paths("resp-mget", MultipleGetLoad.self, shapes: [(1, 32), (3, 32)])
    + paths("resp-mset", MultipleSetLoad.self, shapes: [(1, 32)])
    + paths("resp-incr", CountingLoad<Increment>.self, shapes: [(1, 32)])
    + paths("resp-append", CountingLoad<Append>.self, shapes: [(1, 32)])
    + paths("resp-script", CountingLoad<Script>.self, shapes: [(1, 32)])

/// In a batch, each of 32 connections has a request in the same pass of the event loop.
private func paths<Kind: Load & SendableMetatype>(
    _ name: String, _: Kind.Type, shapes: [(nodes: Int, batch: Int)] = [(1, 1), (1, 32), (3, 1), (3, 32)]
) -> [HotPath] {
    shapes.map { nodeCount, batchCount in
        let name = (nodeCount == 1 ? "" : "three-") + name + (batchCount == 1 ? "" : "-\(batchCount)")
        return HotPath(name: name, count: batchCount == 1 ? 400 : 50 * batchCount) {
            let cluster = try VirtualCluster(nodeCount: nodeCount, isServer: true)
            let load = try Kind(cluster)
            let sockets = try (0..<batchCount).map { _ in try VirtualSocket(on: cluster.loop, setUp: load.accept) }
            return { number in
                let (round, place) = number.quotientAndRemainder(dividingBy: batchCount)
                load.writeRequest(number: number, round: round, to: &sockets[place].input)
                sockets[place].deliver()
                guard place == batchCount - 1 else { return }
                for (place, socket) in sockets.enumerated() {
                    func isAnswered() -> Bool {
                        socket.output.readableBytes > 0
                            && load.readAnswer(number: round * batchCount + place, round: round, from: &socket.output)
                    }
                    if place == 0 || !isAnswered() { cluster.run(until: isAnswered) }
                    precondition(socket.output.readableBytes == 0, "more than the answer has come")
                    socket.output.clear()
                }
            }
        }
    }
}

/// The keys and the value of all loads.
enum Sample {
    static let keyBytes: Int = 16
    static let value: [UInt8] = [UInt8](repeating: 0x5A, count: 100)

    static func writeKey(_ number: Int, to bytes: inout ByteBuffer) {
        bytes.writeStaticString("the key:")
        // An odd factor scatters the keys, and keeps them distinct.
        bytes.writeInteger(UInt64(number) &* 0x9E37_79B9_7F4A_7C15)
    }
}
