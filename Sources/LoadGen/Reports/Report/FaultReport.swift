// The results of failover trials, and of reading back the acknowledged writes that the run tracked.

/// Trials of one kind of fault under load.
public struct FailoverResult: Codable, Hashable, Sendable {
    /// The writes that were acknowledged around one fault. Times are seconds since the fault, negative before it.
    public struct Timeline: Codable, Hashable, Sendable {
        /// The start of the first step.
        public var fromSeconds: Double
        /// The length of each step, at least a millisecond.
        public var stepSeconds: Double
        /// The start of the trial's gap.
        public var gapFromSeconds: Double
        /// The number of writes that were acknowledged in each step.
        public var acknowledged: [Int]
    }

    /// One injected fault and the recovery from it.
    public struct Trial: Codable, Hashable, Sendable {
        /// The number of the trial.
        public var trial: Int
        /// The node that was hit.
        public var victim: String
        /// The leader after the fault.
        public var successor: String
        /// The longest stretch without an acknowledged write around the fault, over all connections.
        public var gapSeconds: Double
        /// Nothing was acknowledged any more before the trial ended: the gap is at least `gapSeconds`.
        public var censored: Bool
        /// From the fault to the first acknowledgement of a write that was due after it.
        public var firstSuccessSeconds: Double?
        /// From the restart of the victim, or the end of its fault, until it had caught up.
        public var caughtUpSeconds: Double?
        /// From the fault until another node led; only where the old leader goes on answering clients.
        public var replacedSeconds: Double?
        /// The time from the fault until another node reported the leader gone, found by polling.
        public var detectedSeconds: Double?
        /// The time from the fault until another node named a new leader, found by polling.
        public var electedSeconds: Double?
        /// The time from the fault until the new leader had committed an entry of its own, found by polling.
        public var committedSeconds: Double?
        /// Terms that began between the fault and the end of the trial.
        public var elections: UInt64?
        /// The outcomes of the trial's operations.
        public var counts: OperationCounts
        /// The writes around the fault; nil in runs of older versions.
        public var timeline: Timeline?

        /// The phases between the fault and the first answer; nil if no new leader was seen in that time.
        ///
        /// Polling may see a phase end before the previous one. That phase then has length zero.
        public var phases: [(name: String, seconds: Double)]? {
            guard let detectedSeconds, let electedSeconds, let firstSuccessSeconds,
                max(detectedSeconds, electedSeconds) <= firstSuccessSeconds
            else { return nil }
            var moments = [("detect", detectedSeconds), ("elect", electedSeconds)]
            // Ignore a commit that was only noticed after the answer.
            let committed = committedSeconds.flatMap { $0 <= firstSuccessSeconds ? $0 : nil }
            if let committed { moments.append(("commit", committed)) }
            moments.append((committed == nil ? "commit and client" : "client", firstSuccessSeconds))
            var from = 0.0
            return moments.map { name, moment in
                let to = min(max(moment, from), firstSuccessSeconds)
                defer { from = to }
                return (name, to - from)
            }
        }

        /// Creates a trial without details of the election.
        public init(
            trial: Int, victim: String, successor: String, gapSeconds: Double, censored: Bool,
            firstSuccessSeconds: Double?, caughtUpSeconds: Double?, counts: OperationCounts
        ) {
            self.trial = trial
            self.victim = victim
            self.successor = successor
            self.gapSeconds = gapSeconds
            self.censored = censored
            self.firstSuccessSeconds = firstSuccessSeconds
            self.caughtUpSeconds = caughtUpSeconds
            self.counts = counts
        }
    }

    /// The fault's name as `LoadGen failover --fault` takes it, such as `kill`, `partition` or `rolling-restart`.
    public var fault: String
    /// The write rate offered during the trials.
    public var offeredPerSecond: Double
    /// The result of each trial.
    public var trials: [Trial]

    /// Creates a result from finished trials.
    public init(fault: String, offeredPerSecond: Double, trials: [Trial]) {
        self.fault = fault
        self.offeredPerSecond = offeredPerSecond
        self.trials = trials
    }

    /// The write gaps of all trials, in seconds.
    public var gaps: Sample { Sample(trials.map(\.gapSeconds)) }
    /// The seconds until another node led, for the trials that measured it.
    public var replacements: Sample { Sample(trials.compactMap(\.replacedSeconds)) }
    /// The number of terms that began in all trials.
    public var elections: UInt64 { trials.reduce(0) { $0 + ($1.elections ?? 0) } }
    /// The outcomes of operations, summed over all trials.
    public var counts: OperationCounts { trials.reduce(OperationCounts()) { $0 + $1.counts } }
    /// Whether any trial's gap is only a lower bound.
    public var isCensored: Bool { trials.contains(where: \.censored) }

    /// Lines about all trials together. A run has too few of them for a p99.
    var summary: [String] {
        let times = [gaps.minimum, gaps.median, gaps.maximum].map(NumberText.milliseconds)
        let replaced = [replacements.median, replacements.maximum].map(NumberText.milliseconds)
        let (rate, all) = (NumberText.rate(offeredPerSecond), counts)
        let lines = [
            "failover \(fault) ×\(trials.count)   write gap min \(times[0]) median \(times[1]) max "
                + "\(isCensored ? "at least " : "")\(times[2]) ms   under \(rate) writes/s",
            "  elections \(elections)   refused \(all.error)   unknown \(all.unknown)   retries \(all.retries)",
            "  leader replaced in \(replacements.count) of them, after median \(replaced[0]) max \(replaced[1]) ms",
        ]
        return replacements.count > 0 ? lines : lines.dropLast()
    }
}

/// The result of reading back the acknowledged writes that a run tracked.
public struct VerificationResult: Codable, Hashable, Sendable {
    /// The number of keys checked.
    public var keysChecked: UInt64 = 0
    /// The number of acknowledged keys that are absent or hold an older value.
    public var keysLost: UInt64 = 0
    /// The number of keys that hold bytes which nobody wrote, or the value of a refused write.
    public var keysCorrupt: UInt64 = 0
    /// The number of records checked.
    public var recordsChecked: UInt64 = 0
    /// The number of acknowledged records that are missing.
    public var recordsLost: UInt64 = 0
    /// The number of records in batches that are altered, at a wrong offset, or stored although they were refused.
    public var recordsCorrupt: UInt64 = 0
    /// Records of one batch that appear twice.
    public var recordsDuplicated: UInt64 = 0
    /// Writes without a known outcome that turned out to be there; neither good nor bad.
    public var unknownFound: UInt64 = 0
    /// True when every node was stopped and started between the writing and the reading.
    public var afterRestart: Bool
    /// The duration of the verification.
    public var seconds: Double = 0
    /// The first few findings, for people.
    public var examples: [String] = []

    /// The maximum number of examples kept.
    public static let examplesMax = 10

    /// Creates a result with all counts at zero.
    public init(afterRestart: Bool) {
        self.afterRestart = afterRestart
    }

    /// The total of lost keys and records.
    public var lost: UInt64 { keysLost + recordsLost }
    /// The total of corrupt keys and records.
    public var corrupt: UInt64 { keysCorrupt + recordsCorrupt }

    /// Adds a finding to `examples` unless the list is full.
    public mutating func note(_ example: String) {
        if examples.count < VerificationResult.examplesMax {
            examples.append(example)
        }
    }
}
