// The store reads a range in pages of bounded size, and etcd's clients expect one message, whose length comes first. So
// all pages are read at the revision of the first. They are kept while the node has memory to spare. The others are
// only measured, and are read again when the client has taken those before them.
//
// The store only walks upwards, so a descending page costs its whole span. A descending range therefore first finds the
// borders of its pages in ascending order, and then asks for the span of one page at a time.
//
// Nothing may be left out without an error, and a page that is read again must be the one that was measured.
import Base
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore

/// The answer to a Range of several pages, from its first page until its last part is with the transport.
final class LongRange {
    /// What the call has to do next.
    enum Step {
        case read(RangeQuery)
        case send([UInt8], as: AnswerPart)
    }

    private enum Chunk {
        case encoded([UInt8], AnswerPart)
        /// The keys of a page, and the size of its records.
        case measured(KeyRange, bytes: Int)

        /// Adjacent pages share the key between them.
        var memoryBytes: Int {
            switch self {
            case .encoded(let bytes, _): bytes.count
            case .measured(.span(let from, let to), _): max(from.count, to?.count ?? 0)
            case .measured(.key(let key), _): key.count
            }
        }
    }

    private let output: OutputBudget
    private let header: EtcdResponseHeader
    /// The client's query. Without a revision of its own, it has that of the first page.
    private let whole: RangeQuery
    private let asksForNewest: Bool
    /// The next page to measure; nil once the length is known.
    private var next: RangeQuery?
    /// The next ascending page, while a descending range searches for its borders.
    private var survey: RangeQuery?
    /// Ascending keys at which pages begin. Below each of them, the range has a record.
    private var borders: CircularBuffer<[UInt8]> = CircularBuffer()
    private var borderBytes: Int = 0
    private var chunks: CircularBuffer<Chunk> = CircularBuffer()
    /// Counts `chunks` and `borders`. The transport counts what it has been given.
    private let grant: MemoryGrant
    /// The keys of the whole range, if the first page has counted them.
    private var total: Int?
    private var records: Int = 0
    private var recordBytes: Int = 0
    /// The revision was compacted after the pages were measured.
    private var isCompacted: Bool = false

    /// - Parameter header: the header of the first page.
    init(_ query: RangeQuery, header: EtcdResponseHeader, output: OutputBudget) throws(RPCError) {
        // Only the order of keys tells where the next page begins.
        guard query.sortTarget == .key else { throw EtcdError.rangeTooLarge }
        var pinned = query
        if query.revision == 0 { pinned.revision = header.revision }
        (self.output, self.header, whole, asksForNewest) = (output, header, pinned, query.revision == 0)
        grant = MemoryGrant(for: .answers, in: output.memory)
        next = pinned
    }

    /// Whether nothing can be sent yet.
    var isMeasuring: Bool { next != nil }

    /// Returns nil when all is sent. After a `read`, call ``add(_:)`` or ``noteRefusal(_:)`` first.
    func nextStep() -> Step? {
        if let survey { return .read(survey) }
        if var next {
            if let border = borders.last, case .span(_, let to) = next.range {
                next.range = .span(from: border, to: to)
            }
            return .read(next)
        }
        switch chunks.first {
        case nil: return nil
        case .measured(let keys, _)?: return .read(query(for: keys))
        case .encoded(let bytes, let part)?:
            removeFirstChunk()
            return .send(bytes, as: part)
        }
    }

    /// Takes the page that was asked for.
    func add(_ page: RangePage) throws(RPCError) {
        if let query = survey.take() { return noteBorder(of: page, query) }
        let bytes = page.records.reduce(0) { $0 + $1.responseBytes }
        if let query = next.take() { return try measure(page, bytes: bytes, of: query) }
        guard case .measured(_, bytes)? = chunks.first else { throw EtcdError.rangeOutlived }
        removeFirstChunk()
        prepend(Self.encode(page, bytes: bytes))
    }

    /// Takes the store's refusal of a page. If it returns, the page is asked for in another way.
    func noteRefusal(_ refusal: KeyspaceRefusal) throws(RPCError) {
        guard case .compacted = refusal else { throw EtcdError.status(of: refusal) }
        guard !isMeasuring else { throw asksForNewest ? EtcdError.rangeOutlived : EtcdError.compacted }
        isCompacted = true
    }

    private func noteBorder(of page: RangePage, _ asked: RangeQuery) {
        guard let key = page.next, case .span(_, let to) = asked.range else { return }
        survey = asked
        survey?.range = .span(from: key, to: to)
        guard !page.records.isEmpty else { return }
        borders.append(key)
        countBorder(bytes: key.count)
        // Without its border, a page only costs more.
        while borderBytes > EtcdLimits.borderBytesMax { countBorder(bytes: -borders.removeFirst().count) }
    }

    private func countBorder(bytes: Int) {
        borderBytes += bytes
        grant.resize(to: grant.bytes + bytes)
    }

    /// The key that divides a page from the rest of the range; nil if the range ends with the page.
    private func border(after page: RangePage) -> [UInt8]? {
        if let key = page.next { return whole.isDescending ? key + [0] : key }
        guard let key = borders.popLast() else { return nil }
        countBorder(bytes: -key.count)
        return key
    }

    private func measure(_ page: RangePage, bytes: Int, of asked: RangeQuery) throws(RPCError) {
        guard case .span(let from, let to) = asked.range else { throw EtcdError.rangeTooLarge }
        let (isFirst, border) = (asked == whole, border(after: page))
        records += page.records.count
        recordBytes += bytes
        guard recordBytes <= EtcdLimits.answerBytesMax else { throw EtcdError.answerTooLarge }
        if asked.countsAll { total = page.count }
        var (keys, rest) = (asked.range, asked)
        if let border {
            let (lower, upper): (KeyRange, KeyRange) = (.span(from: from, to: border), .span(from: border, to: to))
            (keys, rest.range) = asked.isDescending ? (upper, lower) : (lower, upper)
        }
        if bytes > 0 {
            let isKept = output.usedBytes + bytes <= output.bytesMax / EtcdLimits.keptPagesDivisor
            append(isKept ? Self.encode(page, bytes: bytes) : .measured(keys, bytes: bytes))
        }
        guard grant.bytes - borderBytes <= output.memory.ceilingBytes(of: .answers) / 2 else {
            throw EtcdError.keysTooLong
        }
        guard border != nil, asked.limit == 0 || page.records.count < asked.limit else {
            return frame(hasMore: border != nil)
        }
        if rest.limit > 0 { rest.limit -= page.records.count }
        rest.countsAll = false
        next = rest
        guard isFirst, rest.isDescending else { return }
        (rest.isDescending, rest.limit) = (false, 0)
        survey = rest
    }

    /// Puts the other fields of the `RangeResponse` around the records.
    private func frame(hasMore: Bool) {
        var (start, end) = (ProtobufWriter(), ProtobufWriter())
        start.write(header)
        end.endRange(hasMore: hasMore, count: total ?? records)
        prepend(.encoded(start.bytes, .first(messageBytes: start.bytes.count + recordBytes + end.bytes.count)))
        append(.encoded(end.bytes, .last))
    }

    /// After a compaction, the newest records that are not younger than the revision stand in. Each of them is a record
    /// of the measured page, so they are that page if they have its size.
    private func query(for keys: KeyRange) -> RangeQuery {
        var query = whole
        (query.range, query.limit, query.countsAll, query.pageBytesMax) = (keys, 0, false, .max)
        if isCompacted {
            query.revision = 0
            query.modRevisions = whole.modRevisions.clamped(to: 0...whole.revision)
        }
        return query
    }

    private static func encode(_ page: RangePage, bytes: Int) -> Chunk {
        var writer = ProtobufWriter(capacity: bytes)
        for record in page.records { writer.write(2, record: record) }
        return .encoded(writer.bytes, .records)
    }

    private func append(_ chunk: Chunk) {
        chunks.append(chunk)
        grant.resize(to: grant.bytes + chunk.memoryBytes)
    }

    private func prepend(_ chunk: Chunk) {
        chunks.prepend(chunk)
        grant.resize(to: grant.bytes + chunk.memoryBytes)
    }

    private func removeFirstChunk() { grant.resize(to: grant.bytes - chunks.removeFirst().memoryBytes) }
}
