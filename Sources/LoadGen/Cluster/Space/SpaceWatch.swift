// Watches the free space of servers that outlive a run, and ends the run well before one is full. Each server has a
// thread, which renews that server's limit in the `WriteBudget`. A slow server therefore delays no other's question.
import Base
package import LoadCore
import Synchronization

package final class SpaceWatch: Sendable {
    private struct State {
        var isOver: Bool = false
        var reason: String?
    }

    private let budget: WriteBudget = WriteBudget()
    private let state: Mutex<State> = Mutex(State())

    /// How often a thread looks at the budget.
    private static let stepSeconds: Double = 0.02
    /// A server is asked this often, and sooner when half of its allowance is used.
    private static let askSeconds: Double = 1
    /// The run ends if it has used a server's allowance, and that server has not told its space for this long.
    private static let silenceSeconds: Double = 10

    /// Asks each server once, and limits all loads that begin before ``stop()``. Blocks the main thread.
    /// - Parameter writeLimit: the bytes that all generators may send if a server does not tell its space.
    /// - Throws: `cluster` if a server has too little space already.
    package init(_ gauges: [SpaceGauge], generators: Int, writeLimit: Int, say: (String) -> Void) throws(LoadGenError) {
        var silence: String?
        var watched: [(gauge: SpaceGauge, rule: SpaceRule, first: ServerSpace)] = []
        for gauge in gauges {
            guard let first = gauge.read() else {
                try Interruption.check()
                silence = "\(gauge.server) does not tell its free space; if it has room, raise --write-limit"
                continue
            }
            let rule = SpaceRule(first: first, servers: gauges.count, generators: generators)
            if let reason = rule.refusal(first, of: gauge.server.description) { throw .cluster(reason) }
            watched.append((gauge, rule, first))
        }
        for (server, entry) in watched.enumerated() {
            budget.limit(to: entry.rule.allowance(entry.first), forServer: server)
            WorkerThread(name: "space") { [self] in
                watch(entry.gauge, number: server, by: entry.rule, first: entry.first)
            }
        }
        if let silence {
            let (share, why) = (writeLimit / generators, "after \(writeLimit >> 20) MiB of writes, because \(silence)")
            say("this run stops \(why)")
            budget.limit(to: share, forServer: watched.count)
            WorkerThread(name: "space") { [self] in
                while budget.sentBytes < share, !state.withLock({ $0.isOver }) {
                    MonotonicClock.sleep(seconds: Self.stepSeconds)
                }
                endRun(because: "stopped \(why)")
            }
        }
        WriteBudget.current = gauges.isEmpty ? nil : budget
    }

    /// Whether the load had to wait for a server's answer.
    package var hasDelayedLoad: Bool { budget.hasDelayed }

    /// Ends the watch, so that the run can remove its data. The threads end by themselves.
    /// - Returns: why the watch has ended the run; nil if it has not.
    package func stop() -> String? {
        WriteBudget.current = nil
        return state.withLock { state in
            state.isOver = true
            Interruption.set(isOutOfSpace: false)
            return state.reason
        }
    }

    private func endRun(because reason: String) {
        state.withLock { state in
            guard !state.isOver else { return }
            (state.isOver, state.reason) = (true, reason)
            Interruption.set(isOutOfSpace: true)
        }
    }

    private func watch(_ gauge: SpaceGauge, number: Int, by rule: SpaceRule, first: ServerSpace) {
        func age(_ time: UInt64) -> Double { MonotonicClock.seconds(from: time, to: MonotonicClock.now()) }
        var (askedAt, answeredAt) = (MonotonicClock.now(), MonotonicClock.now())
        // The bytes that the server's answers certainly show, and those that they will show after its lag.
        var (shown, next) = (0, (bytes: 0, since: askedAt))
        var (base, allowance) = (0, rule.allowance(first))
        while true {
            MonotonicClock.sleep(seconds: Self.stepSeconds)
            if state.withLock({ $0.isOver }) { return }
            if age(next.since) >= rule.lagSeconds {
                (shown, next) = (next.bytes, (budget.settledBytes, MonotonicClock.now()))
            }
            let isUrgent = budget.sentBytes - base > allowance / 2
            guard isUrgent || age(askedAt) >= Self.askSeconds else { continue }
            askedAt = MonotonicClock.now()
            if let space = gauge.read() {
                if let reason = rule.refusal(space, of: gauge.server.description) { return endRun(because: reason) }
                (base, allowance, answeredAt) = (shown, rule.allowance(space), MonotonicClock.now())
                budget.limit(to: base + allowance, forServer: number)
            } else if budget.sentBytes - base >= allowance, age(answeredAt) > Self.silenceSeconds {
                return endRun(
                    because: "stopped because \(gauge.server) no longer tells its free space, and may fill up")
            }
        }
    }
}
