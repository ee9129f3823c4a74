// A lease that is kept alive while a body runs. The client trusts it for a time that it counts on its own clock, from
// when it sent the last renewal that was confirmed: the cluster can't have started the lease's time before that.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

/// The time for which a lease certainly lasts. Once it is over, it stays over.
final class LeaseTerm: Sendable {
    private struct State {
        var end: ClientClock.Instant
        var loss: ClientError?
    }

    let lease: KeyLease
    private let clock: ClientClock
    private let state: Mutex<State>

    init(_ lease: KeyLease, sent: ClientClock.Instant, clock: ClientClock) {
        self.lease = lease
        self.clock = clock
        state = Mutex(State(end: sent + lease.trustedTime))
    }

    /// Returns the term's end.
    /// - Throws: why the lease may have ended.
    @discardableResult
    func check() throws -> ClientClock.Instant {
        try state.withLock { state in
            if state.loss == nil, clock.now >= state.end {
                state.loss = .lost("the lease may have ended, because no renewal was confirmed in time")
            }
            if let loss = state.loss { throw loss }
            return state.end
        }
    }

    /// Notes the confirmation of a renewal.
    func extend(sent: ClientClock.Instant) {
        state.withLock { if clock.now < $0.end { $0.end = sent + lease.trustedTime } }
    }

    /// Ends the term at once.
    func end(_ loss: ClientError) {
        state.withLock { $0.loss = $0.loss ?? loss }
    }
}

extension KeyLease {
    /// The last part of the time to live, in which the lease is not trusted. It allows for clocks of different speed,
    /// and lets the holder stop. `Server lock` waits this long between SIGTERM and SIGKILL.
    package var stoppingTime: Duration { timeToLive / 10 }

    fileprivate var trustedTime: Duration { timeToLive - stoppingTime }
    fileprivate var renewalPeriod: Duration { timeToLive / 3 }
}

extension ClientError {
    /// The failure of a body whose lease or lock can't be trusted any longer.
    static func lost(_ text: String) -> ClientError { ClientError(.sessionExpired, text, reason: .leaseEnded) }
}

extension StrataClient {
    /// Runs `body` with a lease that is renewed meanwhile, and revoked afterwards.
    ///
    /// If no renewal is confirmed for nine tenths of `timeToLive`, or the lease is found revoked, `body` is cancelled.
    /// If the calling task is cancelled, the renewals go on until `body` has returned.
    /// - Throws: ``ClientError/Reason/leaseEnded`` if the lease may have ended before `body` did, whatever `body`
    ///   returned or threw.
    public func withLease<Value: Sendable>(
        timeToLive: Duration, _ body: @escaping @Sendable (KeyLease) async throws -> Value
    ) async throws -> Value {
        try await withTerm(timeToLive: timeToLive) { try await body($0.lease) }
    }

    func withTerm<Value: Sendable>(
        timeToLive: Duration, _ body: @escaping @Sendable (LeaseTerm) async throws -> Value
    ) async throws -> Value {
        var sent = clock.now
        let lease = try await grantLease(timeToLive: timeToLive)
        // A grant that waited for an election has used up much of its term.
        if clock.now > sent + lease.renewalPeriod {
            sent = clock.now
            try await renewLease(lease.id)
        }
        let term = LeaseTerm(lease, sent: sent, clock: clock)
        // These tasks are unstructured, so that they outlast the caller's cancellation.
        let timer: Task<Void, any Error> = Task { while true { try await clock.sleep(until: term.check()) } }
        let renewals: Task<Void, Never> = Task { [sent] in
            await renew(term, grantedAt: sent)
            timer.cancel()
        }
        let outcome = await run(
            {
                try term.check()
                return try await body(term)
            }, cancelledAfter: timer)
        renewals.cancel()
        let verdict = Result { try term.check() }
        let isLost: Bool = (try? verdict.get()) == nil
        await release(lease, within: min(options.requestTimeout, isLost ? Self.closeTimeout : lease.timeToLive))
        _ = try verdict.get()
        return try outcome.get()
    }

    /// Runs `body` to its end, and cancels it when `guardian` ends. If `body` ends first, `guardian` is cancelled.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value, cancelledAfter guardian: Task<Void, any Error>
    ) async -> Result<Value, any Error> {
        await withTaskGroup(of: Result<Value, any Error>?.self) { group in
            group.addTask {
                defer { guardian.cancel() }
                do { return .success(try await body()) } catch { return .failure(error) }
            }
            group.addTask {
                _ = await guardian.result
                return nil
            }
            for await outcome in group {
                if let outcome { return outcome }
                group.cancelAll()
            }
            return .failure(CancellationError())
        }
    }

    /// Renews the lease until the task is cancelled, or until it ends the term because no renewal can succeed.
    private func renew(_ term: LeaseTerm, grantedAt granted: ClientClock.Instant) async {
        let period = term.lease.renewalPeriod
        var due = granted + period
        while (try? await clock.sleep(until: due)) != nil {
            let sent = clock.now
            do {
                // One silent server must not use up the whole term.
                try await renewLease(term.lease.id, until: sent + min(period, options.requestTimeout))
                term.extend(sent: sent)
                due = sent + period
            } catch let error as ClientError where error.reason == .leaseEnded {
                return term.end(.lost("the lease was revoked or has run out"))
            } catch let error as ClientError where error.code == .closed {
                return term.end(.lost("the lease can't be renewed, because the client is closed"))
            } catch {
                // The term's timer decides when to give up. A refusal is not worth asking again at once.
                let isTransient: Bool = (error as? ClientError)?.code == .unavailable
                due = clock.now + (isTransient ? options.retryPause : period / 4)
            }
        }
    }

    /// Revokes a lease, even in a cancelled task. A failure is harmless: the lease runs out.
    private func release(_ lease: KeyLease, within time: Duration) async {
        await Task {
            var request: Etcdserverpb_LeaseRevokeRequest = Etcdserverpb_LeaseRevokeRequest()
            request.id = lease.id
            let _: Etcdserverpb_LeaseRevokeResponse? = try? await ask(
                Etcdserverpb_Lease.Method.LeaseRevoke.descriptor, request, until: clock.now + time)
        }.value
    }
}
