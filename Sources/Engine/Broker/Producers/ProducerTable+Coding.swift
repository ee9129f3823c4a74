// The encoding of a producer table, for the file `producers` and for snapshots; see Docs/Formats/producers.md. Decoding
// rejects data that is incomplete, implausible or from another partition.
import Base
package import Cluster

extension ProducerTable {
    /// "STRATAPR" read as little endian.
    private static let magic: UInt64 = 0x5250_4154_4152_5453
    /// Version 2 adds transactions, and is written only for a partition that has had some. Versions 3 and 4 add
    /// the evicted producers and each producer's start time to 1 and 2.
    private static let versions: ClosedRange<UInt32> = 1...4
    /// The encoded size of an empty table.
    private static let emptyBytes = 36
    /// No real log reaches a higher offset.
    private static let offsetMax: UInt64 = 1 << 62

    /// Encodes the table with its partition's group id and a checksum. Equal tables have equal bytes.
    /// - Parameter withEvicted: whether all members can read versions 3 and 4. A table that was stored so stays so.
    /// - Complexity: O(producers), at most 1.3 MB, and 1.7 MB more with transactions.
    package func encoded(for group: GroupID, withEvicted: Bool = false) -> [UInt8] {
        let hasEvicted = withEvicted || wasStoredWithEvicted
        let version: UInt32 = (transactions.isUsed ? 2 : 1) + (hasEvicted ? 2 : 0)
        var writer = ByteWriter()
        writer.bytes.reserveCapacity(Self.emptyBytes + count * 99)
        writer.write(Self.magic)
        writer.write(version)
        writer.write(group.rawValue)
        writer.write(endOffset)
        if transactions.isUsed { transactions.write(to: &writer) }
        if hasEvicted { evicted.write(to: &writer) }
        writer.write(UInt32(count))
        for (id, history, startTime) in histories {
            writer.write(id)
            if hasEvicted { writer.write(startTime) }
            writer.write(history.epoch)
            let batches = history.batches
            writer.write(UInt8(batches.count))
            for batch in batches {
                writer.write(batch.firstSequence)
                writer.write(batch.count)
                writer.write(batch.baseOffset)
            }
        }
        writer.write(writer.bytes[...].checksum())
        return writer.bytes
    }

    /// Decodes a table. Fails if the bytes are damaged, or belong to another format version or group.
    package init?(encoded bytes: [UInt8], for group: GroupID) {
        guard bytes.count >= Self.emptyBytes else { return nil }
        let body = bytes.count - 4
        let checksum = bytes.prefix(body).checksum()
        var tail = ByteReader(bytes[body...])
        var reader = ByteReader(bytes[..<body])
        guard tail.read(UInt32.self) == checksum, reader.read(UInt64.self) == Self.magic,
            let version = reader.read(UInt32.self), Self.versions.contains(version),
            reader.read(UInt64.self) == group.rawValue,
            let endOffset = reader.read(UInt64.self),
            endOffset <= Self.offsetMax,
            let transactions = version % 2 == 1 ? TransactionTable() : TransactionTable(&reader, below: endOffset),
            let evicted = version < 3 ? EvictedProducers() : EvictedProducers(&reader, below: endOffset),
            let count = reader.read(UInt32.self), count <= Self.producersMax
        else { return nil }
        self.init(endOffset: endOffset, transactions: transactions, evicted: version < 3 ? nil : evicted)
        var last: UInt64?
        for _ in 0..<count {
            // The highest start time stands for an unknown one.
            guard let id = reader.read(Int64.self), id >= 0, self.history(of: id) == nil,
                let startTime = version < 3 ? Int64.max : reader.read(Int64.self),
                let history = ProducerHistory(&reader, below: endOffset),
                last.map({ $0 < history.newest.baseOffset }) ?? true
            else { return nil }
            last = history.newest.baseOffset
            insert(id, history, startTime: startTime)
        }
        guard reader.isAtEnd else { return nil }
    }
}

extension ProducerHistory {
    /// Decodes a history whose batches all end at or before `endOffset`.
    fileprivate init?(_ reader: inout ByteReader, below endOffset: UInt64) {
        guard let epoch = reader.read(Int16.self), epoch >= 0, let count = reader.read(UInt8.self),
            (1...Self.batchesMax).contains(Int(count))
        else { return nil }
        var batches: [Batch] = []
        var next: UInt64 = 0
        for _ in 0..<count {
            guard let first = reader.read(UInt32.self), first <= UInt32(Int32.max),
                let records = reader.read(UInt32.self),
                records > 0, let offset = reader.read(UInt64.self), offset >= next, offset < endOffset,
                UInt64(records) <= endOffset - offset
            else { return nil }
            next = offset + UInt64(records)
            batches.append(Batch(firstSequence: first, count: records, baseOffset: offset))
        }
        self.init(epoch: epoch, batches: batches)
    }
}
