// Runs the workload of `LoadGen kubernetes`, and adds its rows and checks to the report.
import Base
import LabCluster
import LabKit
import LoadCore

extension Suite {
    func measure(_ workload: KubernetesPlan) throws(LoadGenError) {
        let shape = workload.shape(clients: plan.clients, codec: codec)
        let load = try EtcdLoad(shape, endpoints: target.etcdEndpoints)
        if target.cluster == nil {
            progress.say("this run writes keys that begin with \(shape.prefix), and deletes them at its end")
        }
        defer { if target.cluster == nil { removeKeys(of: load) } }
        let loading = begin("load", "\(NumberText.grouped(UInt64(shape.keys))) objects", seconds: 2)
        try load.createKeys(live: loading)
        try load.watch()
        try update(load, workload)
        try Interruption.check()
        try readBack(load)
    }

    private func update(_ load: EtcdLoad, _ workload: KubernetesPlan) throws(LoadGenError) {
        let live = begin(
            "kubernetes_update",
            "\(NumberText.counted(plan.clients, "client")), \(NumberText.counted(workload.watchers, "watcher"))",
            seconds: plan.warmupSeconds + plan.writeSeconds, loop: workload.rate == nil ? .closed : .open)
        meter.begin(live, writing: .keys, warmupSeconds: plan.warmupSeconds)
        // Also if the load fails: a wrong answer may be why.
        defer {
            check("kubernetes_answers", load.wrongAnswers, "every answer agreed with the acknowledged writes")
            check("kubernetes_events", load.wrongEvents, "every watcher got each write once, in order")
        }
        let outcome = try load.run(
            workload.phase(warmupSeconds: plan.warmupSeconds, windowSeconds: plan.writeSeconds, seed: plan.seed),
            live: live)
        let rows = Self.rows(of: outcome, load.shape, rate: workload.rate)
        meter.add(rows[0], tally: outcome.calls, firstError: outcome.firstError)
        record.add(rows: rows.dropFirst())
        guard !Interruption.isRequested else { return }
        record.checkThresholds(workload.thresholds, of: rows)
    }

    /// The rows of updates, lists and, if there are watchers, events.
    static func rows(of outcome: EtcdOutcome, _ shape: EtcdShape, rate: Double?) -> [ScenarioResult] {
        func row(
            _ operation: String, _ title: String, _ tally: LoopTally, clients: Int, records: Int,
            offered: Double?
        ) -> ScenarioResult {
            ScenarioResult(
                tally, scenario: "kubernetes_\(operation)", operation: operation, title: title, clients: clients,
                offered: offered, operationBytes: records * shape.recordBytes, seconds: outcome.windowSeconds)
        }
        let listed = shape.keys / shape.kinds
        let rows = [
            row(
                "update",
                "compare-and-set over etcd's API, \(NumberText.grouped(UInt64(shape.keys))) objects of "
                    + "\(shape.codec.valueBytes) B; the costs include lists and events", outcome.calls,
                clients: shape.clients, records: 1, offered: rate),
            row(
                "list",
                "\(listed) objects in pages of \(EtcdShape.pageKeys) at one revision, at most "
                    + "\(Int(KubernetesPlan.listsPerSecond)) lists a second", outcome.lists, clients: 1,
                records: listed,
                offered: nil),
            row(
                "event", "from an update's beginning until a watcher has it, with the previous value", outcome.events,
                clients: shape.watchers, records: 2,
                offered: rate.map { $0 * Double(shape.watchers) / Double(shape.kinds) }),
        ]
        return shape.watchers > 0 ? rows : rows.dropLast()
    }

    private func readBack(_ load: EtcdLoad) throws(LoadGenError) {
        let live = begin("verify", "reading back every object", seconds: 2)
        try restartNodes()
        let (begun, before): (UInt64, Int) = (MonotonicClock.now(), load.wrongAnswers.count)
        try load.readBack(live: live)
        var result = VerificationResult(afterRestart: target.cluster != nil)
        result.keysChecked = UInt64(load.shape.keys)
        result.keysLost = UInt64(load.wrongAnswers.count - before)
        if before == 0, let example = load.wrongAnswers.first { result.note(example) }
        result.seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        record.add(result)
    }

    private func check(_ name: String, _ findings: EtcdFindings, _ success: String) {
        let detail = findings.first.map { "\(findings.count) wrong; first: \($0)" } ?? success
        record.check(name, passed: findings.count == 0, detail: detail, isAboutData: true)
    }

    private func removeKeys(of load: EtcdLoad) {
        do throws(LoadGenError) {
            try load.removeKeys()
        } catch {
            progress.say("keys may be left (\(error)); delete them with: etcdctl del --prefix \(load.shape.prefix)")
        }
    }
}
