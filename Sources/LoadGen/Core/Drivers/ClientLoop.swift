// A key-value workload through the Swift client, for a cluster that has no RESP listener. The client finds the leader,
// signs in and retries as it does for any program. One task stands for each client of the plan. Counts and clocks are
// those of ClosedLoop: with a pace, the first free client runs the oldest operation that is due.
import Base
import Foundation
import LabKit
import StrataClient
import Synchronization

/// Runs a workload once.
package final class ClientLoop<Workload: ClosedLoopWorkload>: Sendable {
    package typealias Put = @Sendable (_ key: [UInt8], _ value: [UInt8]) async throws -> Void
    package typealias Get = @Sendable (_ key: [UInt8]) async throws -> [UInt8]?

    private struct State {
        var outcome: ClosedLoopOutcome<Workload>
        var schedule: ArrivalSchedule?
    }

    private let plan: ClosedLoopPlan
    private let live: LiveCounters
    private let window: Range<UInt64>
    private let put: Put
    private let get: Get
    private let state: Mutex<State>

    /// Runs `workload` to its end against the members at `endpoints`, and blocks the calling thread meanwhile.
    package static func run(
        _ plan: ClosedLoopPlan, _ workload: Workload, endpoints: [String], live: LiveCounters
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        try Blocking.run {
            var options: ClientOptions = ClientOptions()
            options.requestTimeout = .seconds(plan.giveUpSeconds)
            return try await withStrataClient(endpoints, options: options) { client in
                let loop: ClientLoop = ClientLoop(
                    plan, workload, live: live, put: { _ = try await client.put($0, $1) },
                    get: { try await client.get($0) })
                return try await loop.run()
            }
        }
    }

    /// The warm-up begins when the loop is made.
    package init(
        _ plan: ClosedLoopPlan, _ workload: Workload, live: LiveCounters, put: @escaping Put, get: @escaping Get
    ) {
        self.plan = plan
        self.live = live
        self.put = put
        self.get = get
        let now: UInt64 = MonotonicClock.now()
        let start: UInt64 = now + UInt64(plan.warmupSeconds * 1e9)
        let window: Range<UInt64> = start..<start + UInt64(plan.windowSeconds * 1e9)
        self.window = window
        let schedule: ArrivalSchedule? = plan.pace.map {
            ArrivalSchedule($0.arrivals, perSecond: $0.perSecond, start: now)
        }
        state = Mutex(State(outcome: ClosedLoopOutcome(workload: workload, window: window), schedule: schedule))
    }

    /// Returns when the window or the workload has ended and every client has its last answer.
    package func run() async throws -> ClosedLoopOutcome<Workload> {
        await withDiscardingTaskGroup { group in
            for client in plan.clients { group.addTask { await self.serve(client) } }
        }
        if plan.endsWhenInterrupted { try Interruption.check() }
        let outcome: ClosedLoopOutcome<Workload> = state.withLock { $0.outcome }
        guard !outcome.workload.mustStop else {
            throw LoadGenError.cluster("too many writes ended without an answer; the run stops")
        }
        return outcome
    }

    private func serve(_ client: Int) async {
        while !(plan.endsWhenInterrupted && Interruption.isRequested) {
            var due: UInt64?
            if plan.pace != nil {
                guard let next = state.withLock({ nextArrival(&$0) }) else { return }
                due = next
                await wait(until: next)
            } else if MonotonicClock.now() >= window.upperBound {
                return
            }
            let hasBegun: Bool = state.withLock { state in
                guard !state.outcome.workload.isExhausted, !state.outcome.workload.mustStop else { return false }
                state.outcome.workload.begin(client)
                return true
            }
            guard hasBegun else { return }
            let begun: UInt64 = MonotonicClock.now()
            do {
                try await operate(client)
                succeed(begun: begun, due: due)
            } catch {
                fail(client, error, due: due)
                // A cluster that refuses at once must not be asked in a busy loop.
                try? await Task.sleep(for: .milliseconds(5))
            }
        }
    }

    /// The next due time. Operations that waited longer than `giveUpSeconds` for a client count as failed.
    private func nextArrival(_ state: inout State) -> UInt64? {
        let now: UInt64 = MonotonicClock.now()
        while let due = state.schedule?.due, due < window.upperBound {
            state.schedule?.advance()
            if now <= due + UInt64(plan.giveUpSeconds * 1e9) { return due }
            state.outcome.failed.append(Acknowledgement(due: due, completed: now))
            state.outcome.counts.error += 1
            state.outcome.firstError = state.outcome.firstError ?? "no client was free for what was due"
            live.add(error: 1)
        }
        return nil
    }

    private func wait(until due: UInt64) async {
        let now: UInt64 = MonotonicClock.now()
        guard due > now else { return }
        try? await Task.sleep(for: .nanoseconds(due - now), tolerance: .zero)
        let late: UInt64 = max(MonotonicClock.now(), due) - due
        state.withLock { $0.outcome.lateness.record(late) }
    }

    /// Sends the requests of the client's current operation, one after another.
    private func operate(_ client: Int) async throws {
        repeat {
            let answer: KeyAnswer
            switch state.withLock({ $0.outcome.workload.keyRequest(client) }) {
            case .put(let key, let value):
                try await put(Array(key), Array(value))
                answer = .stored
            case .get(let key):
                answer = try await get(Array(key)).map { KeyAnswer.found(Data($0)) } ?? .missing
            }
            guard state.withLock({ $0.outcome.workload.complete(client, with: answer) }) else {
                throw LoadGenError.cluster("the server sent a reply of another kind than the request asks for")
            }
        } while state.withLock({ $0.outcome.workload.continues(client) })
    }

    private func succeed(begun: UInt64, due: UInt64?) {
        let now: UInt64 = MonotonicClock.now()
        live.add(ok: 1)
        live.record(now - min(due ?? begun, now))
        state.withLock { state in
            if let due { state.outcome.done.append(Acknowledgement(due: due, completed: now)) }
            if state.outcome.service.record(from: begun, to: now, in: window) { state.outcome.counts.ok += 1 }
            live.show(state.outcome.service)
        }
    }

    private func fail(_ client: Int, _ error: any Error, due: UInt64?) {
        let refusals: [ClientError.Code] = [.unavailable, .invalid, .unauthenticated, .permissionDenied]
        let isRefused: Bool = (error as? ClientError).map { refusals.contains($0.code) } ?? false
        live.add(error: isRefused ? 1 : 0, unknown: isRefused ? 0 : 1)
        state.withLock { state in
            state.outcome.workload.abandon(client, mayBeApplied: !isRefused)
            if isRefused { state.outcome.counts.error += 1 } else { state.outcome.counts.unknown += 1 }
            if let due { state.outcome.failed.append(Acknowledgement(due: due, completed: MonotonicClock.now())) }
            state.outcome.firstError = state.outcome.firstError ?? "\(error)"
        }
    }
}
