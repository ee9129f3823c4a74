// Names are bytes, but a coordinator keeps them as strings, which are equal if Unicode calls them equivalent. Replicas
// must go on applying old commands that way. So the leader refuses a second spelling of a name before it proposes: one
// group or member must never reach another's state.

extension GroupCoordinator {
    /// The group whose name has exactly these bytes.
    func group(spelled name: String) -> ConsumerGroup? {
        groups[name].flatMap { $0.name.utf8.elementsEqual(name.utf8) ? $0 : nil }
    }

    /// The name, with its own bytes, of the group that a command for `group` would reach; nil if there is none.
    package func spelling(of group: String) -> String? { groups.index(forKey: group).map { groups.keys[$0] } }

    /// Whether a member id or an instance id is another spelling of one in the group.
    package func hasLookalike(of name: GroupMemberName, instance: String?) -> Bool {
        guard let group = groups[name.group] else { return false }
        let member = group.consumer.members[name.member]?.id ?? group.classic.members[name.member]?.id
        if member?.utf8.elementsEqual(name.member.utf8) == false { return true }
        guard let instance else { return false }
        let known =
            group.consumer.member(withInstance: instance)?.instanceID
            ?? group.classic.members.values.first { $0.instanceID == instance }?.instanceID
        return known?.utf8.elementsEqual(instance.utf8) == false
    }
}
