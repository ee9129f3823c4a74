// Injects the faults of a scenario at their times, one after another. It runs on the main thread, which may start
// processes. A fault that can't be injected fails the run, because the figures would otherwise claim to include it.
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore
import UserInput

struct FaultTimeline {
    private struct Strike {
        let fault: LeaderFault
        let cluster: any DisturbableCluster
        let node: Int
        let time: UInt64
        let seconds: Double
    }

    private let target: Target
    private let progress: LoadCore.Progress
    private let faultCommand: String?
    private var pending: [(seconds: Double, fault: PlannedFault)]
    private var active: Strike?

    /// - Parameter seconds: the whole time of the loads.
    init(of plan: SuitePlan, seconds: Double, on target: Target, progress: LoadCore.Progress) {
        (self.target, self.progress, faultCommand) = (target, progress, plan.faultCommand)
        pending = plan.faults.map { ($0.moment.seconds(of: seconds), $0) }.sorted { $0.0 < $1.0 }
    }

    /// Of several generators, only the first injects the faults.
    mutating func leaveToOthers() { pending = [] }

    /// Takes the step that is due this long after the beginning, if there is one.
    mutating func advance(to seconds: Double) throws(LoadGenError) {
        if let active, MonotonicClock.seconds(from: active.time, to: MonotonicClock.now()) >= active.seconds {
            try heal()
        }
        guard active == nil, let next = pending.first, next.seconds <= seconds else { return }
        pending.removeFirst()
        switch next.fault.action {
        case .command(let line): try run(line, named: Secrets.hidden(inOptions: line))
        case .leader(let fault, let length):
            if let faultCommand { return try run(faultCommand, named: fault.rawValue, fault: fault) }
            try strike(fault, seconds: length)
        }
    }

    /// The first fault that has not come, because earlier ones outlasted the loads.
    var missed: PlannedFault? { pending.first?.fault }

    /// Undoes the fault that is active.
    mutating func heal() throws(LoadGenError) {
        guard let strike = active.take() else { return }
        try strike.cluster.undo(strike.fault, at: strike.node)
        let name = "\(strike.fault.rawValue) of \(strike.cluster.names[strike.node])"
        progress.recorder.note(fault: name, from: strike.time, until: MonotonicClock.now())
        progress.watch(strike.cluster.processes)
    }

    private mutating func strike(_ fault: LeaderFault, seconds: Double) throws(LoadGenError) {
        let cluster: any DisturbableCluster
        let leader: Int?
        switch target {
        case .embedded(let own): (cluster, leader) = (own, try own.waitForLeader())
        case .running(let running):
            cluster = try TransferringCluster(running)
            leader = cluster.leader()?.index
        case .scripted, .foreign: throw .usage("on another system, a fault needs --fault-command")
        }
        guard let leader else { throw .cluster("no node leads, so there is no leader to disturb") }
        let time = try cluster.inject(fault, at: leader)
        active = Strike(fault: fault, cluster: cluster, node: leader, time: time, seconds: seconds)
        progress.say("fault: \(cluster.names[leader]), the leader, is \(fault.deed)")
    }

    private func run(_ line: String, named name: String, fault: LeaderFault? = nil) throws(LoadGenError) {
        let leader = self.leader
        let variables = [("FAULT", fault?.rawValue), ("LEADER", leader?.name), ("LEADER_ADDRESS", leader?.address)]
        let words = variables.compactMap { name, value in value.map { "LOADGEN_\(name)=\($0)" } }
        let title = name + (fault == nil ? "" : " of \(leader?.name ?? "the leader")")
        let (log, began) = (NSTemporaryDirectory() + "loadgen-fault-\(UUID()).log", MonotonicClock.now())
        progress.say("fault: \(title.printable)")
        defer {
            try? FileManager.default.removeItem(atPath: log)
            progress.recorder.note(fault: title, from: began, until: MonotonicClock.now())
        }
        do throws(LoadGenError) {
            // With -u, a command that names an unknown leader fails, and does not act on an empty name.
            _ = try ChildRun.run("/usr/bin/env", words + ["sh", "-uc", line], log: log)
        } catch .failed(let reason) {
            throw .failed("the command of the fault \(TypedValue.quoted(title)) failed: \(reason)")
        } catch .interrupted {
            progress.say("the fault's command was stopped; check whether you must undo what it has done")
            throw .interrupted
        }
    }

    /// Nil on other systems, and while the keys have no leader.
    private var leader: (name: String?, address: String)? {
        if let cluster = target.cluster {
            return cluster.leader().map { (cluster.names[$0.index], cluster.nodes[$0.index].grpc.description) }
        }
        guard let member = try? target.running?.leadingMember() else { return nil }
        return (Target.addresses(of: member).http.flatMap { NodeProbe(address: $0).status()?.leader }, member.grpc)
    }
}
