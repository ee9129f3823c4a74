// Changes and tables as bytes, for the controller's log and its snapshots. Docs/Formats/controller.md has them field by
// field. Decoding trusts nothing: it validates each change, and rebuilds a table by applying changes.
import Base

extension AccessChange {
    /// The change without the controller's tag.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        func begin(_ kind: UInt8, _ name: String) {
            writer.write(kind)
            writer.write(counted: name.utf8)
        }
        switch self {
        case .bootstrap(let name, let password):
            begin(1, name)
            writer.write(password: password)
        case .addUser(let name, let password, let roles):
            begin(2, name)
            writer.write(password: password)
            writer.write(texts: roles)
        case .changeUser(let name, let password, let roles):
            begin(3, name)
            writer.write(password: password)
            writer.write(UInt8(roles == nil ? 0 : 1))
            if let roles { writer.write(texts: roles) }
        case .removeUser(let name): begin(4, name)
        case .addToken(let user, let token, let now):
            begin(5, user)
            writer.write(token: token)
            writer.write(now)
        case .revokeToken(let user, let id):
            begin(6, user)
            writer.write(counted: id.utf8)
        case .setRole(let role):
            begin(7, role.name)
            writer.write(texts: role.permissions.map(\.description))
        case .removeRole(let name): begin(8, name)
        }
        return writer.bytes
    }

    /// Decodes a change; nil if it is malformed or invalid.
    package init?(encoded bytes: ArraySlice<UInt8>) {
        var fields = FieldReader(bytes)
        guard let change = try? fields.change(), fields.isAtEnd, (try? change.validate()) != nil else { return nil }
        self = change
    }
}

extension AccessTable {
    /// A table that was bootstrapped, as bytes. Equal tables have equal bytes.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(version)
        let (roles, users) = (self.roles.filter { !$0.isBuiltIn }, self.users)
        writer.write(UInt32(roles.count))
        for role in roles {
            writer.write(counted: role.name.utf8)
            writer.write(texts: role.permissions.map(\.description))
        }
        writer.write(UInt32(users.count))
        for user in users {
            writer.write(user.id)
            writer.write(counted: user.name.utf8)
            writer.write(password: user.password)
            writer.write(texts: user.roles)
            writer.write(UInt32(user.tokens.count))
            for token in user.tokens { writer.write(token: token) }
        }
        if let decoySeed { writer.write(counted: decoySeed) }
        return writer.bytes
    }

    /// Decodes a table; nil if it is malformed or has no administrator.
    package init?(encoded bytes: ArraySlice<UInt8>) {
        var fields = FieldReader(bytes)
        guard let table = try? fields.table(), fields.isAtEnd else { return nil }
        self = table
    }
}

extension ByteWriter {
    fileprivate mutating func write(texts: [String]) {
        write(UInt32(texts.count))
        for text in texts { write(counted: text.utf8) }
    }

    fileprivate mutating func write(password: PasswordHash?) {
        write(UInt8(password == nil ? 0 : password?.scram == nil ? 1 : 2))
        guard let password else { return }
        for number in [password.rounds, password.blockSize, password.parallelism] { write(UInt32(clamping: number)) }
        write(counted: password.salt)
        write(counted: password.digest)
        guard let scram = password.scram else { return }
        write(UInt32(clamping: scram.iterations))
        write(counted: scram.salt)
        for keys in [scram[.sha256], scram[.sha512]] {
            write(counted: keys.stored)
            write(counted: keys.server)
        }
    }

    fileprivate mutating func write(token: User.Token) {
        write(counted: token.id.utf8)
        write(counted: token.digest)
        write(token.expirySeconds ?? 0)
    }
}

/// Reads one field after the other, and throws at the first that is missing or malformed.
private struct FieldReader {
    private static let malformed = AccessError(.invalid, "the bytes are malformed")
    private var reader: ByteReader

    init(_ bytes: ArraySlice<UInt8>) { reader = ByteReader(bytes) }

    var isAtEnd: Bool { reader.isAtEnd }

    mutating func change() throws -> AccessChange {
        let kind = try number(UInt8.self)
        let name = try text()
        switch kind {
        case 1: return try .bootstrap(name: name, password: Self.present(password()))
        case 2: return try .addUser(name: name, password: password(), roles: roleNames())
        case 3: return try .changeUser(name: name, password: password(), roles: flag() ? roleNames() : nil)
        case 4: return .removeUser(name: name)
        case 5: return try .addToken(user: name, token: token(), nowSeconds: number(UInt64.self))
        case 6: return try .revokeToken(user: name, id: text())
        case 7: return try .setRole(Role(name: name, permissions: permissions()))
        case 8: return .removeRole(name: name)
        default: throw Self.malformed
        }
    }

    mutating func table() throws -> AccessTable? {
        let version = try number(UInt64.self)
        let roles = try list(AccessLimits.rolesMax) { try Role(name: $0.text(), permissions: $0.permissions()) }
        let users = try list(AccessLimits.usersMax) { try $0.user() }
        let decoySeed = isAtEnd ? nil : try bytes()
        return AccessTable(version: version, roles: roles, users: users, decoySeed: decoySeed)
    }

    private mutating func user() throws -> User {
        try User(
            id: number(UInt64.self), name: text(), password: password(), roles: roleNames(),
            tokens: list(AccessLimits.tokensPerUserMax) { try $0.token() })
    }

    private mutating func password() throws -> PasswordHash? {
        let form = try number(UInt8.self)
        guard form <= 2 else { throw Self.malformed }
        guard form > 0 else { return nil }
        var password = try PasswordHash(
            rounds: count(), blockSize: count(), parallelism: count(), salt: bytes(), digest: bytes())
        if form == 2 {
            password.scram = try ScramCredentials(iterations: count(), salt: bytes(), sha256: keys(), sha512: keys())
        }
        return password
    }

    private mutating func keys() throws -> ScramCredentials.Keys {
        try ScramCredentials.Keys(stored: bytes(), server: bytes())
    }

    private mutating func token() throws -> User.Token {
        let (id, digest, expiry) = try (text(), bytes(), number(UInt64.self))
        return User.Token(id: id, digest: digest, expirySeconds: expiry == 0 ? nil : expiry)
    }

    private mutating func roleNames() throws -> [String] { try list(AccessLimits.rolesPerUserMax) { try $0.text() } }

    /// Accepts only the spelling that ``Permission/description`` writes, so that a change has one encoding.
    private mutating func permissions() throws -> [Permission] {
        try list(AccessLimits.permissionsPerRoleMax) { fields in
            let text = try fields.text()
            guard let permission = Permission(text), permission.description == text else { throw Self.malformed }
            return permission
        }
    }

    private mutating func list<Element>(
        _ countMax: Int, _ read: (inout FieldReader) throws -> Element
    ) throws -> [Element] {
        let count = try count()
        guard count <= countMax else { throw Self.malformed }
        var list: [Element] = []
        for _ in 0..<count { list.append(try read(&self)) }
        return list
    }

    private mutating func flag() throws -> Bool {
        let byte = try number(UInt8.self)
        guard byte <= 1 else { throw Self.malformed }
        return byte == 1
    }

    private mutating func text() throws -> String { try Self.present(String(validating: bytes(), as: UTF8.self)) }
    private mutating func bytes() throws -> [UInt8] { Array(try Self.present(reader.readCounted())) }
    private mutating func count() throws -> Int { Int(try number(UInt32.self)) }
    private mutating func number<Integer: FixedWidthInteger>(_ type: Integer.Type) throws -> Integer {
        try Self.present(reader.read(type))
    }

    private static func present<Value>(_ value: Value?) throws -> Value {
        guard let value else { throw malformed }
        return value
    }
}
