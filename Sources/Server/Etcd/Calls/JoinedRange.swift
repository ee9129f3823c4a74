// The store reads a range in pages of bounded size, and etcd's clients expect one whole answer. So the further pages
// are read at the revision of the first, and joined. Nothing may be left out without an error.
import Base
import GRPCCore
import KeyValue
import Synchronization

/// The answer to one Range while its pages are read.
final class JoinedRange {
    /// The next page to read; nil once the answer is whole.
    private(set) var next: RangeQuery?
    private let service: EtcdService
    private var writer: ProtobufWriter = ProtobufWriter()
    /// The keys of the whole range, if the first page has counted them.
    private var total: Int?
    private var records: Int = 0
    /// What this answer holds of the node's budget.
    private var heldBytes: Int = 0

    /// - Parameter header: that of the first page.
    init(_ query: RangeQuery, header: EtcdResponseHeader, service: EtcdService) throws(RPCError) {
        // Only the order of keys tells where the next page begins.
        guard query.sortTarget == .key else { throw EtcdError.rangeTooLarge }
        self.service = service
        next = query
        if query.revision == 0 { next?.revision = header.revision }
        writer.write(header)
    }

    deinit { service.joinedBytes.subtract(heldBytes, ordering: .relaxed) }

    /// Gives up the `RangeResponse`, once there is no next page. It counts against the budget while this object lives.
    func drainResponse() -> [UInt8] { exchange(&writer, with: ProtobufWriter()).bytes }

    /// Adds the page that ``next`` has asked for.
    func add(_ page: RangePage) throws(RPCError) {
        guard var query = next.take() else { return }
        let bytes = page.records.reduce(0) { $0 + $1.responseBytes }
        heldBytes += bytes
        let heldByNode = service.joinedBytes.add(bytes, ordering: .relaxed).newValue
        guard heldBytes <= EtcdLimits.answerBytesMax else { throw EtcdError.answerTooLarge }
        guard heldByNode <= EtcdLimits.joinedBytesMax else { throw EtcdError.tooManyRequests }
        for record in page.records { writer.write(2, record: record) }
        records += page.records.count
        if query.countsAll { total = page.count }
        guard query.isCutShort(page), let key = page.next, case .span(let from, let to) = query.range else {
            return writer.endRange(hasMore: page.next != nil, count: total ?? records)
        }
        query.range = query.isDescending ? .span(from: from, to: key + [0]) : .span(from: key, to: to)
        if query.limit > 0 { query.limit -= page.records.count }
        query.countsAll = false
        next = query
    }
}
