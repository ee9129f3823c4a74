// The newest records of a partition, shortened for display. It reads backwards, one batch at a time, so that the bounds
// drop old records and never the newest. A preview must stay small, whatever the records hold.
package import Broker
import Cluster
import Records
import Synchronization

/// The beginning of one record.
package struct RecordPreview: Hashable, Sendable {
    /// The first bytes of a key, a value or a header's name.
    package struct Excerpt: Hashable, Sendable {
        /// The most bytes that are shown. ``isCut`` says whether there are more.
        package static let bytesMax: Int = 256

        package let head: [UInt8]
        /// The size of the whole key, value or name, in bytes.
        package let size: UInt64

        package init(head: [UInt8], size: UInt64) { (self.head, self.size) = (head, size) }

        /// Cuts text between characters: up to three continuation bytes (10xxxxxx) follow a first byte.
        package init(_ whole: ArraySlice<UInt8>) {
            var end = whole.startIndex + min(whole.count, Self.bytesMax)
            for _ in 0..<3 where end < whole.endIndex && whole[end] & 0xC0 == 0x80 { end -= 1 }
            self.init(head: Array(whole[..<end]), size: UInt64(whole.count))
        }

        package var isCut: Bool { UInt64(head.count) < size }
    }

    /// The beginning of one header.
    package struct Header: Hashable, Sendable {
        package let name: Excerpt
        package let value: Excerpt?

        package init(name: Excerpt, value: Excerpt?) { (self.name, self.value) = (name, value) }
    }

    /// The most records of a preview. Older ones are left out.
    package static let recordsMax: Int = 20
    /// The most headers that are shown of a record. ``headerCount`` counts the others too.
    package static let headersMax: Int = 8
    /// No further batch is read after this many bytes of stored batches and of their decoded records.
    package static let readBytesMax: Int = 4 * 1024 * 1024
    /// The most reads for one preview, which then shows the records found so far. A long aborted transaction may hide
    /// the records before it.
    private static let fetchesMax: Int = 4096
    /// The most partitions that a node reads for previews at a time. One more read is refused as unavailable.
    package static let readsMax: Int = 64
    private static let reads: Atomic<Int> = Atomic(0)

    package let offset: UInt64
    /// Milliseconds since 1970.
    package let timestamp: Int64
    package let key: Excerpt?
    package let value: Excerpt?
    package let headers: [Header]
    /// The number of all headers of the record, shown or not.
    package let headerCount: UInt64

    package init(
        offset: UInt64, timestamp: Int64, key: Excerpt?, value: Excerpt?, headers: [Header], headerCount: UInt64
    ) {
        (self.offset, self.timestamp, self.key, self.value) = (offset, timestamp, key, value)
        (self.headers, self.headerCount) = (headers, headerCount)
    }

    private init(_ record: Record) {
        self.init(
            offset: record.offset, timestamp: record.timestamp, key: record.key.map { Excerpt($0) },
            value: record.value.map { Excerpt($0) },
            headers: record.headers.prefix(Self.headersMax).map { header in
                Header(name: Excerpt(ArraySlice(header.key.utf8)), value: header.value.map { Excerpt($0[...]) })
            }, headerCount: UInt64(record.headers.count))
    }

    /// Reads this node's replica, newest record first. The caller has checked the permission.
    /// - Parameter milliseconds: how long all reads together may take.
    /// - Throws: `RequestError`.
    package static func newest(
        of topic: String, partition: UInt32, in broker: any BrokerService, within milliseconds: Int64
    ) async throws -> [RecordPreview] {
        defer { reads.subtract(1, ordering: .relaxed) }
        guard reads.add(1, ordering: .relaxed).newValue <= readsMax else {
            throw RequestError.unavailable("too many previews of records are running on this node; slow down")
        }
        let deadline: ContinuousClock.Instant = .now + .milliseconds(milliseconds)
        let offsets = try await PendingRequests.shared.run(.read, within: milliseconds) {
            broker.offsets(topic: topic, partition: partition, from: .any, completion: $0)
        }.get()
        var found: [RecordPreview] = []
        var end = offsets.stableOffset
        var (bytes, fetches) = (0, 0)
        // How far before `end` the next read begins. It doubles in holes.
        var span: UInt64 = 1
        while end > offsets.logStartOffset, found.count < recordsMax, bytes < readBytesMax, fetches < fetchesMax {
            fetches += 1
            let left = Int64((deadline - .now) / .milliseconds(1))
            guard left > 0 else { throw RequestError.unavailable("the records were not read in time; try again") }
            let last = end - min(span, end - offsets.logStartOffset)
            let result = await PendingRequests.shared.run(.read, within: left) {
                broker.fetch(
                    FetchPosition(topic: topic, partition: partition, offset: last, maxBytes: 1), waitMilliseconds: 0,
                    from: .any, isolation: .committed, completion: $0)
            }
            // Retention has removed the older records meanwhile.
            if case .failure(.invalid(.offsetOutOfRange, _)) = result { break }
            let fetched = try result.get()
            defer { withExtendedLifetime(fetched.grant) {} }
            guard fetched.partitionID == offsets.partitionID else {
                throw RequestError.unavailable("the topic was deleted and created again; try again")
            }
            let batch = SparseBatch(firstOf: fetched.bytes[...])?.offsets
            // A read may stop in the middle of holes, with records between it and `end`.
            if batch == nil, fetched.nextOffset > last, fetched.nextOffset < end {
                span = max(span / 2, 1)
                continue
            }
            guard let batch, batch.lowerBound < end else {
                (end, span) = (last, min(span * 2, end))
                continue
            }
            guard batch.upperBound >= end else {
                span = max(span / 2, 1)
                continue
            }
            span = 1
            let wanted = offsets.logStartOffset..<end
            let count = recordsMax - found.count
            let tail = try await besideEventLoops { try Tail(of: fetched.bytes, in: wanted, count: count) }
            found += tail.records.reversed()
            bytes += tail.bytes
            end = min(last, tail.start)
        }
        return found
    }

    /// The last records of one batch.
    private struct Tail {
        var records: [RecordPreview] = []
        var start: UInt64
        var bytes: Int

        init(of stored: [UInt8], in wanted: Range<UInt64>, count: Int) throws {
            bytes = stored.count
            start = wanted.lowerBound
            do throws(RecordsError) {
                guard let batch = try RecordBatchView.batches(in: stored).first else { return }
                start = UInt64(clamping: batch.baseOffset)
                guard !batch.isControl else { return }
                var reader = try batch.reader()
                while let record = try reader.next() {
                    bytes += (record.key?.count ?? 0) + (record.value?.count ?? 0)
                    for header in record.headers {
                        bytes += MemoryLayout<RecordHeader>.stride + header.key.utf8.count + (header.value?.count ?? 0)
                    }
                    guard wanted.contains(record.offset), wanted.upperBound - record.offset <= count else { continue }
                    records.append(RecordPreview(record))
                }
            } catch {
                throw RequestError.storage("the batch with offset \(wanted.upperBound - 1) can't be read: \(error)")
            }
        }
    }
}
