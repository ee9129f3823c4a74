// The newest records of a topic for the console, merged from the previews of its partitions. A partition that could
// not be read is named with the reason; it must never look empty.
import FrontEndKit
import NIOCore
import ServerConfig

/// The answer of `/console/records`.
struct RecordListing {
    /// The most partitions that one listing reads. `skipped` counts the others.
    static let partitionsMax: Int = 16

    /// The records of each partition, newest first.
    var previews: [UInt32: [RecordPreview]] = [:]
    var problems: [UInt32: String] = [:]
    /// The number of partitions that were left out.
    var skipped: Int = 0

    /// Newest first. Producers set the times, so a partition's own records stay in the order of their offsets.
    var records: [(partition: UInt32, record: RecordPreview)] {
        var rest = previews.mapValues { $0[...] }
        var merged: [(partition: UInt32, record: RecordPreview)] = []
        while merged.count < RecordPreview.recordsMax {
            let heads: [(partition: UInt32, record: RecordPreview)] = rest.compactMap { number, records in
                records.first.map { (number, $0) }
            }
            guard
                let next = heads.max(by: { ($0.record.timestamp, $1.partition) < ($1.record.timestamp, $0.partition) })
            else { break }
            merged.append(next)
            rest[next.partition]?.removeFirst()
        }
        return merged
    }

    var json: ByteBuffer {
        var body = JSONText()
        body.write("records", records.map { Self.entry($0.record, in: $0.partition) })
        body.write(
            "problems",
            problems.sorted { $0.key < $1.key }.map { partition, reason in
                var entry = JSONText()
                entry.write("partition", UInt64(partition))
                entry.write("reason", reason)
                return entry
            })
        body.write("partitions", UInt64(previews.count + problems.count))
        body.write("skipped", UInt64(skipped))
        return body.finished()
    }

    private static func entry(_ record: RecordPreview, in partition: UInt32) -> JSONText {
        var entry = pair(key: record.key, value: record.value)
        entry.write("partition", UInt64(partition))
        entry.write("offset", record.offset)
        entry.write("time", record.timestamp)
        entry.write("headers", record.headers.map { pair(key: $0.name, value: $0.value) })
        entry.write("headerCount", record.headerCount)
        return entry
    }

    /// A key or a value that is null has no field.
    private static func pair(key: RecordPreview.Excerpt?, value: RecordPreview.Excerpt?) -> JSONText {
        var entry = JSONText()
        if let key {
            entry.write("key", bytes: key.head)
            entry.write("isKeyCut", key.isCut)
        }
        if let value {
            entry.write("value", bytes: value.head)
            entry.write("isCut", value.isCut)
            entry.write("bytes", value.size)
        }
        return entry
    }
}
