// Bounds how often, and for how long, a run measures disturbed windows again.

struct RepeatBudget: Hashable, Sendable {
    /// The most further windows for one figure. A figure that is still disturbed after them is marked.
    static let repeatsMax: Int = 2
    /// The time for all further windows of a run, and the waits before them. Rows that are not headline rows may use a
    /// third of it.
    static let secondsMax: Double = 60
    /// A shorter window is a smoke test, and is never measured again.
    static let windowSecondsMin: Double = 2
    /// How long a run waits for the machine to become quiet. After one wait in vain, it only checks and does not wait.
    static let waitSecondsMax: Double = 4

    private let seconds: Double
    private var spentSeconds: Double = 0
    private var hasWaitedInVain: Bool = false

    /// A short run gets only three times its ``SuitePlan/quietTimeoutSeconds``.
    init(quietTimeoutSeconds: Double) { seconds = min(Self.secondsMax, 3 * quietTimeoutSeconds) }

    /// How long to wait for a quiet machine before a further window; nil if there must be none.
    /// - Parameter repeats: the further windows that the figure has had.
    func waitSeconds(windowSeconds: Double, repeats: Int, leads: Bool) -> Double? {
        let left = (leads ? seconds : seconds / 3) - spentSeconds - windowSeconds
        guard repeats < Self.repeatsMax, windowSeconds >= Self.windowSecondsMin, left >= 0 else { return nil }
        return hasWaitedInVain ? (leads ? 0 : nil) : min(left, Self.waitSecondsMax)
    }

    mutating func spend(seconds: Double, wasQuiet: Bool) {
        spentSeconds += seconds
        hasWaitedInVain = !wasQuiet
    }
}
