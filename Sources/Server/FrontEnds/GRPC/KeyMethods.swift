// `strata.v1.KeyValue`: translates its messages to and from the request layer. These calls need no task. A request that
// reaches a follower is forwarded by the store itself.
import Base
import Cluster
import Foundation
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol
import SwiftProtobuf
import Tracing

/// The services that the calls of `KeyValue` need on every connection.
struct KeyMethods: Sendable {
    let layer: RequestLayer
    let authenticator: Authenticator
    let operations: KeyMetrics
    let tracer: TraceFile?
    let spares: LoopLocal<HTTP2Spares> = LoopLocal { _ in HTTP2Spares() }

    /// The client's trace context; nil if it sent none, or if tracing is off.
    func trace(in headers: HeaderBlock) -> InstrumentationContext? {
        tracer?.caller(Metadata(headers), GRPCTraceExtractor())
    }
}

/// A method of `KeyValue`.
enum KeyMethod: CaseIterable {
    case get, put, delete, increment, openSession, closeSession, pipeline

    private typealias Methods = Strata_V1_KeyValue.Method

    static let byPath: [String: KeyMethod] = Dictionary(
        uniqueKeysWithValues: allCases.map { ($0.path, $0) })

    private var path: String { "/" + descriptor.fullyQualifiedMethod }

    private var descriptor: MethodDescriptor {
        switch self {
        case .get: Methods.Get.descriptor
        case .put: Methods.Put.descriptor
        case .delete: Methods.Delete.descriptor
        case .increment: Methods.Increment.descriptor
        case .openSession: Methods.OpenSession.descriptor
        case .closeSession: Methods.CloseSession.descriptor
        case .pipeline: Methods.Pipeline.descriptor
        }
    }

    /// Nil for a pipeline, whose operations are counted one by one.
    func metrics(in operations: KeyMetrics) -> OperationMetrics? {
        switch self {
        case .get: operations.get
        case .put: operations.put
        case .delete: operations.delete
        case .increment: operations.increment
        case .openSession, .closeSession: operations.session
        case .pipeline: nil
        }
    }

    /// The decoded request of a call.
    enum Request {
        case one(KeyOperation)
        case pipeline([Strata_V1_PipelineOperation])
    }

    /// Decodes a request.
    func request(_ bytes: [UInt8]) throws(RPCError) -> Request {
        if bytes.count > RequestShape.uncheckedBytesMax { try RequestShape.check(bytes, to: path) }
        switch self {
        case .get: return .one(try KeyOperation(Self.decoded(bytes) as Methods.Get.Input))
        case .put: return .one(KeyOperation(try Self.decoded(bytes) as Methods.Put.Input))
        case .delete: return .one(KeyOperation(try Self.decoded(bytes) as Methods.Delete.Input))
        case .increment: return .one(KeyOperation(try Self.decoded(bytes) as Methods.Increment.Input))
        case .openSession:
            let _: Methods.OpenSession.Input = try Self.decoded(bytes)
            return .one(.openSession())
        case .closeSession:
            let request: Methods.CloseSession.Input = try Self.decoded(bytes)
            return .one(.closeSession(client: request.client))
        case .pipeline:
            try KeyPipeline.checkCount(of: bytes)
            return .pipeline((try Self.decoded(bytes) as Methods.Pipeline.Input).operations)
        }
    }

    /// Encodes an answer, or throws the status of a failure.
    /// - Parameter buffer: its memory is used for a number.
    func response(_ answer: KeyAnswer, in buffer: inout [UInt8]) throws(RPCError) -> [UInt8] {
        switch answer {
        case .failed(let error, let id): throw error.status.named(id)
        case .refused(let refusal, let id): throw RPCError(refusal).named(id)
        case .keyspace: throw RPCError.unexpectedAnswer
        case .value(nil): return []
        case .value(let value): return try Self.encoded(Methods.Get.Output(value))
        case .number(let number):
            switch self {
            case .put, .delete, .increment, .openSession:
                // Each of these answers is one varint, in field 1.
                buffer.removeAll(keepingCapacity: true)
                var writer = ProtobufWriter()
                swap(&writer.bytes, &buffer)
                writer.write(1, number: number)
                swap(&writer.bytes, &buffer)
                return buffer
            case .closeSession, .get, .pipeline: return []
            }
        }
    }

    /// Lends a `PutRequest` that has only a key and a value, which the generated code would copy twice.
    /// - Returns: false for any other message. Unsafe: the put is valid only during `body`.
    static func withPlainPut(_ bytes: [UInt8], _ body: (BorrowedPut) -> Void) -> Bool {
        bytes.withUnsafeBytes { message in
            var reader = ProtobufReader(message)
            guard reader.nextField() == 1, reader.type == .delimited else { return false }
            let key = reader.content
            guard reader.nextField() == 2, reader.type == .delimited, reader.position == message.count else {
                return false
            }
            body(BorrowedPut(key: key, value: reader.content))
            return true
        }
    }

    private static func decoded<Request: SwiftProtobuf.Message>(_ bytes: [UInt8]) throws(RPCError) -> Request {
        do {
            return try Request(serializedBytes: bytes)
        } catch {
            throw RPCError(code: .invalidArgument, message: "the message is not a valid \(Request.protoMessageName)")
        }
    }

    static func encoded(_ response: some SwiftProtobuf.Message) throws(RPCError) -> [UInt8] {
        do {
            return try response.serializedBytes()
        } catch {
            throw RPCError(code: .internalError, message: "the answer can't be encoded: \(error)")
        }
    }
}

extension RPCError {
    /// No method of `KeyValue` asks for keys with revisions.
    static let unexpectedAnswer: RPCError = RPCError(
        code: .internalError, message: "the store's answer does not fit the request")

    func named(_ id: String?) -> RPCError {
        var status = self
        if let id { status.metadata.replaceOrAddString(id, forKey: FailedRequests.header) }
        return status
    }
}

extension KeyOperation {
    init(_ request: Strata_V1_GetRequest) throws(RPCError) {
        self = .get(key: Array(request.key), try ReadConsistency(request.consistency))
    }

    init(_ request: Strata_V1_PutRequest) {
        let session = request.hasSession ? WriteSequence(request.session) : nil
        self = .write(.put(key: Array(request.key), value: Array(request.value)), session: session)
    }

    init(_ request: Strata_V1_DeleteRequest) {
        let session = request.hasSession ? WriteSequence(request.session) : nil
        self = .write(.delete(key: Array(request.key)), session: session)
    }

    init(_ request: Strata_V1_IncrementRequest) {
        let session = request.hasSession ? WriteSequence(request.session) : nil
        self = .write(.increment(key: Array(request.key), by: request.hasBy ? request.by : 1), session: session)
    }
}

extension Strata_V1_GetResponse {
    /// Copies the value.
    init(_ bytes: UnsafeRawBufferPointer?) {
        self.init()
        found = bytes != nil
        if let bytes, let start = bytes.baseAddress { value = Data(bytes: start, count: bytes.count) }
    }
}

extension ReadConsistency {
    fileprivate init(_ consistency: Strata_V1_Consistency) throws(RPCError) {
        switch consistency {
        case .linearizable: self = .linearizable
        case .stale: self = .stale
        case .UNRECOGNIZED(let number):
            throw RPCError(
                code: .invalidArgument, message: "consistency \(number) is not known; use LINEARIZABLE or STALE")
        }
    }
}

extension WriteSequence {
    fileprivate init(_ message: Strata_V1_SessionSequence) {
        self.init(client: message.client, sequence: message.sequence, acknowledged: message.acknowledged)
    }
}
