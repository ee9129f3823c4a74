// Reports the progress of a backup. A short backup prints nothing.
import Synchronization

/// Counts the groups and bytes of a backup, and reports them at most once in each ``interval``.
final class BackupProgress: Sendable {
    static let interval: Duration = .seconds(2)

    private struct State {
        var copiedGroups: Int = 0
        var allGroups: Int = 0
        var bytes: Int = 0
        var nextReport: ContinuousClock.Instant
    }

    private let state: Mutex<State>
    private let report: @Sendable (String) -> Void

    init(start: ContinuousClock.Instant = .now, report: @escaping @Sendable (String) -> Void) {
        state = Mutex(State(nextReport: start + Self.interval))
        self.report = report
    }

    /// Notes that a group is complete. The total changes when topics are created or deleted.
    func note(copiedGroups: Int, of allGroups: Int, now: ContinuousClock.Instant = .now) {
        state.withLock { state in
            state.copiedGroups = copiedGroups
            state.allGroups = max(allGroups, copiedGroups)
        }
        add(bytes: 0, now: now)
    }

    /// Notes received bytes, so that one large group shows progress too.
    func add(bytes: Int, now: ContinuousClock.Instant = .now) {
        let line = state.withLock { (state) -> String? in
            state.bytes += bytes
            guard now >= state.nextReport, state.allGroups > 0 else { return nil }
            state.nextReport = now + Self.interval
            return "copied \(state.copiedGroups) of \(state.allGroups) groups, \(state.bytes) bytes"
        }
        if let line { report(line) }
    }
}
