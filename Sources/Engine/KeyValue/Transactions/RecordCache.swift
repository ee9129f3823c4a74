// The stored records that one transaction has read, so that many steps on a large value fetch it once. Its bounds
// decide what a transaction costs, so changing one needs a feature level.

/// Records by their keys.
struct RecordCache {
    /// A transaction that has read less keeps nothing, and so allocates nothing.
    private static let startBytes: Int = 256 << 10
    /// The bytes of the records that are kept. A full cache is emptied, so later steps read and count records again.
    private static let bytesMax: Int = 64 << 20

    /// This table is never iterated, so hash order has no effect.
    private var records: [HeldBytes: HeldRecord] = [:]
    private var keptBytes: Int = 0
    private var readBytes: Int = 0

    func record(of key: UnsafeRawBufferPointer) -> HeldRecord? { keptBytes == 0 ? nil : records[.lent(key)] }

    /// Takes a record that was read from the store. A full cache starts again.
    mutating func note(_ record: HeldRecord, of key: UnsafeRawBufferPointer) {
        let bytes = key.count + record.valueBytes
        readBytes += bytes
        guard readBytes > Self.startBytes else { return }
        if keptBytes + bytes > Self.bytesMax { (records, keptBytes) = ([:], 0) }
        records[.owned(Array(key))] = record
        keptBytes += bytes
    }

    mutating func remove(_ key: UnsafeRawBufferPointer) {
        guard keptBytes > 0, let record = records.removeValue(forKey: .lent(key)) else { return }
        keptBytes -= key.count + record.valueBytes
    }
}
