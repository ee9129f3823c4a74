// One watch of a Watch stream, from its request to its end.
import Cluster
import FrontEndKit
import KeyValue

/// A watch whose creation the client has been told.
final class EtcdWatch {
    let id: Int64
    let source: KeyWatch
    let selection: WatchSelection
    private let wantsNotices: Bool
    /// The revision before the first one that the watch reports. It may lie in the future.
    let beforeStart: UInt64
    /// All events through this revision are on their way to the client.
    private(set) var served: UInt64
    private(set) var isOpen: Bool = true
    /// It fetches events again that it gave back.
    private(set) var isRecalled: Bool = false
    /// It has sent events in this period of `progress_notify`.
    private var wasActive: Bool = false
    private(set) var isNoticeDue: Bool = false

    init(id: Int64, _ creation: WatchCreation, source: KeyWatch) {
        self.id = id
        self.source = source
        selection = creation.selection
        wantsNotices = creation.wantsNotices
        beforeStart = creation.query.from.map { $0 - 1 } ?? source.revision
        served = beforeStart
    }

    func serve(through revision: UInt64) { served = max(served, revision) }

    func recall() { isRecalled = true }

    /// - Returns: whether the watch was recalled.
    func endRecall() -> Bool { exchange(&isRecalled, with: false) }

    /// Ends a period of `progress_notify`. If it had no events, the watch asks the engine how far it is.
    func endPeriod() {
        guard wantsNotices else { return }
        isNoticeDue = !exchange(&wasActive, with: false)
        if isNoticeDue { source.requestProgress() }
    }

    func noteEventsSent() { (wasActive, isNoticeDue) = (true, false) }

    func noteNoticeSent() { isNoticeDue = false }

    func close() {
        isOpen = false
        source.close()
    }
}

/// A watch that the engine is opening.
final class WatchOpening {
    let creation: WatchCreation
    /// A failure is a `WatchEnd` or an `AccessRefusal`.
    private(set) var result: Result<KeyWatch, any Error>?

    init(_ creation: WatchCreation) { self.creation = creation }

    /// A watch from now on must not begin before a write that the client has seen, and a user's permissions must be up
    /// to date; both need a majority. Without one, a watch that needs no permission begins where this node is, as in
    /// etcd.
    /// - Parameter done: runs on the event loop, perhaps inside the call.
    func begin(for caller: Caller, in shared: WatchLoop, done: @escaping () -> Void) {
        let isConfirmed = caller.user != nil || creation.query.from == nil && shared.node.hasLeader
        open(isConfirmed ? .linearizable : .stale, caller, shared.keys, done)
    }

    private func open(
        _ consistency: ReadConsistency, _ caller: Caller, _ keys: KeyDispatcher, _ done: @escaping () -> Void
    ) {
        keys.watch(creation.query, consistency: consistency, caller: caller, progressEvery: nil) { [self] opened in
            if consistency != .stale, caller.user == nil, case .failure(let error) = opened,
                case .failed? = error as? WatchEnd
            {
                return open(.stale, caller, keys, done)
            }
            result = opened
            if creation.startsBeforeHistory, case .success = opened {
                result = .failure(WatchEnd.refused(.compacted(floor: 1)))
            }
            done()
        }
    }
}
