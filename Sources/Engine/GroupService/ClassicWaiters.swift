// Classic requests that wait for other members: a join until all have joined, a sync until the group's leader sends the
// assignments. They exist only on the coordinator's leader. After a leader change, clients must ask again.
import Cluster
import ConsumerGroups

/// A request of a member that is not answered yet.
struct ClassicWaiter: Sendable {
    /// Looks for the answer in the applied state; nil: not yet. The returned closure sends the answer and must run
    /// outside all locks.
    let findAnswer: @Sendable (GroupCoordinator) -> (@Sendable () -> Void)?
    /// Fails the request when this node can't answer it.
    let fail: @Sendable (RequestError) -> Void
}

/// Holds at most one request per member, so the group limits bound its size.
struct ClassicWaiters: Sendable {
    private var groups: [String: [String: ClassicWaiter]] = [:]

    var isEmpty: Bool { groups.isEmpty }

    var names: [GroupMemberName] {
        groups.flatMap { group, members in members.keys.map { GroupMemberName(group: group, member: $0) } }
    }

    /// - Returns: the member's earlier request, whose place this one takes.
    mutating func insert(_ waiter: ClassicWaiter, for name: GroupMemberName) -> ClassicWaiter? {
        groups[name.group, default: [:]].updateValue(waiter, forKey: name.member)
    }

    /// Removes the waiters that have an answer now, and returns the closures that send the answers.
    /// - Parameter group: the group to check; nil for all groups.
    mutating func answered(in state: GroupCoordinator, group: String?) -> [@Sendable () -> Void] {
        var answers: [@Sendable () -> Void] = []
        for name in group.map({ [$0] }) ?? groups.keys.sorted() {
            guard let members = groups[name] else { continue }
            for (id, waiter) in members.sorted(by: { $0.key < $1.key }) {
                guard let answer = waiter.findAnswer(state) else { continue }
                answers.append(answer)
                groups[name]?[id] = nil
            }
            if groups[name]?.isEmpty == true { groups[name] = nil }
        }
        return answers
    }

    mutating func removeAll() -> [ClassicWaiter] {
        defer { groups = [:] }
        return groups.values.flatMap(\.values)
    }
}

extension GroupCommand {
    /// The group whose waiters this command may answer: `.some(nil)` for all groups, nil for none.
    var answersClassicMembers: String?? {
        switch self {
        case .classicJoin(let join): .some(join.group)
        case .classicSync(let sync): .some(sync.group)
        case .classicLeave(let leave): .some(leave.group)
        case .tick: .some(nil)
        case .heartbeat, .commitOffsets, .setOffsets, .topicsChanged, .deleteGroup, .deleteOffsets: nil
        }
    }
}
