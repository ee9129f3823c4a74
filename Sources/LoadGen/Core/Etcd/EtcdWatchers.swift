// The watchers of a load on etcd's API. Each must get every write of its kind once, in the order of revisions. Reads
// no clock and no socket.
import Base
import Foundation
import StrataProtocol
import SwiftProtobuf

struct EtcdWatchers {
    private struct Watcher {
        var revision: UInt64
        var received: RevisionDigest = RevisionDigest()
    }

    private let shape: EtcdShape
    /// Every watcher begins after this revision.
    private let start: UInt64
    private var watchers: [Watcher]
    /// For each stream, the watcher that each of the server's ids stands for.
    private var ids: [[UInt64: Int]]
    /// For each kind, the writes since `start`.
    private var written: [RevisionDigest]
    /// Watchers that the server has not confirmed yet.
    private(set) var unconfirmed: Int
    /// Events of acknowledged writes that have not come yet. An event may come first, so this may be negative.
    private(set) var undelivered: Int = 0
    private(set) var findings: EtcdFindings = EtcdFindings()

    init(_ shape: EtcdShape, after start: UInt64) {
        self.shape = shape
        self.start = start
        watchers = Array(repeating: Watcher(revision: start), count: shape.watchers)
        ids = Array(repeating: [:], count: shape.watchStreams)
        written = Array(repeating: RevisionDigest(), count: shape.kinds)
        unconfirmed = shape.watchers
    }

    private func members(of stream: Int) -> Range<Int> {
        stream * EtcdShape.watchersPerStream..<min(shape.watchers, (stream + 1) * EtcdShape.watchersPerStream)
    }

    /// The messages that create the watchers of a stream.
    func requests(of stream: Int) throws -> [[UInt8]] {
        try members(of: stream).map { (watcher: Int) -> [UInt8] in
            let range = shape.range(of: watcher % shape.kinds)
            var request = Etcdserverpb_WatchRequest()
            request.createRequest.key = Data(range.start)
            request.createRequest.rangeEnd = Data(range.end)
            request.createRequest.startRevision = Int64(clamping: start &+ 1)
            request.createRequest.prevKv = shape.wantsPrevious
            return try request.serializedBytes()
        }
    }

    mutating func expect(_ key: Int, at revision: UInt64) {
        written[shape.kind(of: key)].add(revision)
        undelivered += shape.watchers(of: shape.kind(of: key))
    }

    /// Checks a `WatchResponse`. For each correct event, calls `deliver` with the number of the write that caused it.
    mutating func receive(
        _ message: UnsafeRawBufferPointer, on stream: Int, deliver: (UInt32) -> Void
    ) throws(LoadGenError) {
        let notice = try EtcdWatchNotice(message)
        guard !notice.isCanceled else {
            let reason = String(decoding: notice.reason.prefix(200), as: UTF8.self)
            throw .cluster("the server canceled a watch: \(reason.isEmpty ? "its revision is compacted" : reason)")
        }
        if notice.isCreated {
            // Servers confirm in the order of the requests.
            let next = members(of: stream).lowerBound + ids[stream].count
            guard members(of: stream).contains(next), ids[stream].updateValue(next, forKey: notice.watch) == nil else {
                throw .cluster("the server confirmed a watch twice")
            }
            unconfirmed -= 1
        }
        let watcher = ids[stream][notice.watch]
        var reader = ProtobufReader(message)
        while let field = try reader.next() {
            guard field == EtcdWatchNotice.eventField else { continue }
            guard let watcher else { throw .cluster("the server sent events of a watch that it has not confirmed") }
            if let write = accept(try EtcdEvent(reader.content), by: watcher) { deliver(write) }
        }
    }

    private mutating func accept(_ event: EtcdEvent, by watcher: Int) -> UInt32? {
        guard event.isPut, let record = event.record, let found = shape.identify(record),
            shape.kind(of: found.key) == watcher % shape.kinds
        else {
            findings.note("watcher \(watcher) got an event that is not a write to its keys")
            return nil
        }
        let last = watchers[watcher].revision
        guard record.modRevision > last else {
            findings.note("watcher \(watcher) got revision \(record.modRevision) after \(last)")
            return nil
        }
        if shape.wantsPrevious, !precedes(event.previous, record, of: found.key) {
            findings.note("watcher \(watcher) got revision \(record.modRevision) without the key's previous value")
        }
        watchers[watcher].revision = record.modRevision
        watchers[watcher].received.add(record.modRevision)
        undelivered -= 1
        return found.write
    }

    private func precedes(_ previous: EtcdRecord?, _ record: EtcdRecord, of key: Int) -> Bool {
        guard let previous else { return false }
        return shape.identify(previous)?.key == key && previous.modRevision < record.modRevision
            && previous.version &+ 1 == record.version
    }

    /// Compares what each watcher got with what was written. Call it when no write is in flight and no event is due.
    mutating func audit() {
        for (index, watcher) in watchers.enumerated() {
            let due = written[index % shape.kinds]
            guard watcher.received != due else { continue }
            findings.note(
                "watcher \(index) got \(watcher.received.count) events, which are not those of the \(due.count) "
                    + "writes of its keys")
        }
    }
}
