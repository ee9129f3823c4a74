// Writing records: one request, one answer. For many, see Producer.
internal import Foundation
internal import GRPCCore
internal import Records
internal import StrataProtocol
internal import SwiftProtobuf

/// The acknowledgement that a producer waits for.
public enum Acknowledgement: Hashable, Sendable {
    /// Waits for no replica (`none`), for the leader (`leader`), or for a majority (`quorum`).
    case none, leader, quorum

    var message: Strata_V1_Acks {
        switch self {
        case .none: .none
        case .leader: .leader
        case .quorum: .quorum
        }
    }
}

/// A name and a value that travel with a record.
public struct RecordHeader: Hashable, Sendable {
    /// The header's name, which may repeat within a record.
    public var name: String
    /// The header's value. Nil differs from an empty value.
    public var value: [UInt8]?

    /// A header with any bytes, or none.
    public init(_ name: String, _ value: [UInt8]?) {
        self.name = name
        self.value = value
    }

    /// A header with text, as UTF-8.
    public init(_ name: String, _ value: String) {
        self.init(name, Array(value.utf8))
    }
}

/// A record to be stored.
public struct OutgoingRecord: Hashable, Sendable {
    /// The record's key. Nil means no key, which differs from an empty key.
    public var key: [UInt8]?
    /// The record's value. Nil means no value, which differs from an empty value.
    public var value: [UInt8]?
    /// The headers, which are stored and read in this order.
    public var headers: [RecordHeader]
    /// The record's time in milliseconds since 1970, up to the year 9999; nil for now.
    public var timestampMilliseconds: Int64?

    /// A record of any bytes.
    public init(
        key: [UInt8]? = nil, value: [UInt8]?, headers: [RecordHeader] = [], timestampMilliseconds: Int64? = nil
    ) {
        self.key = key
        self.value = value
        self.headers = headers
        self.timestampMilliseconds = timestampMilliseconds
    }

    /// A record of text, stored as UTF-8.
    public init(key: String? = nil, value: String, headers: [RecordHeader] = []) {
        self.init(key: key.map { Array($0.utf8) }, value: Array(value.utf8), headers: headers)
    }
}

/// Where a batch landed.
public struct BatchReceipt: Hashable, Sendable {
    /// Offset of its first record; 0 when no acknowledgement was asked for.
    public var baseOffset: UInt64
    /// The number of records in the batch.
    public var recordCount: UInt32
}

extension StrataClient {
    /// Appends records as one batch.
    ///
    /// Set `isIdempotent` if duplicates are acceptable. The call is then retried even if its outcome is unknown.
    ///
    /// Records without a timestamp get the broker's time. They get the client's time if any record has a nil header
    /// value or a timestamp of 0: the protocol's records can't express these, so the client encodes the batch.
    public func produce(
        topic: String, partition: UInt32, records: [OutgoingRecord], acks: Acknowledgement = .quorum,
        isIdempotent: Bool = false
    ) async throws(ClientError) -> BatchReceipt {
        var request = Strata_V1_ProduceRequest()
        if records.contains(where: { $0.timestampMilliseconds == 0 || $0.headers.contains { $0.value == nil } }) {
            request.recordBatch = Data(try encode(records))
            return try await produce(request, topic, partition, acks, isIdempotent)
        }
        request.records = records.map { record in
            var message = Strata_V1_Record()
            if let key = record.key { message.key = Data(key) }
            if let value = record.value { message.value = Data(value) }
            message.headers = record.headers.map { header in
                .with {
                    $0.key = header.name
                    $0.value = Data(header.value ?? [])
                }
            }
            message.timestampMs = record.timestampMilliseconds ?? 0
            return message
        }
        return try await produce(request, topic, partition, acks, isIdempotent)
    }

    /// Appends one Kafka record batch v2. The broker changes only its offset and epoch.
    public func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acknowledgement = .quorum, isIdempotent: Bool = false
    ) async throws(ClientError) -> BatchReceipt {
        var request = Strata_V1_ProduceRequest()
        request.recordBatch = Data(batch)
        return try await produce(request, topic, partition, acks, isIdempotent)
    }

    /// Encodes at least one record as a batch.
    private func encode(_ records: [OutgoingRecord]) throws(ClientError) -> [UInt8] {
        var batch = RecordBatch()
        for record in records {
            var bytes = batch.byteCount + (record.key?.count ?? 0) + (record.value?.count ?? 0)
            for header in record.headers { bytes += header.name.utf8.count + (header.value?.count ?? 0) }
            guard bytes <= options.batchBytesMax else {
                throw ClientError(
                    .invalid, "the records have more than \(options.batchBytesMax) bytes; send fewer at a time")
            }
            batch.append(
                key: record.key, value: record.value,
                headers: record.headers.map { Records.RecordHeader(key: $0.name, value: $0.value) },
                timestamp: try Producer.timestamp(of: record))
        }
        return batch.encoded()
    }

    private func produce(
        _ request: Strata_V1_ProduceRequest, _ topic: String, _ partition: UInt32, _ acks: Acknowledgement,
        _ isIdempotent: Bool
    ) async throws(ClientError) -> BatchReceipt {
        var request = request
        request.topic = topic
        request.partition = partition
        request.acks = acks.message
        let unsent = request
        let deadline = newDeadline
        let first = try await leader(topic, partition, until: deadline)
        return try await retrying(first: first, until: deadline, isRepeatable: isIdempotent, effect: .write) {
            (address, options) async -> Attempt<BatchReceipt> in
            // The server gives up when this attempt does.
            var message = unsent
            message.timeoutMs = Self.milliseconds(self.attemptTime(until: deadline, isRepeatable: isIdempotent))
            let sent = SentFlag()
            let response: Strata_V1_ProduceResponse
            do {
                response = try await self.pool.connection(to: address).once(
                    message, Strata_V1_LogBroker.Method.Produce.descriptor, options: options, sent: sent)
            } catch {
                self.routing.learn(topic, partition, nil)
                return self.judge(error, from: address, wasSent: sent.isSet, isIdempotent: isIdempotent)
            }
            guard let error = ClientError(response.error, response.errorMessage) else {
                self.routing.learn(topic, partition, address)
                return .done(BatchReceipt(baseOffset: response.baseOffset, recordCount: response.recordCount))
            }
            let leader = response.hasLeaderHint ? response.leaderHint.address : nil
            self.routing.learn(topic, partition, leader)
            let isRetryable = error.code == .unavailable || error.code == .unknown && isIdempotent
            return isRetryable ? .retry(error, leader: leader) : .failed(error)
        }
    }

    /// Converts a time-out. The result is at least 1, because 0 selects the server's default.
    static func milliseconds(_ duration: Duration) -> UInt32 {
        let (seconds, attoseconds) = min(max(duration, .zero), .milliseconds(Int64(UInt32.max))).components
        return UInt32(clamping: max(seconds * 1000 + attoseconds / 1_000_000_000_000_000, 1))
    }
}
