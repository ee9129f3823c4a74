// A watch's changes as server-sent events (the WHATWG HTML standard, §9.2). An event's ID says how far the client has
// read, so that a new stream from any node neither loses nor repeats an event:
//
//   7      all changes through revision 7
//   8.2    those, and the first two of revision 8, in the order of their keys
import HTTPTypes
import KeyValue
import NIOCore
import ServerConfig
import UserInput

/// Writes the events of one stream.
struct WatchText {
    /// Where a stream begins: at a revision, of which the client may have some events already.
    struct Start: Hashable, Sendable {
        var revision: UInt64
        var seen: Int = 0
    }

    /// The position of the first event that the client does not have yet.
    private var next: Start

    init(from start: Start) { next = start }

    /// Reads the value of `Last-Event-ID`.
    static func start(after id: String) throws(HTTPProblem) -> Start {
        let parts: [Substring] = id.split(separator: ".", omittingEmptySubsequences: false)
        if let revision = UInt64(parts[0]), revision < .max {
            if parts.count == 1 { return Start(revision: revision + 1) }
            if parts.count == 2, revision > 0, let seen = Int(parts[1]), seen > 0 {
                return Start(revision: revision, seen: seen)
            }
        }
        throw .badRequest("Last-Event-ID is \(TypedValue.quoted(id)); give the 'id' of an event, such as 7 or 8.2")
    }

    /// An event that only says how far the stream is.
    func position(named name: StaticString) -> ByteBuffer {
        let revision = max(next.revision, 1) - 1
        var data = JSONText(capacity: 40)
        data.write("revision", revision)
        var text = ByteBuffer()
        Self.write(name, id: next.seen > 0 ? "\(next.revision).\(next.seen)" : "\(revision)", data, to: &text)
        return text
    }

    /// The events of a batch that the client does not have.
    mutating func events(of batch: WatchBatch) -> ByteBuffer {
        // The sort is stable, so several changes of one key keep their order.
        let events = batch.events.sorted { one, other in
            one.record.modRevision != other.record.modRevision
                ? one.record.modRevision < other.record.modRevision
                : one.record.key.lexicographicallyPrecedes(other.record.key)
        }
        var text = ByteBuffer()
        var count = 0
        for (place, event) in events.enumerated() {
            let revision = event.record.modRevision
            let isLast = place + 1 == events.count || events[place + 1].record.modRevision != revision
            count += 1
            if revision != next.revision || count > next.seen {
                Self.write(event, id: isLast ? "\(revision)" : "\(revision).\(count)", to: &text)
            }
            if isLast { count = 0 }
        }
        pass(batch)
        return text
    }

    /// Whether the text of the next batch is the same as for any other stream.
    fileprivate var isBetweenRevisions: Bool { next.seen == 0 }

    /// Moves past a batch whose text is written.
    fileprivate mutating func pass(_ batch: WatchBatch) {
        if batch.revision >= next.revision { next = Start(revision: min(batch.revision, .max - 1) + 1) }
    }

    /// The last event. It has no ID, so the client's stays.
    static func end(_ problem: HTTPProblem) -> ByteBuffer {
        let isDenied = problem.status == .unauthorized || problem.status == .forbidden
        var data = JSONText()
        data.write("code", problem.code ?? (isDenied ? "denied" : "unavailable"))
        data.write("error", problem.message)
        if let floor = problem.floor { data.write("floor", floor) }
        var text = ByteBuffer()
        write("end", id: nil, data, to: &text)
        return text
    }

    private static func write(_ event: KeyEvent, id: String, to text: inout ByteBuffer) {
        var data = JSONText()
        data.write("type", event.kind == .put ? "put" : "delete")
        data.write(event.record, withValue: event.kind == .put)
        if let previous = event.previous {
            var object = JSONText()
            object.write(previous)
            data.write("previous", object: object)
        }
        write(event.kind == .put ? "put" : "delete", id: id, data, to: &text)
    }

    private static func write(_ name: StaticString, id: String?, _ data: JSONText, to text: inout ByteBuffer) {
        text.writeString("event: \(name)\n")
        if let id { text.writeString("id: \(id)\n") }
        text.writeStaticString("data: ")
        text.writeImmutableBuffer(data.finished())
        text.writeStaticString("\n\n")
    }
}

/// Remembers the latest text, so that streams with the same events encode them once.
final class SharedText {
    private var latest: (events: [KeyEvent], bytes: ByteBuffer)?

    func forget() { latest = nil }

    func encode(_ batch: WatchBatch, as text: inout WatchText) -> (bytes: ByteBuffer, isNew: Bool) {
        guard text.isBetweenRevisions else { return (text.events(of: batch), true) }
        if let latest, latest.events == batch.events {
            text.pass(batch)
            return (latest.bytes, false)
        }
        let bytes = text.events(of: batch)
        latest = (batch.events, bytes)
        return (bytes, true)
    }
}
