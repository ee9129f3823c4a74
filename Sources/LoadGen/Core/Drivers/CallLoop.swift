// The closed loop for a client library with async calls: one task for each client, one call under way in each. It
// measures as ClosedLoop does: service times of the operations that end inside the window. It retries nothing, and
// the first failure ends the loop.
import Base
import LabKit
import Synchronization

/// Runs a workload once. The warm-up begins when the loop is made.
final class CallLoop<Workload: ClosedLoopWorkload>: Sendable {
    typealias Call = @Sendable (KeyRequest) async throws -> KeyAnswer

    private let plan: ClosedLoopPlan
    /// Nanoseconds, counted on from those of MonotonicClock at the loop's start.
    private let now: @Sendable () -> UInt64
    private let sleepUntilGivingUp: @Sendable () async throws -> Void
    private let state: Mutex<CallState<Workload>>

    init(_ plan: ClosedLoopPlan, _ workload: Workload, clock: some Clock<Duration> = ContinuousClock()) {
        precondition(plan.pace == nil, "calls make a closed loop only")
        self.plan = plan
        let (begun, origin) = (clock.now, MonotonicClock.now())
        now = {
            let (seconds, attoseconds) = begun.duration(to: clock.now).components
            return origin + UInt64(seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
        }
        let end = begun.advanced(by: .seconds(plan.warmupSeconds + plan.windowSeconds + plan.giveUpSeconds))
        sleepUntilGivingUp = { try await clock.sleep(until: end, tolerance: nil) }
        let start = origin + UInt64(plan.warmupSeconds * 1e9)
        let window = start..<start + UInt64(plan.windowSeconds * 1e9)
        state = Mutex(CallState(outcome: ClosedLoopOutcome(workload: workload, window: window)))
    }

    /// Calls until the window or the workload ends, or a call fails. Calls that are still open `giveUpSeconds` after
    /// the window are cancelled.
    func run(_ call: @escaping Call) async throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        let tasks = plan.clients.map { client in Task { await self.serve(client, call) } }
        // One timer for all: a deadline on each call would cost both sides processor time.
        let timer = Task {
            try await sleepUntilGivingUp()
            for task in tasks { task.cancel() }
        }
        for task in tasks { await task.value }
        timer.cancel()
        if isInterrupted { throw .interrupted }
        return state.withLock { $0.outcome }
    }

    private var isInterrupted: Bool { plan.endsWhenInterrupted && Interruption.isRequested }

    private func serve(_ client: Int, _ call: Call) async {
        while !isInterrupted {
            let begun = now()
            guard let request = state.withLock({ $0.begin(client, at: begun) }) else { return }
            do {
                let answer = try await call(request)
                let ended = now()
                state.withLock { $0.complete(client, answer, begun: begun, at: ended) }
            } catch {
                let reason =
                    Task.isCancelled ? "no answer within \(NumberText.fixed(plan.giveUpSeconds, 0)) s" : "\(error)"
                state.withLock { $0.fail(client, reason) }
            }
        }
    }
}

/// The workload and the counts, which all clients of a loop share.
private struct CallState<Workload: ClosedLoopWorkload>: Sendable {
    private(set) var outcome: ClosedLoopOutcome<Workload>

    /// The client's next request; nil when the loop is over.
    mutating func begin(_ client: Int, at now: UInt64) -> KeyRequest? {
        guard now < outcome.window.upperBound, outcome.firstError == nil, !outcome.workload.isExhausted else {
            return nil
        }
        outcome.workload.begin(client)
        return outcome.workload.keyRequest(client)
    }

    mutating func complete(_ client: Int, _ answer: KeyAnswer, begun: UInt64, at now: UInt64) {
        guard outcome.workload.complete(client, with: answer) else {
            return fail(client, "the server sent a reply of another kind than the request asks for")
        }
        guard outcome.window.contains(now) else { return }
        outcome.counts.ok += 1
        outcome.service.record(now - begun)
    }

    mutating func fail(_ client: Int, _ reason: String) {
        outcome.workload.abandon(client, mayBeApplied: true)
        outcome.counts.unknown += 1
        outcome.firstError = outcome.firstError ?? reason
    }
}
