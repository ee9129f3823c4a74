// How a watch of a Watch stream begins: it waits for the rate of requests, and then the engine opens it. A rate must
// never refuse a watch: etcd's clients resume all their watches at once, and take a refusal as final.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

/// The new watches of one stream that wait for the rate. ``EtcdWatchLimits/requestsMax`` bounds their number.
final class WatchAdmission {
    /// The oldest watch begins after this time anyway, because other requests may always use the rate up first.
    static let waitMax: TimeAmount = .seconds(1)
    private static let pause: TimeAmount = .milliseconds(50)

    private let caller: Caller
    private let loop: any EventLoop
    private var waiting: [() -> Void] = []
    private var waited: TimeAmount = .zero

    init(for caller: Caller, on loop: any EventLoop) {
        self.caller = caller
        self.loop = loop
    }

    /// Counts a request, and runs `begin` once the rate allows it, perhaps inside the call.
    func enqueue(bytes: Int, begin: @escaping () -> Void) {
        caller.count(bytes: bytes)
        waiting.append(begin)
        if waiting.count == 1 { admit() }
    }

    func close() { waiting = [] }

    private func admit() {
        while !waiting.isEmpty, caller.admitIfWithinRates(bytes: .exempt, isUrgent: false) || waited >= Self.waitMax {
            waited = .zero
            waiting.removeFirst()()
        }
        guard !waiting.isEmpty else { return }
        waited += Self.pause
        loop.assumeIsolated().scheduleTask(in: Self.pause) { self.admit() }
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
    func begin(for caller: Caller, in shared: EtcdWatches, done: @escaping () -> Void) {
        let isConfirmed = caller.user != nil || creation.query.from == nil && shared.node.hasLeader
        open(isConfirmed ? .linearizable : .stale, caller, shared.keys, done)
    }

    private func open(
        _ consistency: ReadConsistency, _ caller: Caller, _ keys: KeyDispatcher, _ done: @escaping () -> Void
    ) {
        keys.watch(creation.query, consistency: consistency, caller: caller) { [self] opened in
            if consistency != .stale, caller.user == nil, case .failure(let error) = opened,
                case .failed? = error as? WatchEnd
            {
                return open(.stale, caller, keys, done)
            }
            result = opened
            if creation.startsBeforeHistory, case .success = opened {
                result = .failure(WatchEnd.refused(.compacted(oldestRevision: 1)))
            }
            done()
        }
    }
}
