// Keys over gRPC, to etcd's v3 API and to Strata. Both get unary calls from the same loop, without Strata's sessions
// and retries. The clients of one plan share a connection. Reads are linearizable, the default of both systems.
package import Foundation
import StrataProtocol
import SwiftProtobuf

/// The gRPC service of one system.
package enum GRPCDriver: KeyValueDriver {
    case etcd
    case strata

    package func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        try PipelinedLoop.run(plan, workload, over: [KeyCalls(self)])
    }

    /// The method and the message of a request.
    package func call(key: Data, value: Data?) throws -> (path: String, message: [UInt8]) {
        switch (self, value) {
        case (.etcd, let value?):
            var message: Etcdserverpb_PutRequest = Etcdserverpb_PutRequest()
            message.key = key
            message.value = value
            return ("/etcdserverpb.KV/Put", try message.serializedBytes())
        case (.etcd, nil):
            var message: Etcdserverpb_RangeRequest = Etcdserverpb_RangeRequest()
            message.key = key
            return ("/etcdserverpb.KV/Range", try message.serializedBytes())
        case (.strata, let value?):
            var message: Strata_V1_PutRequest = Strata_V1_PutRequest()
            message.key = key
            message.value = value
            return ("/strata.v1.KeyValue/Put", try message.serializedBytes())
        case (.strata, nil):
            var message: Strata_V1_GetRequest = Strata_V1_GetRequest()
            message.key = key
            return ("/strata.v1.KeyValue/Get", try message.serializedBytes())
        }
    }

    func answer(toGet message: [UInt8]) throws -> KeyAnswer {
        guard self == .strata else {
            return try Etcdserverpb_RangeResponse(serializedBytes: message).kvs.first.map { .found($0.value) }
                ?? .missing
        }
        let response: Strata_V1_GetResponse = try Strata_V1_GetResponse(serializedBytes: message)
        return response.found ? .found(response.value) : .missing
    }
}

/// One call for each `SET` and `GET` of a workload.
struct KeyCalls: Pipeline {
    private let driver: GRPCDriver
    private var session: GRPCSession = GRPCSession()
    /// The open calls, by stream.
    private var calls: [Int: (client: Int, isPut: Bool)] = [:]

    init(_ driver: GRPCDriver) { self.driver = driver }

    mutating func send(_ request: UnsafeRawBufferPointer, of client: Int) throws {
        let (key, value): (Data, Data?) =
            switch KeyRequest(resp: request) {
            case .put(let key, let value): (key, value)
            case .get(let key): (key, nil)
            }
        let (path, message): (String, [UInt8]) = try driver.call(key: key, value: value)
        let stream: Int = try session.open(path, isUnary: true)
        session.send(message, on: stream)
        calls[stream] = (client, value != nil)
    }

    mutating func drain(into output: inout [UInt8]) { session.drain(into: &output) }

    mutating func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, RESPReply) -> Void) throws -> Int {
        try session.receive(bytes) { stream, received in
            let message: UnsafeRawBufferPointer = try received.message()
            guard let call = calls.removeValue(forKey: stream) else { return }
            let found: KeyAnswer = call.isPut ? .stored : try driver.answer(toGet: Array(message))
            found.withReply { answer(call.client, $0) }
        }
    }
}
