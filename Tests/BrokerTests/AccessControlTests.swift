// Permissions, the rules of the access table, and its bytes in the controller's log and state.
import AccessControl
import Broker
import Cluster
import Raft
import SuiteTraits
import Testing

private typealias Role = AccessControl.Role

@Suite(.shared) struct AccessControlTests {
    static let password = hash(rounds: 32768)
    /// Each kind of change, in an order in which all succeed.
    static let changes: [AccessChange] = [
        .bootstrap(name: "a", password: password),
        .setRole(Role(name: "r", permissions: [Permission(.read, every: .key)])),
        .addUser(name: "K", password: nil, roles: ["r"]),
        .addToken(user: "K", token: token("t", expiry: 9), nowSeconds: 1),
        .changeUser(name: "K", password: password, roles: ["monitor"]),
        .revokeToken(user: "K", id: "t"), .removeRole(name: "r"), .removeUser(name: "K"),
    ]

    private static func hash(rounds: Int) -> PasswordHash {
        PasswordHash(
            rounds: rounds, blockSize: 8, parallelism: 1, salt: Array(repeating: 0x55, count: 8),
            digest: Array(repeating: 0xdd, count: 16))
    }

    private static func token(_ id: String, expiry: UInt64? = nil) -> User.Token {
        User.Token(id: id, digest: Array(repeating: 0xee, count: 32), expirySeconds: expiry)
    }

    /// The table after the first four changes.
    private func table() throws -> AccessTable {
        var table = AccessTable()
        for change in Self.changes.prefix(4) { try table.apply(change, at: table.version + 1) }
        return table
    }

    private func refusal(of change: AccessChange, by table: AccessTable) -> AccessError.Code? {
        var copy = table
        do throws(AccessError) {
            try copy.apply(change, at: table.version + 1)
            return nil
        } catch {
            #expect(copy == table, "a refused change changes nothing")
            return error.code
        }
    }

    private func bytes(_ hex: String) -> [UInt8] {
        hex.split(whereSeparator: \.isWhitespace).compactMap { UInt8($0, radix: 16) }
    }

    @Test func aPermissionHasOneText() {
        for text in ["read:topic:orders", "write:key:a:b/*", "read:group:*", "manage:users", "read:key:%00%2A%FF*"] {
            #expect(Permission(text)?.description == text)
        }
        let malformed = [
            "", "read", "read:topic", "read:topic:", "read:cluster:x", "own:key:*", "read:key:a*b", "read:key:%4",
            "read:key:%+4", "read:key:" + String(repeating: "k", count: AccessLimits.patternBytesMax + 1),
        ]
        for text in malformed { #expect(Permission(text) == nil, "\(text)") }
    }

    @Test func grantsAllowOnlyWhatTheyName() {
        let permissions = ["write:topic:orders", "read:key:%01%FF*"].compactMap { Permission($0) }
        let grants = Grants([Role(name: "r", permissions: permissions), .monitor])
        let cases: [(Action, Resource, Bool)] = [
            (.write, .topic("orders"), true), (.read, .topic("orders"), false), (.write, .topic("orders2"), false),
            (.write, .group("orders"), false), (.read, .key([1, 255, 7]), true), (.read, .key([1]), false),
            (.read, .cluster, true), (.manage, .cluster, false), (.read, .users, false),
        ]
        for (action, resource, isAllowed) in cases {
            let answers = [grants, .all, .nothing].map { $0.allows(action, resource) }
            #expect(answers == [isAllowed, true, false], "\(Permission(action, resource))")
        }
    }

    @Test func theTableRefusesWhatBreaksItsRules() throws {
        let table = try table()
        let cases: [(AccessChange, AccessError.Code)] = [
            (.bootstrap(name: "b", password: Self.password), .conflict), (.removeUser(name: "a"), .conflict),
            (.changeUser(name: "a", password: nil, roles: ["r"]), .conflict), (.removeRole(name: "r"), .conflict),
            (.addUser(name: "K", password: nil, roles: []), .conflict),
            (.addToken(user: "a", token: Self.token("t"), nowSeconds: 1), .conflict),
            (.addUser(name: "b", password: nil, roles: ["x"]), .notFound),
            (.revokeToken(user: "a", id: "t"), .notFound),
            (.addUser(name: "a:b", password: nil, roles: []), .invalid), (.removeRole(name: "monitor"), .invalid),
            (.setRole(Role(name: "admin", permissions: [])), .invalid),
            (.addUser(name: "b", password: Self.hash(rounds: 1 << 62), roles: []), .invalid),
        ]
        for (change, code) in cases { #expect(refusal(of: change, by: table) == code, "\(change)") }
        #expect(refusal(of: Self.changes[1], by: AccessTable()) == .conflict, "the bootstrap comes first")
        #expect(table.user(named: "\u{212a}") == nil, "the Kelvin sign is no K")
    }

    @Test func tokensAndGrantsFollowTheirUser() throws {
        var table = try table()
        for number in 1..<AccessLimits.tokensPerUserMax {
            try table.apply(.addToken(user: "K", token: Self.token("t\(number)"), nowSeconds: 1), at: 5)
        }
        #expect(refusal(of: .addToken(user: "K", token: Self.token("u"), nowSeconds: 8), by: table) == .conflict)
        try table.apply(.addToken(user: "K", token: Self.token("u"), nowSeconds: 9), at: 6)
        #expect(table.token(id: "t")?.user == nil, "the expired token made room")
        #expect(table.grants(of: "K").allows(.read, .key([1])))
        try table.apply(.setRole(Role(name: "r", permissions: [])), at: 7)
        #expect(table.grants(of: "K").permissions.isEmpty)
        try table.apply(.removeUser(name: "K"), at: 8)
        try table.apply(.addUser(name: "K", password: nil, roles: ["admin"]), at: 9)
        #expect(table.token(id: "u")?.user == nil)
        #expect(refusal(of: .removeUser(name: "a"), by: table) == nil, "there is another administrator")
    }

    /// As in Docs/Formats/controller.md.
    @Test func theBytesAreThoseOfTheDocument() throws {
        let golden = bytes(
            """
            04 00 00 00 00 00 00 00
            01 00 00 00  01 00 00 00 72  01 00 00 00
            0a 00 00 00 72 65 61 64 3a 6b 65 79 3a 2a
            02 00 00 00  03 00 00 00 00 00 00 00  01 00 00 00 4b
            00  01 00 00 00  01 00 00 00 72
            01 00 00 00  01 00 00 00 74  20 00 00 00
            ee ee ee ee ee ee ee ee ee ee ee ee ee ee ee ee
            ee ee ee ee ee ee ee ee ee ee ee ee ee ee ee ee
            09 00 00 00 00 00 00 00
            01 00 00 00 00 00 00 00  01 00 00 00 61
            01  00 80 00 00  08 00 00 00  01 00 00 00
            08 00 00 00 55 55 55 55 55 55 55 55
            10 00 00 00 dd dd dd dd dd dd dd dd dd dd dd dd dd dd dd dd
            01 00 00 00  05 00 00 00 61 64 6d 69 6e  00 00 00 00
            """)
        let table = try table()
        #expect(table.encoded == golden)
        #expect(AccessTable(encoded: golden[...]) == table)
        #expect(golden.indices.allSatisfy { AccessTable(encoded: golden[..<$0]) == nil })
        #expect(Self.changes[2].encoded == bytes("02 01 00 00 00 4b 00 01 00 00 00 01 00 00 00 72"))
    }

    @Test func theControllerKeepsUsersFromItsFeatureLevelOn() throws {
        let member = Member(name: "node1", incarnation: "i", address: "node1:1")
        var state = ControllerState(founders: [member])
        _ = state.apply(.access(Self.changes[0]), at: 1)
        #expect(state.access == AccessTable())
        _ = state.apply(.featureLevel(FeatureLevel.accessControl), at: 2)
        for (change, index) in zip(Self.changes, UInt64(3)...) {
            let encoded = ControllerCommand.access(change).encoded
            #expect(encoded.first == 15)
            #expect(ControllerCommand(encoded[...]) == .access(change))
            #expect(encoded.indices.allSatisfy { ControllerCommand(encoded[..<$0]) == nil })
            _ = try state.apply(.access(change), at: index).result.get()
            let file = ControllerSnapshot(state, at: SnapshotPoint(index: index, term: 1)).encoded
            #expect(file[8] == 2)
            #expect(try ControllerSnapshot(encoded: file, from: "state").state == state)
        }
        #expect(state.restored(on: member, version: 1).access == state.access)
    }

    private static func withScram(iterations: Int = 4096, salt: UInt8 = 0x55) -> PasswordHash {
        func keys(_ count: Int) -> ScramCredentials.Keys {
            ScramCredentials.Keys(stored: Array(repeating: 1, count: count), server: Array(repeating: 2, count: count))
        }
        var hash = PasswordHash(
            rounds: password.rounds, blockSize: 8, parallelism: 1, salt: Array(repeating: salt, count: 8),
            digest: password.digest)
        hash.scram = ScramCredentials(
            iterations: iterations, salt: Array(repeating: 3, count: 16), sha256: keys(32), sha512: keys(64))
        return hash
    }

    @Test func aPasswordDecodesWithAndWithoutScram() throws {
        let forms: [(PasswordHash) -> AccessChange] = [
            { .bootstrap(name: "a", password: $0) }, { .addUser(name: "b", password: $0, roles: ["r"]) },
            { .changeUser(name: "b", password: $0, roles: nil) },
        ]
        for form in forms {
            let change = form(Self.withScram())
            let encoded = change.encoded
            #expect(AccessChange(encoded: encoded[...]) == change)
            #expect(encoded.indices.allSatisfy { AccessChange(encoded: encoded[..<$0]) == nil })
            #expect(AccessChange(encoded: form(Self.password).encoded[...]) == form(Self.password))
            for iterations in [0, ScramCredentials.iterationsMax + 1] {
                #expect(AccessChange(encoded: form(Self.withScram(iterations: iterations)).encoded[...]) == nil)
            }
        }
    }

    @Test func aLeaderBelowTheLevelRefusesScram() {
        let change = AccessChange.bootstrap(name: "a", password: Self.withScram())
        for level in [FeatureLevel.accessControl, FeatureLevel.scram] {
            var state = ControllerState(founders: [Member(name: "node1", incarnation: "i", address: "node1:1")])
            _ = state.apply(.featureLevel(level), at: 1)
            let view = ControllerView(ControllerSnapshot(state, at: SnapshotPoint(index: 1, term: 1)))
            let machine = ControllerMachine(view: view, topics: TopicTable())
            let refusal = machine.validate(ControllerCommand.access(change).encoded)
            #expect((refusal == nil) == (level == FeatureLevel.scram))
            #expect(
                machine.validate(ControllerCommand.access(.bootstrap(name: "a", password: Self.password)).encoded)
                    == nil)
        }
    }

    @Test func theStateKeepsTheSeedOfItsFirstScramPassword() throws {
        var state = ControllerState(founders: [Member(name: "node1", incarnation: "i", address: "node1:1")])
        _ = state.apply(.featureLevel(FeatureLevel.scram), at: 1)
        let steps: [(change: AccessChange, version: UInt8)] = [
            (Self.changes[0], 2), (.addUser(name: "b", password: Self.withScram(salt: 7), roles: []), 3),
            (.changeUser(name: "a", password: Self.withScram(salt: 8), roles: nil), 3), (.removeUser(name: "b"), 3),
        ]
        for (step, index) in zip(steps, UInt64(2)...) {
            _ = try state.apply(.access(step.change), at: index).result.get()
            let file = ControllerSnapshot(state, at: SnapshotPoint(index: index, term: 1)).encoded
            #expect(file[8] == step.version)
            #expect(try ControllerSnapshot(encoded: file, from: "state").state == state)
        }
        #expect(state.access.decoySeed == [UInt8](repeating: 7, count: 8))
        let table = state.access.encoded
        #expect(table.indices.allSatisfy { AccessTable(encoded: table[..<$0]) == nil })
    }
}
