// `KeyValue.Pipeline`: many operations in one call. Each is a request of its own in the request layer; this file only
// collects their results into messages.
import Base
import Broker
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol
import SwiftProtobuf

/// The results of one call that are not sent yet.
struct KeyPipeline {
    /// The most operations of one request, and its size. A larger request is refused.
    static let operationsMax: Int = 128
    static let requestBytesMax: Int = 1024 * 1024
    /// The most operations without a result in all pipelines of a connection. A further request gets UNAVAILABLE.
    static let connectionOperationsMax: Int = 16_384
    /// A response ends at this size. A larger result has one to itself.
    static let responseBytesMax: Int = 64 * 1024
    /// The estimated size of a result, without its value.
    private static let resultBytes: Int = 32

    private enum Kind { case put, delete, increment, other }

    private let kinds: [Kind]
    private var responses: [(message: Strata_V1_PipelineResponse, bytes: Int)] = []
    /// The operations without a result.
    private(set) var openCount: Int

    /// Refuses an encoded request with too many operations.
    static func checkCount(of request: [UInt8]) throws(RPCError) {
        var count = 0
        // Nothing is kept of the buffer.
        request.withUnsafeBytes { bytes in
            var reader = ProtobufReader(bytes)
            while let field = reader.nextField() { count += field == 1 ? 1 : 0 }
        }
        guard count > operationsMax else { return }
        throw RequestError.invalid(
            .batchTooLarge, "a pipeline takes at most \(operationsMax) operations, not \(count); send several"
        ).status
    }

    /// - Parameter open: the connection's other pipelined operations without a result.
    init(_ operations: [Strata_V1_PipelineOperation], beside open: Int) throws(RPCError) {
        guard open + operations.count <= Self.connectionOperationsMax else {
            throw RequestError.unavailable("\(open) operations of this connection are in flight already; try again")
                .status
        }
        openCount = operations.count
        kinds = operations.map { operation in
            switch operation.request {
            case .put: .put
            case .delete: .delete
            case .increment: .increment
            case .get, nil: .other
            }
        }
    }

    /// The sum of what `accept` and `refuse` have returned since the last ``drainMessages()``.
    var heldBytes: Int { responses.reduce(0) { $0 + $1.bytes } }

    /// - Returns: about the bytes that the result takes.
    mutating func accept(_ answer: KeyAnswer, at position: Int) -> Int {
        switch (answer, kinds[position]) {
        case (.failed(let error, let id), _): refuse(error.status.named(id), at: position)
        case (.refused(let refusal, let id), _): refuse(RPCError(refusal).named(id), at: position)
        case (.keyspace, _): refuse(.unexpectedAnswer, at: position)
        case (.value(let value), _): add(.get(Strata_V1_GetResponse(value)), at: position, bytes: value?.count ?? 0)
        case (.number(let sum), .increment): add(.increment(.with { $0.value = Int64(bitPattern: sum) }), at: position)
        case (.number(let number), .delete): add(.delete(.with { $0.revision = number }), at: position)
        case (.number(let number), _): add(.put(.with { $0.revision = number }), at: position)
        }
    }

    /// - Returns: about the bytes that the result takes.
    mutating func refuse(_ error: RPCError, at position: Int) -> Int {
        add(.failure(Strata_V1_PipelineFailure(error)), at: position, bytes: error.message.utf8.count)
    }

    private mutating func add(
        _ outcome: Strata_V1_PipelineResult.OneOf_Outcome, at position: Int, bytes content: Int = 0
    ) -> Int {
        let bytes = Self.resultBytes + content
        if responses.last.map({ $0.bytes + bytes > Self.responseBytesMax }) ?? true {
            responses.append((Strata_V1_PipelineResponse(), 0))
        }
        responses[responses.count - 1].message.results.append(
            .with { ($0.position, $0.outcome) = (UInt32(position), outcome) })
        responses[responses.count - 1].bytes += bytes
        openCount -= 1
        return bytes
    }

    /// The encoded responses, each with its share of ``heldBytes``.
    mutating func drainMessages() -> [(message: [UInt8], bytes: Int)] {
        // Encoding fails only beyond 2 GiB. The client would then miss these results, and take them as unknown.
        exchange(&responses, with: []).map { ((try? $0.message.serializedBytes()) ?? [], $0.bytes) }
    }
}

extension KeyOperation {
    init(_ operation: Strata_V1_PipelineOperation) throws(RPCError) {
        switch operation.request {
        case .put(let request): self.init(request)
        case .get(let request): try self.init(request)
        case .delete(let request): self.init(request)
        case .increment(let request): self.init(request)
        case nil:
            throw RPCError(
                code: .unimplemented, message: "the operation is empty, or of a kind that this version does not know")
        }
    }
}

extension Strata_V1_PipelineFailure {
    fileprivate init(_ error: RPCError) {
        self.init()
        status = UInt32(error.code.rawValue)
        message = error.message
        for (key, value) in error.metadata { metadata[key] = value.encoded() }
    }
}
