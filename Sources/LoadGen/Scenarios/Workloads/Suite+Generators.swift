// A run as one of several generators, for servers that one process can't keep busy. Each generator has its own keys and
// topics, and reads back what it wrote. Each ends with the total of all.
import Base
import LabCluster
import LabKit
import LoadCore
import UserInput

extension Suite {
    /// What a generator tells the others when it is ready.
    private struct Greeting: Codable {
        var id: String = String(UInt64.random(in: .min ... .max), radix: 16)
        let generators: Int
        /// The lines of all that the generators must agree on to act as one.
        let scenario: [String]
    }

    /// Joins the other generators, if there are any. With `--workers`, it starts them.
    func formTeam() throws(LoadGenError) {
        guard let workload = plan.workload, workload.teamSize > 1 else { return }
        let meeting = "\(codec.tagText)/\(workload.teamSize)"
        var point = if let given = workload.meeting { given } else { try GeneratorMeetingPoint(parsing: meeting) }
        if workload.meeting == nil { workers = try Workers() }
        point.place = point.place ?? workers?.folder
        team = try Team(point, on: point.board(endpoints: target.grpcEndpoints), recorder: progress.recorder)
        if team?.place == 0, point.place == nil { try written.cover { $0.meeting = point.name } }
        guard let workers else { return }
        let addresses = target.grpcEndpoints + target.foreignEndpoints.map(\.description)
        let endpoints = (target.foreign.map { "\($0.rawValue)://" } ?? "") + addresses.joined(separator: ",")
        let own = ["--endpoints=\(endpoints)", "--no-write", "--debug-ok"] + ClusterAccess.current.arguments
        for number in 1..<workload.teamSize {
            try workers.start(
                plan.command.dropFirst() + [
                    "--seed=\(plan.seed &+ UInt64(number))", "--progress=none", "--meet=\(meeting)",
                    "--meet-at=\(workers.folder)", "--worker=\(own.map(\.shellWord).joined(separator: " "))",
                ])
        }
    }

    /// Returns the values of all generators; only this one's if it is alone.
    func collect<Value: Codable>(_ own: Value, isLast: Bool = false) throws(LoadGenError) -> [Value] {
        try team?.collect(own, isLast: isLast) { () throws(LoadGenError) in try workers?.check() } ?? [own]
    }

    /// Waits until all generators are ready. Those with different scenarios only begin together.
    func meetOthers() throws(LoadGenError) {
        guard let team else { return }
        let name = plan.workload?.meeting?.name ?? codec.tagText
        progress.say("generator \(team.place) of \(team.count): waiting for the other generators (\(name))")
        let search = plan.rates.map { ["\($0.objective) at \($0.rates) from \($0.firstRate)"] } ?? []
        let command = plan.kind.rawValue + (plan.workload?.stopsEarly == true ? " --stop-early" : "")
        let scenario = [command] + search + plan.text.split(separator: "\n").map(String.init)
        let all = try collect(Greeting(generators: team.count, scenario: scenario))
        if let other = all.first(where: { $0.generators != team.count }) {
            throw .failed("one generator of \(name) expects \(team.count) generators, another \(other.generators)")
        }
        let met = WallTime.now().milliseconds
        record.attach(
            GeneratorMeeting(id: all[0].id, name: name, generators: team.count, metMilliseconds: met), as: \.meeting)
        guard let other = all.first(where: { $0.scenario != scenario }) else { return }
        let line = scenario.first { !other.scenario.contains($0) } ?? other.scenario.first { !scenario.contains($0) }
        let detail =
            "the generators differ in \(TypedValue.quoted(TypedValue.trimmed(line ?? "the order of their loads"))), so "
            + "each runs, judges and reports only its own scenario"
        progress.say(detail)
        record.warn("generators_together", detail: detail)
        _ = try collect(true, isLast: true)
        try self.team.take()?.leave()
    }

    /// Replaces this generator's results with the total of all.
    func leaveTeam() {
        var isOver = false
        defer { workers?.finish(isOver: isOver) }
        guard let team else { return }
        do throws(LoadGenError) {
            if let failure = report.failure { progress.say("telling the other generators: \(failure.printable)") }
            let parts = try collect(report, isLast: true)
            isOver = true
            try record.merge(parts, ofWorkers: workers != nil)
        } catch {
            if report.state == .complete { record.fail(error) }
        }
        do throws(LoadGenError) {
            try team.leave()
        } catch {
            progress.say("the entries of the generators' meeting can't be removed now: \(error)")
        }
    }
}
