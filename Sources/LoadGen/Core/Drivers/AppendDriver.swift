// Appends to a log, with a connection for each client or one for all. Every system gets the same loop. Records that are
// due together on a connection leave in one write: as commands in a row to Redis and NATS, as one request to Strata.
import Foundation
import StrataProtocol
import SwiftProtobuf

package struct AppendDriver: KeyValueDriver {
    private let topic: String?
    private let sharesConnection: Bool

    /// - Parameter topic: a topic of Strata, whose partition 0 gets the workload's requests as records. Without one,
    ///   the requests are sent as they are, to a server that answers them in order.
    package init(topic: String?, sharesConnection: Bool) {
        self.topic = topic
        self.sharesConnection = sharesConnection
    }

    package func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        let connections: Range<Int> = 0..<(sharesConnection ? 1 : plan.clients.count)
        guard let topic else {
            return try PipelinedLoop.run(plan, workload, over: connections.map { _ in OrderedPipeline() })
        }
        return try PipelinedLoop.run(plan, workload, over: connections.map { _ in ProducePipeline(topic: topic) })
    }
}

/// Requests of RESP or NATS, whose replies come in the same order.
struct OrderedPipeline: Pipeline {
    private var output: [UInt8] = []
    /// The clients that wait, oldest first.
    private var clients: [Int] = []

    mutating func send(_ request: UnsafeRawBufferPointer, of client: Int) {
        output.append(contentsOf: request)
        clients.append(client)
    }

    mutating func drain(into bytes: inout [UInt8]) {
        bytes.append(contentsOf: output)
        output.removeAll(keepingCapacity: true)
    }

    mutating func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, RESPReply) -> Void) throws -> Int {
        var (consumed, answered): (Int, Int) = (0, 0)
        defer { clients.removeFirst(answered) }
        while true {
            switch RESPParse.first(in: UnsafeRawBufferPointer(rebasing: bytes[consumed...])) {
            case .incomplete: return consumed
            case .malformed(let what): throw LoadGenError.cluster("the server sent \(what)")
            case .reply(let reply):
                guard answered < clients.count else { throw LoadGenError.cluster("the server answered twice") }
                answer(clients[answered], reply)
                answered += 1
                consumed += reply.byteCount
            }
        }
    }
}

/// Records on one `ProduceStream` of Strata, acknowledged by a majority.
struct ProducePipeline: Pipeline {
    private var session: GRPCSession = GRPCSession()
    private var stream: Int?
    /// The next request, and the clients whose records it holds.
    private var request: Strata_V1_ProduceRequest = Strata_V1_ProduceRequest()
    private var clients: [Int] = []
    /// The clients of the open requests, by request id.
    private var open: [UInt64: [Int]] = [:]

    init(topic: String) { request.topic = topic }

    mutating func send(_ bytes: UnsafeRawBufferPointer, of client: Int) {
        var record: Strata_V1_Record = Strata_V1_Record()
        record.value = Data(bytes)
        request.records.append(record)
        clients.append(client)
    }

    mutating func drain(into output: inout [UInt8]) throws {
        if !clients.isEmpty {
            let id: Int = try stream ?? session.open("/strata.v1.LogBroker/ProduceStream", isUnary: false)
            stream = id
            request.requestID += 1
            session.send(try request.serializedBytes(), on: id)
            open[request.requestID] = clients
            request.records.removeAll(keepingCapacity: true)
            clients = []
        }
        session.drain(into: &output)
    }

    mutating func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, RESPReply) -> Void) throws -> Int {
        try session.receive(bytes) { _, received in
            let message: [UInt8] = Array(try received.message())
            let response: Strata_V1_ProduceResponse = try Strata_V1_ProduceResponse(serializedBytes: message)
            guard response.error.rawValue == 0 else {
                throw LoadGenError.cluster("error \(response.error.rawValue): \(response.errorMessage)")
            }
            guard let senders = open.removeValue(forKey: response.requestID), senders.count == response.recordCount
            else { throw LoadGenError.cluster("the server acknowledged other records than were sent") }
            KeyAnswer.stored.withReply { reply in for client in senders { answer(client, reply) } }
        }
    }
}
