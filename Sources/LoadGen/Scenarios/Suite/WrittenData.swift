// Tracks the data that a run has written. At its end the run reads that data back, and removes it from servers that
// outlive the run.
import Base
import LabCluster
import LabKit
import LoadCore

final class WrittenData {
    private let target: Target
    private let codec: KeyValueCodec
    private let record: RunRecord
    private(set) var keys: [KeyValueLedger] = []
    private(set) var topics: (plan: IngestPlan, ledgers: [IngestLedger])?
    private var recordLogs: [RecordLogWorkload] = []
    private var transactions: (any TransactionalWorkload)?
    private var replay: TraceReplay?
    /// Nil unless the target is a running cluster of Strata.
    private var footprint: Footprint?
    /// Nil unless the target is another system.
    private var foreignData: ForeignData?

    /// Reading back may take this long before it counts as failed.
    private static let verifySeconds = 120.0

    init(on target: Target, codec: KeyValueCodec, record: RunRecord) {
        (self.target, self.codec, self.record) = (target, codec, record)
    }

    /// Registers the run in a running cluster, so that the next run can clean up if this one is killed.
    func register(in cluster: RunningCluster) throws(LoadGenError) {
        footprint = try Footprint(in: cluster, tag: codec.tagText) { record.progress.say($0) }
    }

    /// Records data as the run's own, before it is created.
    func cover(_ change: (inout OwnedData) -> Void) throws(LoadGenError) {
        assert((footprint == nil) == (target.running == nil), "a run registers before it writes")
        try footprint?.cover(change)
    }

    /// Records the new topics of a load, in any system.
    func cover(topicsOf plan: IngestPlan) throws(LoadGenError) {
        assert(!plan.isExisting, "the user's topic is never removed")
        try cover { $0.topics[plan.topic] = plan.topicCount }
        cover(ifForeign: .topics(plan))
    }

    func cover(ifForeign data: ForeignData) { if target.foreign != nil { foreignData = data } }

    func add(_ ledgers: [KeyValueLedger]) { keys += ledgers }

    /// Call it before the replay writes.
    func add(_ replay: TraceReplay) throws(LoadGenError) {
        try cover { $0.hasNamedKeys = true }
        self.replay = replay
    }

    func add(_ load: TopicLoad) {
        assert(topics == nil, "the earlier topics would not be read back")
        topics = (load.plan, load.ledgers)
    }

    func add(_ workload: RecordLogWorkload) { recordLogs.append(workload) }

    func add(_ workload: any TransactionalWorkload) {
        assert(transactions == nil, "the earlier transactions would not be judged")
        transactions = workload
    }

    /// Reads everything back, and adds the checkers' verdicts to the record.
    /// - Parameter reads: makes the plan that reads keys by a route.
    func readBack(live: LiveCounters, reads: (Route) -> KeyValuePlan) throws(LoadGenError) -> VerificationResult {
        var result = VerificationResult(afterRestart: target.cluster != nil && record.report.meeting == nil)
        let begun = MonotonicClock.now()
        let keys = keys.filter { !$0.touched.isEmpty }
        var findings: [ReadFindings] = []
        if !keys.isEmpty {
            findings = try KeyValueScenario.verify(
                reads(try target.keyRoute()), codec: codec, ledgers: keys, seconds: Self.verifySeconds, live: live)
        }
        if let replay { findings.append(try replay.readBack(by: try target.keyRoute(), live: live)) }
        for finding in findings {
            result.keysChecked += finding.checked
            result.keysLost += finding.lost
            result.keysCorrupt += finding.corrupt
            result.unknownFound += finding.unknownApplied
            for example in finding.examples { result.note(example) }
        }
        if let topics, topics.plan.isCompacted {
            let check = try IngestVerification.runCompacted(
                topics.plan, ledgers: topics.ledgers, live: live, into: &result)
            record.progress.say("verify: \(check.detail)")
            record.add(check)
        } else if let topics {
            try IngestVerification.run(topics.plan, ledgers: topics.ledgers, live: live, into: &result)
        }
        for recordLog in recordLogs {
            let endpoints = target.grpcEndpoints
            record.judge(try Blocking.run { try await recordLog.verdict(endpoints: endpoints) })
        }
        if let transactions { try transactions.verify(on: target, record, live: live, into: &result) }
        result.seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        return result
    }

    func remove() {
        let progress = record.progress
        do throws(LoadGenError) {
            try foreignData?.remove(from: target, codec: codec)
            if target.foreign != nil { try replay?.remove(by: try target.keyRoute()) }
        } catch {
            progress.say("remove the keys that begin, or the topics that end, with \(codec.tagText) by hand: \(error)")
        }
        guard let footprint else { return }
        progress.say("removing the topics and keys of this run (\(footprint.tag))")
        do throws(LoadGenError) {
            // Only a run that reached its end knows every key that it wrote.
            try footprint.remove(only: record.report.verification == nil ? nil : keys.flatMap(\.touched))
        } catch {
            progress.say("some topics or keys are left, and the next run removes them: \(error)")
        }
    }
}
