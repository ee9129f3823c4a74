// Calls the operator when a replica that has lost entries finds no leader to restore them. A new replica recovers too,
// until it has caught up. It has lost nothing, so its wait must never be reported as damage.
import Raft

final class RecoveryWatch: HostPart {
    /// Nanoseconds between two looks at the recovering replicas.
    private static let interval: UInt64 = 250_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    /// Since when each recovering replica has been without a leader; nil until the next look.
    private var leaderless: [GroupID: UInt64?] = [:]
    private var nextLook: UInt64 = 0

    init(context: HostContext, groups: GroupTable, liveness: Liveness) {
        (self.context, self.groups, self.liveness) = (context, groups, liveness)
    }

    /// Watches a replica until it has caught up.
    func watch(_ group: Group) { leaderless[group.id] = .some(nil) }

    func tick() {
        guard !leaderless.isEmpty, now >= nextLook else { return }
        nextLook = now + Self.interval
        for (id, since) in leaderless.sorted(by: { $0.key < $1.key }) {
            guard let group = groups[id], group.core.isRecovering else {
                leaderless[id] = nil
                continue
            }
            if group.core.leader == nil { askNewerMembers(of: group) }
            if let since, group.core.leader == nil, !mayWaitForItsTurn(group) {
                guard now >= since + RepairCase.operatorDelay else { continue }
                callOperator(for: group)
            }
            leaderless[id] = now
        }
    }

    /// Wakes a sleeping leader that the core doesn't know. An empty log names only the group's founders, and the core
    /// asks only those.
    private func askNewerMembers(of group: Group) {
        guard group.core.term > 0, group.core.durableIndex == group.core.lastIndex else { return }
        let target = group.target(orElse: desired.target)
        for peer in target.voters + target.leaving
        where peer != member.id && !group.core.configuration.members.contains(peer) {
            if let question = group.core.questionForTarget(to: peer) { group.send(question) }
        }
    }

    /// Whether a replica may be new, and wait until a leader adds it.
    private func mayWaitForItsTurn(_ group: Group) -> Bool {
        guard group.core.lastEverHeld == nil else { return false }
        // A replica that has lost its log's end looks the same, but has kept its term.
        guard group.core.term > 0 else { return true }
        let target = group.target(orElse: desired.target)
        let holders = (target.voters + target.leaving).filter { !context.wasRemoved($0) }
        guard holders.allSatisfy(liveness.isAlive) else { return true }
        return !group.core.voters.contains(member.id)
            && context.callbacks.leaderOf(group.id).map(liveness.isAlive) == true
    }

    private func callOperator(for group: Group) {
        let name = context.callbacks.nameOfGroup(group.id)
        // This replica votes for any intact replica that has its entries, so accepting a loss would change nothing.
        let hasNothingToAccept = group.core.lastEverHeld?.index == group.core.lastIndex
        context.diagnostics.report(
            .damagedReplica,
            hasNothingToAccept
                ? "\(name) waits for an intact replica to lead it. Start all nodes with a replica, and read their "
                    + "logs. If all of them say this, then " + context.callbacks.remedy(name, .recover)
                : "\(name) has no leader, and this replica may have lost entries that the others lack. Start all nodes "
                    + "with a replica. If it is moving here, follow the log of the node that it comes from. Otherwise, "
                    + "if it still has no leader, those entries are gone: "
                    + context.callbacks.remedy(name, .acceptLoss))
        context.diagnostics.note(Advice(replica: name, remedy: hasNothingToAccept ? .startNodes : .acceptLoss))
    }
}
