// Answers a group's waiting requests when they complete, when they time out, and when the group closes.
import Raft

extension Group {
    /// Calls `body` with the applied index once `index` is applied. The state machine must not change while `body`
    /// runs, so the call waits for a running worker.
    func whenApplied(
        _ index: LogIndex, deadline: UInt64, _ body: @escaping @Sendable (Result<LogIndex, RequestError>) -> Void
    ) {
        if index <= applier.applied, !applier.isWorking { return body(.success(applier.applied)) }
        if waiters.isFull {
            return body(.failure(.unavailable("too many requests wait for this group to apply entries; try again")))
        }
        waiters.append(ApplyWaiter(index: index, deadline: deadline, body: body))
        context.schedule.touch(self)
    }

    func wakeWaiters() {
        guard !waiters.isEmpty, !applier.isWorking else { return }
        for waiter in waiters.drain(applied: applier.applied) { waiter.body(.success(applier.applied)) }
    }

    /// Answers confirmed reads whose index is applied.
    func serveReads() {
        allowUnconfirmedReads()
        for request in reads.drainServable(applied: applier.applied) { request.completion(.success(())) }
    }

    /// Gives up on requests whose time is over; called once a tick while the group is awake.
    func expireRequests() {
        let now = context.now
        writes.drainExpired(now: now).fail(.unknown("no quorum answered in time"))
        proposals.drainExpired(now: now).fail(
            .unavailable(
                core.role == .leader
                    ? "the store is behind with its background work; slow down" : "no leader took the write in time"))
        expireReaders(now: now)
    }

    private func expireReaders(now: UInt64) {
        for request in reads.drainExpired(now: now) {
            request.completion(.failure(.unavailable("no leader confirmed the read in time")))
        }
        for waiter in waiters.drainExpired(now: now) {
            let why = "entry \(waiter.index) was not applied here in time; entry \(applier.applied) is"
            waiter.body(.failure(.unavailable(why)))
        }
    }

    /// Fails all waiting requests because the group closes on this node.
    /// - Parameters:
    ///   - refusal: the error for commands that were not proposed.
    ///   - unknown: the reason given for proposed commands, whose outcome is unknown.
    func failRequests(_ refusal: RequestError, unknown: String) {
        if isReadUnconfirmed { setReadUnconfirmed(false) }
        proposals.drain().fail(refusal)
        for entry in writes.drain() { entry.fail(.unknown(unknown)) }
        log.giveUp().fail(.unknown(unknown))
        expireReaders(now: .max)
    }
}
