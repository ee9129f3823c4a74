// Finds the aborted transactions among a partition's batches. The table lists the newest ones. Older ones are found by
// reading on to their markers, so that memory stays bounded however many there are.
import Base
import Cluster
import Records
import SegmentedLog

/// The batches that no reader of committed records may see: markers, and those of aborted transactions.
struct HiddenBatches {
    /// The offsets of each producer's aborted transactions, in order.
    private var spans: [Int64: [Range<UInt64>]] = [:]

    /// - Parameter aborted: by first offset.
    init(_ aborted: [AbortedTransaction]) {
        for one in aborted { spans[one.producerID, default: []].append(one.firstOffset..<one.markerOffset) }
    }

    func contains(_ batch: ArraySlice<UInt8>, at offset: UInt64) -> Bool {
        switch BatchRole(of: batch) {
        case .plain: return false
        case .marker: return true
        case .transactional:
            guard let spans = spans[RecordBatch.Producer(of: batch).id] else { return false }
            let position = spans.partitioningIndex { $0.upperBound > offset }
            return position < spans.count && spans[position].contains(offset)
        }
    }
}

extension Partition {
    /// The aborted transactions among frames that end before the stable offset, by first offset. Blocks.
    /// - Throws: a `SegmentedLogError` or a `RequestError`.
    func aborted(in frames: [CommittedEntry]) throws -> [AbortedTransaction] {
        guard let offsets = Self.offsets(ifTransactional: frames) else { return [] }
        var (aborted, listedFrom) = try withTransactions { ($0.aborted(in: offsets), $0.abortsStart) }
        if offsets.lowerBound < listedFrom { aborted += try log.aborted(in: offsets, endingBefore: listedFrom) }
        return aborted.sorted { $0.firstOffset < $1.firstOffset }
    }

    /// The same without blocking; nil if the log would have to be read.
    func listedAborts(in frames: [CommittedEntry]) -> [AbortedTransaction]? {
        guard let offsets = Self.offsets(ifTransactional: frames) else { return [] }
        return withGrants { _, table in
            guard let table, offsets.lowerBound >= table.abortsStart else { return nil }
            return table.aborted(in: offsets).sorted { $0.firstOffset < $1.firstOffset }
        }
    }

    private static func offsets(ifTransactional frames: [CommittedEntry]) -> Range<UInt64>? {
        guard let first = frames.first?.header, let last = frames.last?.header,
            frames.contains(where: { BatchRole(of: $0.payload) != .plain })
        else { return nil }
        return first.baseOffset..<last.endOffset
    }
}

extension CommittedEntry {
    init(_ frame: StoredFrame) { self.init(header: frame.header, payload: frame.payload) }
}

extension SegmentedLog {
    /// Reads the heads of batches, until each transaction with a batch in `offsets` has ended or `end` is reached.
    fileprivate func aborted(
        in offsets: Range<UInt64>, endingBefore end: UInt64
    ) throws -> [AbortedTransaction] {
        var aborted: [AbortedTransaction] = []
        var open: [Int64: UInt64] = [:]
        var (next, bound) = (offsets.lowerBound, min(offsets.upperBound, end))
        while true {
            try visitRecords(from: next, belowOffset: bound, payloadBytes: TransactionMarker.byteCount) {
                header, head in
                let (id, offset) = (RecordBatchView.producer(ofHead: head).id, header.baseOffset)
                next = header.endOffset
                switch BatchRole(ofHead: head) {
                case .plain: break
                case .transactional: if offset < offsets.upperBound, open[id] == nil { open[id] = offset }
                case .marker(let marker):
                    guard let first = open.removeValue(forKey: id), !marker.commits else { return }
                    aborted.append(AbortedTransaction(producerID: id, firstOffset: first, markerOffset: offset))
                }
            }
            if open.isEmpty || bound == end && next == end { return aborted }
            guard bound < end else {
                throw RequestError.unavailable(
                    "this replica has not received the markers before offset \(end); try again")
            }
            bound = min(bound + (bound - offsets.lowerBound), end)
        }
    }
}
