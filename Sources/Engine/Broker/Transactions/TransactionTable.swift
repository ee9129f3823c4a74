// The transactions of one partition: those that are open, the last one of each producer, and the newest aborted ones.
// The table depends only on the log. It must never forget an open transaction.
import Base
import Records

struct TransactionTable: Equatable, Sendable {
    /// A transaction that has records in the partition, and no marker.
    struct Open: Hashable, Sendable {
        let producerID: Int64
        let epoch: Int16
        let firstOffset: UInt64
    }

    /// What a producer's newest marker said.
    struct Closed: Hashable, Sendable {
        let epoch: Int16
        let number: UInt64
        let markerOffset: UInt64
    }

    /// The first commit that came after a backup's cut.
    struct Cut: Hashable, Sendable {
        let number: UInt64
        let markerOffset: UInt64
        /// All records before this offset were decided before the cut.
        let stableOffset: UInt64
    }

    private struct Abort: Hashable, Sendable {
        let transaction: AbortedTransaction
        /// No transaction that ends later has a record before this offset.
        let stableOffset: UInt64
    }

    /// The most open transactions of one partition. The leader refuses the first batch of a further one with
    /// `POLICY_VIOLATION`. Kafka's clients get `NOT_ENOUGH_REPLICAS`, and retry.
    static let openMax: Int = 4096
    /// The most producers whose last marker is remembered. A full list loses its older half.
    static let closedMax: Int = 32_768
    /// The most aborted transactions that are listed. A full list loses its older half. A read of older records then
    /// finds their markers by reading on in the log.
    static let abortsMax: Int = 16_384
    static let cutsMax: Int = 64

    /// Whether the log has ever announced or held a transaction.
    private(set) var isUsed: Bool = false
    private(set) var open: [Int64: Open] = [:]
    /// The lowest first offset in `open`.
    private(set) var firstOpenOffset: UInt64?
    private(set) var closed: [Int64: Closed] = [:]
    /// In the order of their markers.
    private var aborts: [Abort] = []
    /// An aborted transaction whose marker is before this offset can only be found in the log.
    private(set) var abortsStart: UInt64 = 0
    private(set) var cuts: [Cut] = []

    /// About the memory that the table takes. A dictionary uses three quarters of its buckets.
    var memoryBytes: Int {
        (open.capacity + closed.capacity) * (8 + MemoryLayout<Closed>.stride) * 4 / 3
            + aborts.capacity * MemoryLayout<Abort>.stride
    }

    /// Whether `closed` may have lost its older half.
    var mayLackMarkers: Bool { closed.count > Self.closedMax / 2 }

    init() {}

    mutating func beginUse() { isUsed = true }

    /// Adds a committed batch of a transaction.
    mutating func note(_ producer: RecordBatch.Producer, at offset: UInt64) {
        assert(offset >= firstOpenOffset ?? 0, "no batch comes before the oldest open transaction")
        isUsed = true
        guard open[producer.id] == nil else { return }
        open[producer.id] = Open(producerID: producer.id, epoch: producer.epoch, firstOffset: offset)
        firstOpenOffset = firstOpenOffset ?? offset
    }

    /// Adds a committed marker. The leader has checked its scope.
    mutating func note(_ marker: TransactionMarker, at offset: UInt64) {
        isUsed = true
        if marker.cut > cuts.last?.number ?? 0 {
            if cuts.count == Self.cutsMax { cuts.removeFirst() }
            cuts.append(Cut(number: marker.cut, markerOffset: offset, stableOffset: firstOpenOffset ?? offset))
        }
        close(marker, at: offset)
        guard let ended = open.removeValue(forKey: marker.producerID) else { return }
        assert(ended.firstOffset <= offset, "a marker follows its transaction's first record")
        assert(
            firstOpenOffset ?? .max <= ended.firstOffset || TransactionMutant.isOn(.earlyStableOffset),
            "the stable offset never passes an open transaction")
        if ended.firstOffset == firstOpenOffset { firstOpenOffset = open.values.map(\.firstOffset).min() }
        if TransactionMutant.isOn(.earlyStableOffset) { firstOpenOffset = open.values.map(\.firstOffset).max() }
        assert(open.isEmpty == (firstOpenOffset == nil), "only open transactions hold the stable offset back")
        guard !marker.commits else { return }
        if aborts.count == Self.abortsMax {
            aborts.removeFirst(Self.abortsMax / 2)
            abortsStart = aborts[0].transaction.markerOffset
        }
        let transaction = AbortedTransaction(
            producerID: marker.producerID, firstOffset: ended.firstOffset, markerOffset: offset)
        assert(aborts.last?.transaction.markerOffset ?? 0 <= offset, "aborts are in the order of their markers")
        aborts.append(Abort(transaction: transaction, stableOffset: firstOpenOffset ?? offset))
    }

    private mutating func close(_ marker: TransactionMarker, at offset: UInt64) {
        let before = closed[marker.producerID]
        if before == nil, closed.count == Self.closedMax {
            let middle = closed.values.map(\.markerOffset).sorted()[Self.closedMax / 2]
            closed = closed.filter { $0.value.markerOffset >= middle }
        }
        var number = before?.number ?? 0
        if case .number(let own) = marker.scope { number = own }
        closed[marker.producerID] = Closed(
            epoch: max(marker.epoch, before?.epoch ?? 0), number: number, markerOffset: offset)
    }

    /// The listed transactions that were aborted, and that may have a record or their marker among these offsets.
    func aborted(in offsets: Range<UInt64>) -> [AbortedTransaction] {
        var found: [AbortedTransaction] = []
        for abort in aborts[aborts.partitioningIndex { $0.transaction.markerOffset >= offsets.lowerBound }...] {
            if abort.transaction.firstOffset < offsets.upperBound { found.append(abort.transaction) }
            if abort.stableOffset >= offsets.upperBound { break }
        }
        return found
    }
}

// MARK: - Encoding

extension TransactionTable {
    /// Equal tables have equal bytes; see Docs/Formats/producers.md.
    func write(to writer: inout ByteWriter) {
        writer.write(abortsStart)
        func write<Row>(_ rows: [Row], as fields: (Row) -> [UInt64]) {
            writer.write(UInt32(rows.count))
            for field in rows.lazy.flatMap(fields) { writer.write(field) }
        }
        write(open.values.sorted { $0.firstOffset < $1.firstOffset }) {
            [UInt64($0.producerID), UInt64($0.epoch), $0.firstOffset]
        }
        write(closed.sorted { $0.key < $1.key }) { [UInt64($0), UInt64($1.epoch), $1.number, $1.markerOffset] }
        write(aborts) {
            [
                UInt64($0.transaction.producerID), $0.transaction.firstOffset, $0.transaction.markerOffset,
                $0.stableOffset,
            ]
        }
        write(cuts) { [$0.number, $0.markerOffset, $0.stableOffset] }
    }

    /// Decodes a table whose offsets are all before `end`.
    init?(_ reader: inout ByteReader, below end: UInt64) {
        guard let start = reader.read(UInt64.self), start <= end else { return nil }
        (isUsed, abortsStart) = (true, start)
        func read(fields count: Int, rowsMax: Int, _ add: ([UInt64]) -> Bool) -> Bool {
            guard let rows = reader.read(UInt32.self), rows <= rowsMax else { return false }
            return (0..<rows).allSatisfy { _ in
                let fields = (0..<count).compactMap { _ in reader.read(UInt64.self) }
                return fields.count == count && add(fields)
            }
        }
        var (open, closed, aborts, cuts) = (open, closed, aborts, cuts)
        guard
            read(
                fields: 3, rowsMax: Int(Int32.max),
                { row in
                    guard let id = Int64(exactly: row[0]), let epoch = Int16(exactly: row[1]) else { return false }
                    open[id] = Open(producerID: id, epoch: epoch, firstOffset: row[2])
                    return row[2] < end
                }),
            read(
                fields: 4, rowsMax: Self.closedMax,
                { row in
                    guard let id = Int64(exactly: row[0]), let epoch = Int16(exactly: row[1]) else { return false }
                    closed[id] = Closed(epoch: epoch, number: row[2], markerOffset: row[3])
                    return row[3] < end
                }),
            read(
                fields: 4, rowsMax: Self.abortsMax,
                { row in
                    guard let id = Int64(exactly: row[0]), row[2] > aborts.last?.transaction.markerOffset ?? 0
                    else { return false }
                    let transaction = AbortedTransaction(producerID: id, firstOffset: row[1], markerOffset: row[2])
                    aborts.append(Abort(transaction: transaction, stableOffset: row[3]))
                    return row[1] < row[2] && row[2] < end
                }),
            read(
                fields: 3, rowsMax: Self.cutsMax,
                { row in
                    cuts.append(Cut(number: row[0], markerOffset: row[1], stableOffset: row[2]))
                    return row[2] <= row[1] && row[1] < end
                })
        else { return nil }
        (self.open, self.closed, self.aborts, self.cuts) = (open, closed, aborts, cuts)
        firstOpenOffset = open.values.map(\.firstOffset).min()
    }
}
