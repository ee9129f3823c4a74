// When a load's operations begin, and when they are given up.
import LabKit
import Synchronization

/// When the operations of an open loop are due.
package struct Pace: Sendable {
    package var arrivals: Arrivals
    /// Operations per second of one thread.
    package var perSecond: Double
    /// How the rate changes over the window; nil for a steady one. It is scaled so that its mean is `perSecond`.
    package var profile: RateProfile?

    package init(arrivals: Arrivals, perSecond: Double, profile: RateProfile? = nil) {
        self.profile = profile
        self.arrivals = arrivals
        self.perSecond = perSecond
    }

    /// - Parameter seconds: since the window began; negative in the warm-up.
    func perSecond(at seconds: Double) -> Double {
        guard let profile else { return perSecond }
        var left = max(seconds, 0)
        for phase in profile.phases {
            let rate = phase.fromPerSecond + (phase.toPerSecond - phase.fromPerSecond) * left / phase.seconds
            if left < phase.seconds { return rate * perSecond / profile.meanPerSecond }
            left -= phase.seconds
        }
        return 0
    }
}

/// What an interruption (Ctrl-C) does to a loop.
package enum InterruptionRule: Sendable {
    case ignore
    /// The loop throws.
    case fail
    /// The window ends at once, and the loop returns what it has counted. It throws if the window has not begun.
    case endWindow
}

/// The schedule of one thread.
package struct LoopPlan: Sendable {
    /// Operations in flight at most.
    package var clients: Int
    package var warmupSeconds: Double
    /// Infinite for a load that ends with its workload or by its control.
    package var windowSeconds: Double
    /// Nil for a closed loop, in which each client goes on as soon as it has its answer.
    package var pace: Pace?
    /// The rate of one extra client, which has the highest client number. It has one operation at a time, so it may
    /// fall behind this rate.
    package var besidePerSecond: Double?
    /// An operation is given up after this long, and one that is due waits this long for a free client.
    package var giveUpSeconds: Double = LoopPlan.giveUpSecondsUsual
    /// A request without an answer for this long has an unknown outcome. The workload may then repeat it elsewhere.
    package var attemptSeconds: Double = .infinity
    /// The load fails if it has operations pending and gets no successful answer for this long.
    package var silenceSeconds: Double = .infinity
    package var onInterruption: InterruptionRule = .fail
    package var control: LoopControl?
    /// No operation begins while this budget is used up. Nil for a loop that stores nothing.
    package var budget: WriteBudget? = .current

    package static let giveUpSecondsUsual: Double = 10

    package init(clients: Int, warmupSeconds: Double = 0, windowSeconds: Double = .infinity, pace: Pace? = nil) {
        self.clients = clients
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
        self.pace = pace
    }
}

/// When an operation was due and when it succeeded, in nanoseconds of the wire's clock.
package struct Acknowledgement: Hashable, Sendable {
    package var due: UInt64
    package var completed: UInt64
}

/// The state that loops share with the thread that injects faults.
package final class LoopControl: Sendable {
    private let stopping: Atomic<Bool> = Atomic(false)
    private let log: Mutex<[Acknowledgement]> = Mutex([])
    private let keepsLog: Bool

    /// - Parameter keepsLog: whether to keep 16 bytes for each success, which suits only low rates.
    package init(keepsLog: Bool = true) { self.keepsLog = keepsLog }

    /// Ends the loop's window. The loop then finishes what is due.
    package func stop() { stopping.store(true, ordering: .relaxed) }

    package var isStopping: Bool { stopping.load(ordering: .relaxed) }

    func append(_ acknowledgement: Acknowledgement) { if keepsLog { log.withLock { $0.append(acknowledgement) } } }

    /// Acknowledgements that completed at or after `time`, in order.
    package func acknowledgements(since time: UInt64) -> [Acknowledgement] {
        log.withLock { log in
            var first = log.count
            while first > 0, log[first - 1].completed >= time { first -= 1 }
            return Array(log[first...])
        }
    }
}
