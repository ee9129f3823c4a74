// Kafka's control batch that ends a transaction in one partition. Its value has Strata's own fields after Kafka's, and
// clients read only Kafka's; see Docs/Formats/record-batch.md.

/// The end of a transaction.
package struct TransactionMarker: Hashable, Sendable {
    /// The transaction that a marker ends. It must never end another one, however late it comes.
    package enum Scope: Hashable, Sendable {
        /// The producer's transaction with this number.
        case number(UInt64)
        /// The transaction that begins at this offset, and that its coordinator does not know.
        case orphan(firstOffset: UInt64)
    }

    package let producerID: Int64
    /// The partition takes no batch of a lower epoch afterwards.
    package let epoch: Int16
    package let commits: Bool
    package let scope: Scope
    /// The newest backup that was running when the transaction was committed; 0 without one.
    package let cut: UInt64

    /// The size of a marker's batch.
    package static let byteCount: Int = BatchField.headerBytes + 34

    /// The record's length, no attributes or deltas, a key of version 0 and type 0, and a value of version 0 and
    /// coordinator epoch 0.
    private static let recordStart: [UInt8] = [66, 0, 0, 0, 8, 0, 0, 0, 0, 46, 0, 0, 0, 0, 0, 0]
    private static let typeField: Int = BatchField.headerBytes + 8
    private static let scopeField: Int = BatchField.headerBytes + 16

    package init(producerID: Int64, epoch: Int16, commits: Bool, scope: Scope, cut: UInt64 = 0) {
        (self.producerID, self.epoch, self.commits, self.scope, self.cut) = (producerID, epoch, commits, scope, cut)
    }

    /// Reads the fields of a control batch; nil if it can't be a marker.
    fileprivate init?(head: UnsafeRawBufferPointer) {
        guard head.count >= Self.byteCount else { return nil }
        let value: UInt64 = head.bigEndian(Self.scopeField + 1)
        self.init(
            producerID: head.bigEndian(BatchField.producerID), epoch: head.bigEndian(BatchField.producerEpoch),
            commits: head[Self.typeField] == 1,
            scope: head[Self.scopeField] == 0 ? .number(value) : .orphan(firstOffset: value),
            cut: head.bigEndian(Self.scopeField + 9))
        // The first release stored any attributes that a client sent.
        guard producerID >= 0, epoch >= 0 else { return nil }
    }

    /// Nil unless the batch is exactly what ``batch(time:)`` makes.
    package init?(validating batch: [UInt8]) {
        // Unsafe: the buffers are used only during the calls.
        guard let marker = batch.withUnsafeBytes({ TransactionMarker(head: $0) }),
            marker.batch(time: batch.withUnsafeBytes { RecordBatchView.maxTimestamp(ofHead: $0) }) == batch
        else { return nil }
        self = marker
    }

    /// - Parameter time: milliseconds since 1970.
    package func batch(time: Int64) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: Self.byteCount)
        bytes.replaceSubrange(BatchField.headerBytes..<Self.scopeField, with: Self.recordStart)
        // Unsafe: the buffer is used only during the call, and has the size of a marker.
        bytes.withUnsafeMutableBytes { raw in
            raw.putBigEndian(Int8(2), at: BatchField.version)
            raw.putBigEndian(Int16(0x30), at: BatchField.attributes)
            raw.putBigEndian(time, at: BatchField.baseTimestamp)
            raw.putBigEndian(time, at: BatchField.maxTimestamp)
            raw.putBigEndian(producerID, at: BatchField.producerID)
            raw.putBigEndian(epoch, at: BatchField.producerEpoch)
            raw.putBigEndian(Int32(-1), at: BatchField.baseSequence)
            raw.putBigEndian(Int32(1), at: BatchField.recordCount)
            raw[Self.typeField] = commits ? 1 : 0
            switch scope {
            case .number(let number): raw.putBigEndian(number, at: Self.scopeField + 1)
            case .orphan(let offset):
                raw[Self.scopeField] = 1
                raw.putBigEndian(offset, at: Self.scopeField + 1)
            }
            raw.putBigEndian(cut, at: Self.scopeField + 9)
            raw.sealBatch()
        }
        return bytes
    }
}

/// The role of a batch in transactions.
package enum BatchRole: Hashable, Sendable {
    case plain
    case transactional
    case marker(TransactionMarker)

    /// - Parameter head: at least the batch's first ``TransactionMarker/byteCount`` bytes, or all of it.
    package init(ofHead head: UnsafeRawBufferPointer) {
        let attributes = head.count >= BatchField.headerBytes ? head[BatchField.attributes + 1] & 0x30 : 0
        switch attributes {
        case 0x10: self = RecordBatchView.producer(ofHead: head).isIdempotent ? .transactional : .plain
        case 0x30: self = TransactionMarker(head: head).map(BatchRole.marker) ?? .plain
        default: self = .plain
        }
    }

    package init(of batch: ArraySlice<UInt8>) {
        // Unsafe: the buffer is used only during the call.
        self = batch.withUnsafeBytes { BatchRole(ofHead: $0) }
    }

    package var isMarker: Bool { if case .marker = self { true } else { false } }
}

extension RecordBatch.Producer {
    /// The producer fields of a stored batch.
    package init(of batch: ArraySlice<UInt8>) {
        // Unsafe: the buffer is used only during the call.
        self = batch.withUnsafeBytes { RecordBatchView.producer(ofHead: $0) }
    }
}
