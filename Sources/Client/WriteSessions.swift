// Sessions number the client's writes, so that a write whose response was lost can be resent and is applied once. Each
// session has few writes in flight, so that the cluster never forgets a response that is still needed. More concurrent
// writes open more sessions, one at a time and up to a limit: the cluster's session table is bounded, and a further
// session could evict another client's.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

final class WriteSessions: Sendable {
    /// The most writes in flight per session, and the span of their sequences: half of the cluster's window.
    static let writesMax = 32
    /// The most sessions per client. Writes wait when all sessions are full.
    static let sessionsMax = 32

    private struct Session {
        var client: UInt64
        var next: UInt64 = 1
        /// The sequences in flight, ascending.
        var open: [UInt64] = []
    }

    /// The session and the sequence of one write.
    struct Lease: Sendable {
        var client: UInt64
        var sequence: UInt64
        var acknowledged: UInt64

        var message: Strata_V1_SessionSequence {
            var message = Strata_V1_SessionSequence()
            message.client = client
            message.sequence = sequence
            message.acknowledged = acknowledged
            return message
        }
    }

    /// The next action of a write that needs a sequence.
    enum Step: Sendable {
        case take(Lease)
        /// Open a session, then call `opened(_:)` or `openingFailed()`. No other write opens one meanwhile.
        case open
        /// Wait until `changes` differs from this value.
        case wait(change: UInt64)
        case closed
    }

    private struct Waiter {
        var id: UInt64
        var continuation: CheckedContinuation<Void, Never>
    }

    private struct State {
        var sessions: [Session] = []
        var isOpening = false
        var isClosed = false
        /// Sessions that were opened while the client was closing, and must still be closed.
        var leftOver: [UInt64] = []
        /// Counts the events that may unblock a waiter.
        var changes: UInt64 = 0
        var waiters: [Waiter] = []
        var nextWaiter: UInt64 = 0

        mutating func change(waking count: Int) -> [Waiter] {
            changes += 1
            let woken = Array(waiters.prefix(count))
            waiters.removeFirst(woken.count)
            return woken
        }
    }

    private let clock: ClientClock
    private let state = Mutex(State())

    init(clock: ClientClock) { self.clock = clock }

    /// Leases a sequence, or tells the caller to open a session or to wait.
    func step() -> Step {
        state.withLock { state in
            if state.isClosed { return .closed }
            for place in state.sessions.indices {
                // Don't copy the session: the append below would then copy `open`.
                let next = state.sessions[place].next
                let oldest = state.sessions[place].open.first ?? next
                guard state.sessions[place].open.count < Self.writesMax, next - oldest < UInt64(Self.writesMax) else {
                    continue
                }
                state.sessions[place].open.append(next)
                state.sessions[place].next += 1
                return .take(
                    Lease(client: state.sessions[place].client, sequence: next, acknowledged: oldest - 1))
            }
            if state.isOpening || state.sessions.count >= Self.sessionsMax { return .wait(change: state.changes) }
            state.isOpening = true
            return .open
        }
    }

    /// Adds the session that the caller opened after `Step.open`.
    func opened(_ client: UInt64) {
        change(waking: Self.writesMax) { state in
            state.isOpening = false
            if state.isClosed {
                state.leftOver.append(client)
            } else {
                state.sessions.append(Session(client: client))
            }
        }
    }

    /// Reports that opening failed, so that the next waiter tries.
    func openingFailed() {
        change(waking: 1) { $0.isOpening = false }
    }

    /// Releases the lease of a write that will not be sent again.
    func finish(_ lease: Lease) {
        change(waking: 1) { state in
            guard let place = state.sessions.firstIndex(where: { $0.client == lease.client }) else { return }
            state.sessions[place].open.removeAll { $0 == lease.sequence }
        }
    }

    /// Forgets an expired session.
    func drop(_ client: UInt64) {
        change(waking: 1) { $0.sessions.removeAll { $0.client == client } }
    }

    /// Refuses every write from now on.
    /// - Returns: the sessions to end, and whether another is just being opened.
    func close() -> (clients: [UInt64], isOpening: Bool, change: UInt64) {
        change(waking: .max) { $0.isClosed = true }
        return state.withLock { state in
            let clients = state.sessions.map(\.client) + state.leftOver
            state.sessions = []
            state.leftOver = []
            return (clients, state.isOpening, state.changes)
        }
    }

    private func change(waking count: Int, _ body: (inout State) -> Void) {
        let woken = state.withLock { state in
            body(&state)
            return state.change(waking: count)
        }
        for waiter in woken { waiter.continuation.resume() }
    }

    /// Waits until something has changed since `change`, the deadline has come, or the task is cancelled.
    func wait(since change: UInt64, until deadline: ClientClock.Instant) async {
        let id = state.withLock { state in
            state.nextWaiter += 1
            return state.nextWaiter
        }
        let timer = Task {
            try? await clock.sleep(until: deadline)
            self.leave(id)
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let goesOn = state.withLock { state in
                    if state.changes != change || Task.isCancelled || clock.now >= deadline { return true }
                    state.waiters.append(Waiter(id: id, continuation: continuation))
                    return false
                }
                if goesOn { continuation.resume() }
            }
        } onCancel: {
            leave(id)
        }
        timer.cancel()
    }

    /// A waiter gives up.
    private func leave(_ id: UInt64) {
        let waiter = state.withLock { state -> Waiter? in
            guard let place = state.waiters.firstIndex(where: { $0.id == id }) else { return nil }
            return state.waiters.remove(at: place)
        }
        waiter?.continuation.resume()
    }
}

extension StrataClient {
    /// How long a closing client waits for its sessions to close.
    static let closeTimeout = Duration.seconds(1)

    /// Sends one write until it is answered, in a session unless it is idempotent or the options say otherwise.
    /// - Parameter attempt: sends it once.
    func once<Value: Sendable>(
        isIdempotent: Bool,
        _ attempt: @escaping @Sendable (String, CallOptions, Strata_V1_SessionSequence?, SentFlag) async throws -> Value
    ) async throws(ClientError) -> Value {
        let deadline = newDeadline
        guard options.usesSessions, !isIdempotent else {
            return try await send(isIdempotent: isIdempotent, session: nil, until: deadline, attempt)
        }
        var reopened = false
        while true {
            let lease = try await lease(until: deadline)
            defer { sessions.finish(lease) }
            do throws(ClientError) {
                return try await send(isIdempotent: true, session: lease.message, until: deadline, attempt)
            } catch {
                guard error.code == .sessionExpired else { throw error }
                sessions.drop(lease.client)
                // No attempt was applied, or the error would be `unknown`.
                guard !reopened else { throw error }
                reopened = true
            }
        }
    }

    private func send<Value: Sendable>(
        isIdempotent: Bool, session: Strata_V1_SessionSequence?, until deadline: ClientClock.Instant,
        _ attempt: @escaping @Sendable (String, CallOptions, Strata_V1_SessionSequence?, SentFlag) async throws -> Value
    ) async throws(ClientError) -> Value {
        try await retrying(
            first: sharedServer(isRead: false), until: deadline, isRepeatable: isIdempotent,
            effect: session == nil ? .write : .sessionWrite
        ) { (address, options) async -> Attempt<Value> in
            let sent = SentFlag()
            do {
                return .done(try await attempt(address, options, session, sent))
            } catch {
                return self.judge(error, from: address, wasSent: sent.isSet, isIdempotent: isIdempotent)
            }
        }
    }

    /// Leases a sequence. Opens a session, up to `sessionsMax`, if all are full and none is being opened.
    private func lease(until deadline: ClientClock.Instant) async throws(ClientError) -> WriteSessions.Lease {
        while true {
            switch sessions.step() {
            case .take(let lease): return lease
            case .closed: throw ClientError(.closed, "the client is closed")
            case .wait(let change):
                guard clock.now < deadline, !Task.isCancelled else {
                    throw ClientError(
                        .unavailable, "timed out waiting for a session with free capacity; nothing was written")
                }
                await sessions.wait(since: change, until: deadline)
            case .open:
                do throws(ClientError) {
                    sessions.opened(try await openSession(until: deadline))
                } catch {
                    sessions.openingFailed()
                    throw error
                }
            }
        }
    }

    private func openSession(until deadline: ClientClock.Instant) async throws(ClientError) -> UInt64 {
        // An unused session expires by itself.
        try await retryingIdempotent(until: deadline) { (address, options) -> Attempt<UInt64> in
            .done(try await self.keyValue(address).openSession(.init(), options: options).client)
        }
    }

    /// Closes all sessions, so that the cluster need not keep them until they expire.
    func closeSessions() async {
        let deadline = clock.now + min(options.requestTimeout, Self.closeTimeout)
        while true {
            let left = sessions.close()
            await withTaskGroup(of: Void.self) { group in
                for client in left.clients { group.addTask { await self.closeSession(client, until: deadline) } }
            }
            guard left.isOpening, clock.now < deadline, !Task.isCancelled else { return }
            await sessions.wait(since: left.change, until: deadline)
        }
    }

    private func closeSession(_ client: UInt64, until deadline: ClientClock.Instant) async {
        var request = Strata_V1_CloseSessionRequest()
        request.client = client
        let message = request
        // A failure is harmless: the session expires by itself.
        _ = try? await retryingIdempotent(until: deadline) { (address, options) -> Attempt<Void> in
            _ = try await self.keyValue(address).closeSession(message, options: options)
            return .done(())
        }
    }
}
