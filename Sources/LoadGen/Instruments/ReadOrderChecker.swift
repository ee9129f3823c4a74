// Judges reads of a counter that only rises. It needs no history of the writes: a read that finds less than an earlier
// one has gone back in time. It keeps counts and the reads that went back, never all reads.

/// Checks the reads of each pipeline, and the stale reads at each node.
package struct ReadOrderChecker: Sendable {
    /// One stale read. Times are nanoseconds.
    private struct Read: Sendable {
        let count: UInt64
        let start: UInt64
        let end: UInt64
    }

    /// The most stale reads that went back in time and are kept for the verdict. Further ones are not judged.
    package static let setbacksMax: Int = 10_000

    private var findings: ReadOrderVerdict = ReadOrderVerdict()
    private var lastRead: [String: Read] = [:]
    private var setbacks: [(node: String, earlier: Read, later: Read)] = []

    package init() {}

    /// - Parameter counts: what the reads of one pipeline found, in their order; nil for a read that found nothing.
    package mutating func note(pipeline counts: [UInt64?], at node: String) {
        let found = counts.compactMap { $0 }
        guard found.count > 1 else { return }
        findings.pipelines += 1
        guard found != found.sorted() else { return }
        findings.note(.pipelineWentBack, "\(node) answered \(found)")
    }

    /// Notes a stale read that began after the node's previous one had ended. A missing key counts as 0.
    package mutating func note(stale count: UInt64, at node: String, start: UInt64, end: UInt64) {
        findings.staleReads += 1
        let read = Read(count: count, start: start, end: end)
        guard let earlier = lastRead.updateValue(read, forKey: node), count < earlier.count else { return }
        if setbacks.count < Self.setbacksMax { setbacks.append((node, earlier, read)) }
    }

    /// - Parameter rebuilds: when a node lost its data and got it again. It may forget what it showed before.
    package func verdict(rebuilds: [(node: String, time: ClosedRange<UInt64>)] = []) -> ReadOrderVerdict {
        var verdict = findings
        for (node, earlier, later) in setbacks {
            let between = earlier.start...max(earlier.start, later.end)
            guard !rebuilds.contains(where: { $0.node == node && $0.time.overlaps(between) }) else { continue }
            verdict.note(.staleReadWentBack, "\(node) showed \(earlier.count), and then \(later.count)")
        }
        return verdict
    }
}

/// The judgement of a ``ReadOrderChecker``.
package struct ReadOrderVerdict: CheckerVerdict, Hashable, Sendable {
    /// A broken guarantee. The raw values appear in reports.
    package enum Anomaly: String, Hashable, Sendable, CaseIterable {
        /// A read found less than an earlier read of its pipeline.
        case pipelineWentBack = "pipeline went back"
        /// A stale read found less than the same node had shown before.
        case staleReadWentBack = "stale read went back"
    }

    package var tally: AnomalyTally<Anomaly> = AnomalyTally()
    /// The pipelines in which at least two reads found the counter.
    package fileprivate(set) var pipelines: UInt64 = 0
    package fileprivate(set) var staleReads: UInt64 = 0

    private var isConclusive: Bool { !isClean || pipelines > 0 && staleReads > 1 }

    package var line: String {
        "order of reads: \(NumberText.grouped(pipelines)) pipelines, \(NumberText.grouped(staleReads)) stale answers: "
            + (isConclusive ? anomaliesText : "inconclusive")
    }

    /// The verdict as a check of the run. An inconclusive one only warns.
    package var check: Check {
        Check(
            "reads_never_go_back", passed: isClean && isConclusive, detail: detail, voidsRun: isConclusive,
            isAboutData: isConclusive)
    }
}
