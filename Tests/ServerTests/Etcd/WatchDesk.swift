// Watch streams in front of the engine's real hub, with a history in memory. The test runs the event loop and the hub's
// turns by hand.
import Cluster
import Foundation
import FrontEndKit
import GRPCCore
import NIOCore
import NIOEmbedded
import StrataProtocol
import SwiftProtobuf
import Synchronization

@testable import EtcdFrontEnd
@testable import KeyValue

/// Work that waits until the test runs it.
final class SteppedWork: BlockingExecutor {
    private let waiting = Mutex<[@Sendable () -> Void]>([])

    func run(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }

    /// Runs one task, counted round from the oldest. Returns false if there is none.
    @discardableResult func step(_ place: Int = 0) -> Bool {
        let work = waiting.withLock { $0.isEmpty ? nil : $0.remove(at: place % $0.count) }
        work?()
        return work != nil
    }
}

final class ListedHistory: WatchHistory {
    struct State {
        var events: [KeyEvent] = []
        var records: [[UInt8]: KeyRecord] = [:]
        var revision: UInt64 = 1
        var oldestRevision: UInt64 = 1
    }

    let state = Mutex(State())

    func bounds() -> (revision: UInt64, oldestRevision: UInt64?) { state.withLock { ($0.revision, $0.oldestRevision) } }

    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch {
        let now = state.withLock { $0 }
        guard revision >= now.oldestRevision else { throw .refused(.compacted(oldestRevision: now.oldestRevision)) }
        let last = min(now.revision, revision + 3)
        let events = now.events.filter {
            $0.record.modRevision >= revision && $0.record.modRevision <= last && query.range.contains($0.record.key)
        }
        let shown = events.map { KeyEvent($0.kind, $0.record, previous: query.returnsPrevious ? $0.previous : nil) }
        return WatchBatch(events: shown, revision: last)
    }
}

final class WatchedStore: PlainKeysOnly {
    let history = ListedHistory()
    let work = SteppedWork()
    let watches: WatchHub?
    let node = Mutex(WatchedNode(clusterID: 11, memberID: 12, term: 13, hasLeader: true, historyFailure: nil))
    let hasMajority = Atomic(true)

    init(ringBytes: Int) {
        let ring = ChangeRing(bytesMax: ringBytes)
        ring.reset(to: 1)
        watches = WatchHub(ring: ring, history: history, blocking: work)
    }

    var revision: UInt64 { history.bounds().revision }
    var events: [KeyEvent] { history.state.withLock { $0.events } }

    /// Changes keys under one revision. A key with a minus in front is deleted.
    func write(_ keys: [String], valueBytes: Int = 1) {
        var list = ChangeList(after: revision, reserving: 0)
        history.state.withLock { state in
            state.revision += 1
            for name in keys {
                let key = Array(name.utf8.drop { $0 == UInt8(ascii: "-") })
                let previous = state.records[key]
                var record = KeyRecord(key: key, modRevision: state.revision)
                if name.hasPrefix("-") {
                    list.delete(key: key, revision: state.revision, previous: previous)
                    state.records[key] = nil
                } else {
                    record.value = [UInt8](repeating: UInt8(truncatingIfNeeded: state.revision), count: valueBytes)
                    record.createRevision = previous?.createRevision ?? state.revision
                    record.version = (previous?.version ?? 0) + 1
                    list.put(record, previous: previous)
                    state.records[key] = record
                }
                state.events.append(KeyEvent(name.hasPrefix("-") ? .delete : .put, record, previous: previous))
            }
        }
        watches?.ring.append(list, through: revision)
    }

    func has(_ key: String) -> Bool { history.state.withLock { $0.records[Array(key.utf8)] != nil } }
    func compact(to revision: UInt64) {
        history.state.withLock { $0.oldestRevision = max($0.oldestRevision, revision) }
    }

    func prepareWatch(
        _ consistency: ReadConsistency, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let isFresh = consistency == .stale || hasMajority.load(ordering: .relaxed)
        completion(isFresh ? .success(()) : .failure(.notLeader(leader: nil)))
    }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {}
    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool { true }
    func confirm(_: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
    }
    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool { false }
    func read(_: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void) {
    }
}

/// Create it after the test's last `await`: its loop belongs to one thread.
final class WatchDesk {
    let loop = EmbeddedEventLoop()
    let transport = RecordingTransport()
    let store: WatchedStore
    private let watches: EtcdWatches
    private(set) var streams: [EtcdWatchStream] = []
    private(set) var ended: [EtcdCallID] = []

    init(ringBytes: Int = WatchLimits.ringBytes, heldBytesMax: Int = EtcdWatchLimits.heldBytesMax) {
        let store = WatchedStore(ringBytes: ringBytes)
        self.store = store
        let keys = RequestLayer { .success(store) }.requests(on: loop)
        watches = EtcdWatches(on: loop, keys: keys, heldBytesMax: heldBytesMax) {
            store.node.withLock { $0 }
        }
    }

    var heldBytes: Int { watches.pump.heldBytes }

    /// Calls are numbered from 0.
    @discardableResult func open(as caller: Caller = .unchecked, _ headers: [String: String] = [:]) -> EtcdCallID {
        let call = EtcdCallID(streams.count)
        var noted = EtcdHeaders()
        for (name, value) in headers { noted.note(name, value) }
        streams.append(
            EtcdWatchStream(call, headers: noted, caller: caller, transport: transport, in: watches) { [unowned self] in
                ended.append(call)
            })
        return call
    }

    func send(on call: EtcdCallID = 0, _ fill: (inout Etcdserverpb_WatchRequest) -> Void) throws {
        let message: [UInt8] = try Etcdserverpb_WatchRequest.with(fill).serializedBytes()
        streams[Int(call)].receive(message)
    }

    func create(
        _ key: String, to end: String = "", on call: EtcdCallID = 0,
        _ fill: (inout Etcdserverpb_WatchCreateRequest) -> Void = { _ in }
    ) throws {
        try send(on: call) {
            $0.createRequest.key = Data(key.utf8)
            $0.createRequest.rangeEnd = Data(end.utf8)
            fill(&$0.createRequest)
        }
    }

    func cancel(_ id: Int64, on call: EtcdCallID = 0) throws { try send(on: call) { $0.cancelRequest.watchID = id } }
    func askProgress(on call: EtcdCallID = 0) throws { try send(on: call) { $0.progressRequest = .init() } }

    /// Lets a call take so many more messages; nil for any number.
    func allow(_ count: Int?, on call: EtcdCallID = 0) {
        transport.credits[call] = count
        streams[Int(call)].resume()
    }

    /// Runs the hub and the loop until both rest.
    func settle() {
        loop.run()
        while store.work.step() {
            while store.work.step() {}
            loop.run()
        }
    }

    func wait(seconds: Int) {
        for _ in 0..<seconds {
            loop.advanceTime(by: .seconds(1))
            settle()
        }
    }

    /// Removes the responses that a call has been sent so far.
    func take(on call: EtcdCallID = 0) throws -> [Etcdserverpb_WatchResponse] {
        try (transport.messages.removeValue(forKey: call) ?? []).map {
            try Etcdserverpb_WatchResponse(serializedBytes: $0)
        }
    }

    /// Settles, and puts the new responses of a call in words.
    func words(on call: EtcdCallID = 0) throws -> [String] {
        settle()
        return try take(on: call).map { response in
            var words = ["\(response.watchID)@\(response.header.revision)"]
            if response.created { words.append("created") }
            if response.canceled { words.append("canceled") }
            if response.compactRevision != 0 { words.append("floor \(response.compactRevision)") }
            if !response.cancelReason.isEmpty { words.append(response.cancelReason) }
            for event in response.events {
                let key = String(decoding: event.kv.key, as: UTF8.self)
                words.append((event.type == .delete ? "-" : "") + key + ":\(event.kv.modRevision)")
            }
            if response.fragment { words.append("more") }
            return words.joined(separator: " ")
        }
    }

    func failure(of call: EtcdCallID = 0) -> RPCError? { transport.ends[call] ?? nil }

    func finish() {
        for stream in streams { stream.close() }
        wait(seconds: 2)
    }
}
