// Reports the progress of a move from etcd, as often as a backup does. A short move prints nothing.

final class MoveProgress {
    private let report: (String) -> Void
    private var nextReport: ContinuousClock.Instant

    init(start: ContinuousClock.Instant = .now, report: @escaping (String) -> Void) {
        nextReport = start + BackupProgress.interval
        self.report = report
    }

    /// Reports a line such as "copied 5 of 9 keys", if one is due.
    func note(_ verb: String, _ done: Int, of total: Int, _ things: String, now: ContinuousClock.Instant = .now) {
        guard now >= nextReport else { return }
        nextReport = now + BackupProgress.interval
        report("\(verb) \(done) of \(total) \(things)")
    }
}
