// The users and roles of a cluster as a value. Replicas that apply the same changes hold equal tables and give the same
// answers: nothing here may depend on a clock or on the order of a dictionary. A refused change changes nothing.

/// Who may call the cluster, and what each user may do.
package struct AccessTable: Hashable, Sendable {
    /// The index of the entry that last changed the table; 0 before the bootstrap. Use it to invalidate caches.
    package private(set) var version: UInt64 = 0
    /// A secret from which every node derives the same SCRAM salt for a name without credentials. It is the scrypt salt
    /// of the first password with credentials for SCRAM, and never changes. Nil until there was such a password.
    package private(set) var decoySeed: [UInt8]?
    private var usersByName: [String: User] = [:]
    private var rolesByName = Dictionary(uniqueKeysWithValues: Role.builtIn.map { ($0.name, $0) })
    /// Derived from the users: the owner of each token, by the token's id.
    private var tokenOwners: [String: String] = [:]
    /// Derived from the users and the roles.
    private var grantsByUser: [String: Grants] = [:]

    /// The table of a new cluster: no users, and the built-in roles.
    package init() {}

    /// The table that a snapshot holds; nil if it has no administrator, or a role, user or token is invalid.
    init?(version: UInt64, roles: [Role], users: [User], decoySeed: [UInt8]?) {
        self.decoySeed = decoySeed
        guard version > 0, Set(roles.map(\.name)).count == roles.count,
            users.contains(where: { $0.roles.contains(Role.admin.name) }),
            users.allSatisfy({ (1...version).contains($0.id) })
        else { return nil }
        self.version = version
        do throws(AccessError) {
            for role in roles { try apply(.setRole(role), at: version) }
            for user in users {
                try apply(.addUser(name: user.name, password: user.password, roles: user.roles), at: user.id)
                for token in user.tokens {
                    try apply(.addToken(user: user.name, token: token, nowSeconds: 0), at: version)
                }
            }
        } catch {
            return nil
        }
        guard self.decoySeed == decoySeed, (8...64).contains(decoySeed?.count ?? 8) else { return nil }
        self.version = version
    }

    /// Whether the first administrator was made. It never becomes false again.
    package var wasBootstrapped: Bool { version > 0 }
    /// All users, sorted by name.
    package var users: [User] { usersByName.values.sorted { $0.name < $1.name } }
    /// All roles with the built-in ones, sorted by name.
    package var roles: [Role] { rolesByName.values.sorted { $0.name < $1.name } }

    /// The user whose name has exactly these bytes. Swift's `==` alone would take the Kelvin sign for a K.
    package func user(named name: String) -> User? {
        usersByName[name].flatMap { $0.name.utf8.count == name.utf8.count ? $0 : nil }
    }

    /// The token with this id and its owner. The caller checks the digest and the expiry.
    package func token(id: String) -> (user: User, token: User.Token)? {
        guard let owner = tokenOwners[id], let user = usersByName[owner],
            let token = user.tokens.first(where: { $0.id == id })
        else { return nil }
        return (user, token)
    }

    /// What the user of this name may do; nothing if there is no such user.
    package func grants(of user: String) -> Grants {
        self.user(named: user).flatMap { grantsByUser[$0.name] } ?? .nothing
    }

    // MARK: changes

    /// Carries out the change of the log entry `index`, which is at least 1.
    package mutating func apply(_ change: AccessChange, at index: UInt64) throws(AccessError) {
        try change.validate()
        if case .bootstrap = change {
            try require(!wasBootstrapped, "the cluster has its first administrator already; ask that user for access")
        } else {
            try require(wasBootstrapped, "the cluster has no administrator yet; run `Server users bootstrap` first")
        }
        switch change {
        case .bootstrap(let name, let password):
            store(User(id: index, name: name, password: password, roles: [Role.admin.name], tokens: []))
        case .addUser(let name, let password, let roles):
            try require(usersByName[name] == nil, "user \(name) exists already; change it, or use another name")
            try require(
                usersByName.count < AccessLimits.usersMax,
                "a cluster has at most \(AccessLimits.usersMax) users; remove one first")
            store(User(id: index, name: name, password: password, roles: try existing(roles: roles), tokens: []))
        case .changeUser(let name, let password, let roles):
            var user = try existing(user: name)
            if let password { user.password = password }
            if let roles { user.roles = try existing(roles: roles) }
            if !user.roles.contains(Role.admin.name) { try requireAdministrator(besides: name) }
            store(user)
        case .removeUser(let name):
            _ = try existing(user: name)
            try requireAdministrator(besides: name)
            forget(name)
        case .addToken(let name, let token, let now): try add(token, to: name, nowSeconds: now)
        case .revokeToken(let name, let id):
            var user = try existing(user: name)
            guard tokenOwners[id] == name else {
                throw AccessError(.notFound, "user \(name) has no such token; list the users to see their tokens")
            }
            user.tokens.removeAll { $0.id == id }
            store(user)
        case .setRole(let role):
            try require(
                rolesByName[role.name] != nil || rolesByName.count < AccessLimits.rolesMax + Role.builtIn.count,
                "a cluster has at most \(AccessLimits.rolesMax) roles; remove one first")
            rolesByName[role.name] = role
            for user in holders(of: role.name) { deriveGrants(of: user) }
        case .removeRole(let name):
            _ = try existing(roles: [name])
            if let holder = holders(of: name).map(\.name).min() {
                throw AccessError(.conflict, "user \(holder) has the role \(name); remove it from all users first")
            }
            rolesByName[name] = nil
        }
        version = index
    }

    private mutating func add(_ token: User.Token, to name: String, nowSeconds: UInt64) throws(AccessError) {
        var user = try existing(user: name)
        try require(tokenOwners[token.id] == nil, "another token has the same id; ask for a new token")
        user.tokens.removeAll { $0.isExpired(atSeconds: nowSeconds) }
        try require(
            user.tokens.count < AccessLimits.tokensPerUserMax,
            "a user has at most \(AccessLimits.tokensPerUserMax) tokens; revoke one first")
        user.tokens.append(token)
        store(user)
    }

    private mutating func store(_ user: User) {
        forget(user.name)
        usersByName[user.name] = user
        if decoySeed == nil, user.password?.scram != nil { decoySeed = user.password?.salt }
        for token in user.tokens { tokenOwners[token.id] = user.name }
        deriveGrants(of: user)
    }

    private mutating func deriveGrants(of user: User) {
        let roles = user.roles.compactMap { rolesByName[$0] }
        grantsByUser[user.name] = Grants(roles)
    }

    private mutating func forget(_ name: String) {
        guard let user = usersByName.removeValue(forKey: name) else { return }
        for token in user.tokens { tokenOwners[token.id] = nil }
        grantsByUser[name] = nil
    }

    private func holders(of role: String) -> [User] { usersByName.values.filter { $0.roles.contains(role) } }

    private func existing(user name: String) throws(AccessError) -> User {
        if let user = usersByName[name] { return user }
        throw AccessError(.notFound, "there is no user \(name); list the users to see which there are")
    }

    private func existing(roles: [String]) throws(AccessError) -> [String] {
        guard let missing = roles.first(where: { rolesByName[$0] == nil }) else { return Set(roles).sorted() }
        throw AccessError(.notFound, "there is no role \(missing); list the roles to see which there are")
    }

    private func requireAdministrator(besides name: String) throws(AccessError) {
        try require(
            holders(of: Role.admin.name).contains { $0.name != name },
            "user \(name) is the last administrator; give the role admin to another user first")
    }

    private func require(_ condition: Bool, _ why: @autoclosure () -> String) throws(AccessError) {
        guard condition else { throw AccessError(.conflict, why()) }
    }
}
