// Proves that a node's users are not outdated. The node asks the controller's majority what is committed, applies it,
// and then trusts its table for a short time from when it asked. A change that takes rights away is acknowledged only
// after that time. So a node that is cut off, frozen or behind must never act on a revoked right.
package import Cluster
import Synchronization

/// A node's lease on its table of users. Requests renew it; an idle node lets it end.
package final class UsersLease: UserRights {
    /// Waits until this node has applied what the controller has committed.
    typealias CatchUp = @Sendable (UsersLease, @escaping @Sendable (_ isDone: Bool) -> Void) -> Void

    /// Nanoseconds for which a confirmation holds, from when it was asked for. After that a request waits for a new
    /// one, and is refused as unavailable if none comes.
    static let nanoseconds: UInt64 = 500_000_000
    /// Nanoseconds between confirmations while requests arrive. The rest of the lease is for the round trip.
    static let renewalNanoseconds: UInt64 = 100_000_000

    private typealias Waiter = PendingRequests.Request<Void>

    private struct State {
        var validUntil: UInt64 = 0
        /// When the newest confirmation was asked for.
        var asked: UInt64?
        /// The unanswered confirmations by when they were asked for. ``PendingRequests`` bounds their waiters.
        var rounds: [UInt64: [Waiter]] = [:]
    }

    private let state = Mutex(State())
    private let clock: AccessClock
    private let tableVersion: @Sendable () -> UInt64
    private let hasPeers: @Sendable () -> Bool
    private let catchUp: CatchUp

    init(
        clock: AccessClock, version: @escaping @Sendable () -> UInt64,
        hasPeers: @escaping @Sendable () -> Bool, catchUp: @escaping CatchUp
    ) {
        self.clock = clock
        tableVersion = version
        self.hasPeers = hasPeers
        self.catchUp = catchUp
    }

    /// The lease of a node, which asks its own host.
    package convenience init(
        inbox: HostInbox, version: @escaping @Sendable () -> UInt64, hasPeers: @escaping @Sendable () -> Bool
    ) {
        self.init(clock: AccessClock(), version: version, hasPeers: hasPeers) { lease, done in
            // The caller should have time left to ask another node.
            guard !inbox.counters.lacksController.load(ordering: .relaxed) else { return done(false) }
            let read = ReadRequest { result in
                guard case .success = result else { return done(false) }
                done(true)
                inbox.post(.run { $0.resumeParked(under: lease) }, lane: .control)
            }
            inbox.post(.read(.controller, read), lane: .control)
        }
    }

    package var version: UInt64 { tableVersion() }

    /// Whether the lease holds. Starts a renewal if one is due. Read the table after this call, not before.
    package func isCurrent() -> Bool {
        let now = clock.now()
        let (holds, isDue) = state.withLock { state in
            (now < state.validUntil, Self.beginRoundIfDue(&state, now: now))
        }
        if isDue { ask(at: now) }
        return holds
    }

    /// Calls `done` once, on any thread: with nil when the table has every change that was acknowledged before.
    func whenCurrent(_ done: @escaping @Sendable (AccessRefusal?) -> Void) {
        let waiter: Waiter? = PendingRequests.shared.begin(.read) { result in
            if case .success = result { done(nil) } else { done(.usersUnconfirmed) }
        }
        guard let waiter else { return }
        let now = clock.now()
        let (answer, isDue): (Result<Void, RequestError>?, Bool) = state.withLock { state in
            if now < state.validUntil { return (.success(()), false) }
            let isDue = Self.beginRoundIfDue(&state, now: now)
            // A round that failed a moment ago answers for this request too.
            guard let asked = state.asked, state.rounds[asked] != nil else { return (.failure(Self.failure), false) }
            state.rounds[asked]?.append(waiter)
            return (nil, isDue)
        }
        if let answer { waiter.resolve(answer) }
        if isDue { ask(at: now) }
    }

    /// Waits until no node can hold a lease from before a change that was just committed.
    package func outlastOthers() async {
        if hasPeers() { await clock.sleep(.nanoseconds(Self.nanoseconds)) }
    }

    private static let failure = RequestError.unavailable(
        "no majority has confirmed that this node's users are current")

    private static func beginRoundIfDue(_ state: inout State, now: UInt64) -> Bool {
        if let asked = state.asked, now < asked + renewalNanoseconds { return false }
        state.asked = now
        state.rounds[now] = []
        return true
    }

    private func ask(at time: UInt64) {
        catchUp(self) { [self] isDone in
            let waiters = state.withLock { state in
                if isDone { state.validUntil = max(state.validUntil, time + Self.nanoseconds) }
                return state.rounds.removeValue(forKey: time) ?? []
            }
            for waiter in waiters { waiter.resolve(isDone ? .success(()) : .failure(Self.failure)) }
        }
    }
}

extension Caller {
    /// Whether permissions that are checked from now on are up to date. A caller who is no user needs no lease.
    package var isConfirmed: Bool {
        guard case .user = identity, let lease = authenticator.lease else { return true }
        return lease.isCurrent()
    }

    /// Calls `done` once, on any thread: with nil when the caller's permissions are up to date.
    package func whenConfirmed(_ done: @escaping @Sendable (AccessRefusal?) -> Void) {
        guard !isConfirmed, let lease = authenticator.lease else { return done(nil) }
        lease.whenCurrent { [self] refusal in done(refusal.map { refuse($0, "authenticate", "") }) }
    }

    /// Waits until the caller's permissions are up to date. Check them afterwards: before a change is proposed, and
    /// before the result of a read is sent.
    package func confirm() async throws(AccessRefusal) {
        if isConfirmed { return }
        let refusal = await withCheckedContinuation { continuation in
            whenConfirmed { continuation.resume(returning: $0) }
        }
        if let refusal { throw refusal }
    }
}
