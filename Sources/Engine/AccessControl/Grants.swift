// Everything that one user may do. Front ends check every request, so a check of one resource allocates nothing. An
// action is denied unless a permission allows it.

/// The permissions of all roles of a user.
package struct Grants: Hashable, Sendable {
    /// Allows everything, as the role `admin` does.
    package static let all = Grants([.admin])
    /// Allows nothing.
    package static let nothing = Grants([])

    /// Whether the user has the role `admin`.
    package let isAdministrator: Bool
    /// One list for each role. Users of the same role share its storage.
    @usableFromInline let lists: [[Permission]]

    /// The union of these roles.
    package init(_ roles: [Role]) {
        isAdministrator = roles.contains(.admin)
        lists = roles.map(\.permissions)
    }

    /// Each permission once, in the order of the roles.
    package var permissions: [Permission] {
        var seen: Set<Permission> = []
        return lists.joined().filter { seen.insert($0).inserted }
    }

    /// Whether the user may do this.
    /// - Complexity: O(permissions of the user); O(1) for an administrator.
    package func allows(_ action: Action, _ resource: Resource) -> Bool {
        switch resource {
        case .topic(let name), .group(let name): allows(action, resource.kind, named: name.utf8)
        case .key(let key): allows(action, .key, named: key)
        case .cluster, .users: allowsSome(action, resource.kind)
        }
    }

    /// Whether the user may do this with the topic, group or key whose name has these bytes.
    @inlinable
    package func allows(_ action: Action, _ kind: Permission.Kind, named name: some Collection<UInt8>) -> Bool {
        holds(action, kind) { $0.isPrefix ? name.starts(with: $0.pattern) : name.elementsEqual($0.pattern) }
    }

    /// Whether the user may do anything with the resource. Lists show only such resources.
    package func allowsAnyAction(on resource: Resource) -> Bool {
        allows(.read, resource) || allows(.write, resource) || allows(.manage, resource)
    }

    /// Whether the user may do this with at least one resource of a kind.
    package func allowsSome(_ action: Action, _ kind: Permission.Kind) -> Bool { holds(action, kind) { _ in true } }

    /// Whether one permission covers every key that begins with `prefix`.
    package func allows(_ action: Action, keysWithPrefix prefix: [UInt8]) -> Bool {
        holds(action, .key) { $0.isPrefix && prefix.starts(with: $0.pattern) }
    }

    /// Whether the permissions together cover every possible key from `from` to `to`, which is excluded; nil means no
    /// end. An interval without keys counts as its start.
    /// - Complexity: O(permissions of the user) for each permission that the interval needs.
    package func allows(_ action: Action, keysFrom from: [UInt8], to: [UInt8]?) -> Bool {
        if isAdministrator { return true }
        // Keys are never empty, so the lowest key is one zero byte.
        var next = from.isEmpty ? [0] : from
        while true {
            var covering: Permission?
            for permission in lists.joined() where permission.action == action && permission.kind == .key {
                guard permission.isPrefix ? next.starts(with: permission.pattern) : next == permission.pattern else {
                    continue
                }
                // The shortest prefix reaches furthest.
                if covering.map({ !$0.isPrefix || permission.pattern.count < $0.pattern.count }) ?? true {
                    covering = permission
                }
            }
            guard let covering else { return false }
            if covering.isPrefix {
                guard let last = covering.pattern.lastIndex(where: { $0 != 0xFF }) else { return true }
                next = Array(covering.pattern[...last])
                next[last] += 1
            } else {
                next.append(0)
            }
            if let to, !next.lexicographicallyPrecedes(to) { return true }
        }
    }

    @inlinable
    func holds(_ action: Action, _ kind: Permission.Kind, where matches: (Permission) -> Bool) -> Bool {
        if isAdministrator { return true }
        for list in lists {
            for permission in list where permission.action == action && permission.kind == kind {
                if matches(permission) { return true }
            }
        }
        return false
    }
}
