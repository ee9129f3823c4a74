// Replaces a member under load: removes the node (running or dead), wipes its folder, and adds it as a new member. The
// step ends when the node votes in every group again.
import Base
import LabKit
package import LoadCore

extension Nemesis {
    package func replace(_ victim: Int, _ step: ChaosStep) throws(LoadGenError) -> String? {
        let name = cluster.nodes[victim].name
        cluster.setDisturbed(true, at: victim)
        if step.target == .follower { _ = cluster.kill(victim) }
        try untilTrue("\(name) is removed") {
            ask("DELETE", "/cluster/members/\(name)", except: victim)
                || members(except: victim)?.members.contains { $0.name == name } == false
        }
        // A running member learns of its removal, hands over leadership and exits.
        _ = cluster.nodes[victim].process?.waitForExit(seconds: EmbeddedCluster.stopSeconds)
        _ = cluster.kill(victim)
        try cluster.wipe(victim)
        try hold(step.seconds)
        try cluster.start(victim)
        cluster.setDisturbed(true, at: victim)
        let from = MonotonicClock.now()
        try untilTrue("\(name) is added") {
            guard let known = members(except: victim) else { return false }
            if known.members.contains(where: { $0.name == name }) { return true }
            guard known.applicants.contains(name) else { return false }
            return ask("POST", "/cluster/members", json: "{\"name\":\"\(name)\"}", except: victim)
        }
        try untilTrue("\(name) votes in every group") {
            guard let known = members(except: victim) else { return false }
            return known.members.first { $0.name == name }?.votesIn == known.groups.count
        }
        let seconds = MonotonicClock.seconds(from: from, to: MonotonicClock.now())
        return "a new member votes after \(NumberText.fixed(seconds, 1)) s"
    }

    private func members(except victim: Int) -> MembersReport? {
        let others = cluster.nodes.indices.filter { $0 != victim }
        return others.lazy.compactMap { cluster.nodes[$0].probe.members() }.first
    }

    /// Sends the request to the other nodes in turn. Returns true as soon as one accepts it.
    private func ask(_ method: String, _ path: String, json: String = "", except victim: Int) -> Bool {
        let others = cluster.nodes.indices.filter { $0 != victim }
        return others.contains { cluster.nodes[$0].probe.ask(method, path, json: json, seconds: 2) != nil }
    }

    private func untilTrue(_ what: String, _ isTrue: () -> Bool) throws(LoadGenError) {
        let deadline = MonotonicClock.now() + UInt64(Nemesis.recoverySeconds * 1e9)
        while !isTrue() {
            guard MonotonicClock.now() < deadline else {
                throw LoadGenError.cluster(
                    "timed out after \(NumberText.fixed(Nemesis.recoverySeconds, 0)) s, waiting until \(what)\n"
                        + cluster.logTails())
            }
            try hold(0.05)
        }
    }
}
