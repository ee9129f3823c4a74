// `Produce` and `ProduceStream` of `strata.v1.LogBroker`: their messages, to and from the request layer. A batch is
// copied out of its message once, where a generated message would copy it twice.
import Base
import Broker
import Cluster
import EtcdFrontEnd
import Foundation
import FrontEndKit
import GRPCCore
import StrataProtocol
import SwiftProtobuf

/// The services that the two methods need on every connection.
struct ProduceMethods: Sendable {
    let batches: ProduceRequests.Service
    let requests: ServiceAdmission<Void>
}

enum ProduceMethod: CaseIterable {
    case single, stream

    var path: String {
        typealias Methods = Strata_V1_LogBroker.Method
        return "/"
            + (self == .single ? Methods.Produce.descriptor : Methods.ProduceStream.descriptor).fullyQualifiedMethod
    }
}

/// A `strata.v1.ProduceRequest`.
struct ProduceMessage {
    private(set) var topic: String = ""
    private(set) var requestID: UInt64 = 0
    private(set) var records: [Strata_V1_Record] = []
    private(set) var recordBatch: [UInt8] = []
    private var partition: UInt32 = 0
    private var acks: Int32 = 0
    private var timeoutMs: UInt32 = 0

    private static let malformed: RPCError = RPCError(
        code: .invalidArgument, message: "the message is not a valid strata.v1.ProduceRequest")

    init(_ bytes: [UInt8]) throws(RPCError) {
        if bytes.count > RequestShape.uncheckedBytesMax { try RequestShape.check(bytes, to: ProduceMethod.single.path) }
        var reader = RequestFields(bytes)
        do {
            while let field = try reader.nextField() {
                switch field {
                case 1:
                    let name = try reader.bytes()
                    topic = String(decoding: name, as: UTF8.self)
                    guard topic.utf8.elementsEqual(name) else { throw Self.malformed }
                case 2: partition = UInt32(truncatingIfNeeded: try reader.integer())
                case 3: acks = Int32(truncatingIfNeeded: try reader.integer())
                case 4: timeoutMs = UInt32(truncatingIfNeeded: try reader.integer())
                case 5: records.append(try Strata_V1_Record(serializedBytes: try reader.bytes()))
                case 6: recordBatch = try reader.bytes()
                case 7: requestID = UInt64(bitPattern: try reader.integer())
                default: break
                }
            }
        } catch {
            // Protocol Buffers also allow groups, and known numbers with other types.
            guard let rare = try? Strata_V1_ProduceRequest(serializedBytes: bytes) else { throw Self.malformed }
            (topic, partition, acks) = (rare.topic, rare.partition, Int32(truncatingIfNeeded: rare.acks.rawValue))
            (records, recordBatch) = (rare.records, Array(rare.recordBatch))
            (timeoutMs, requestID) = (rare.timeoutMs, rare.requestID)
        }
    }

    /// - Parameter clock: gives the time of records that have none.
    func request(clock: AgreedClock) throws(RequestError) -> BatchRequest {
        let bytes = try batch(now: clock.now())
        let wanted: Acks
        switch Strata_V1_Acks(rawValue: Int(acks)) ?? .UNRECOGNIZED(Int(acks)) {
        case .unspecified, .quorum: wanted = .quorum
        case .leader: wanted = .leader
        case .none: wanted = .none
        case .UNRECOGNIZED: throw .invalid(.unsupported, "acks \(acks) is not known; use NONE, LEADER or QUORUM")
        }
        return BatchRequest(bytes, to: topic, partition, acks: wanted, milliseconds: timeoutMs)
    }

    /// Encodes a `strata.v1.ProduceResponse`.
    /// - Parameter id: names a failed request in the node's log.
    static func response(
        to requestID: UInt64, _ result: Result<ProduceReceipt, RequestError>, id: String?
    ) throws(RPCError) -> [UInt8] {
        switch result {
        case .success(let receipt):
            var writer = ProtobufWriter(capacity: 32)
            writer.write(1, number: requestID)
            writer.write(2, number: receipt.baseOffset)
            writer.write(3, number: UInt64(receipt.recordCount))
            return writer.bytes
        case .failure(let error):
            var response = Strata_V1_ProduceResponse()
            (response.requestID, response.error) = (requestID, error.code)
            response.errorMessage = "\(error)" + (id.map { " (request \($0))" } ?? "")
            if case .invalid(.outsideTransaction, _) = error { response.isOutsideTransaction = true }
            if let leader = error.leaderHint { response.leaderHint = leader }
            return try KeyMethod.encoded(response)
        }
    }
}
