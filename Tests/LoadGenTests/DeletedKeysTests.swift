// A deleted key may be missing, and must not come back. A key that is written again must be there.
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

/// Two clients on one key, whose first version is acknowledged.
private struct Clients {
    var mixed = MixedClients(
        codec: KeyValueCodec(seed: 13, valueBytes: 32), keys: 0..<1, capacity: 0, clients: 0..<2, seed: 1)

    init() {
        _ = mixed.begin(0, due: 1)
        _ = mixed.complete(0, .stored())
    }

    mutating func begin(_ client: Int, _ mix: String) throws {
        try mixed.start(try #require(KeyValueMix(parsing: "\(mix)=100")), .uniform)
        _ = mixed.begin(client, due: 1)
    }

    mutating func perform(_ client: Int, _ mix: String, _ reply: Reply = .stored()) throws {
        try begin(client, mix)
        _ = mixed.complete(client, reply)
    }
}

@Suite(.shared) struct DeletedKeysTests {
    @Test func aKeyIsMissingUntilItIsWrittenAgain() throws {
        var clients = Clients()
        try clients.perform(0, "delete")
        try clients.begin(1, "read")
        try clients.perform(0, "update")
        _ = clients.mixed.complete(1, .missing)
        #expect(clients.mixed.findings.lost == 0, "the read began before the write")
        try clients.perform(1, "read", .missing)
        #expect(clients.mixed.findings.lost == 1)
    }

    @Test func aDeletedValueThatComesBackIsALostWrite() throws {
        var (clients, value) = (Clients(), [UInt8](repeating: 0, count: 32))
        value.withUnsafeMutableBytes { clients.mixed.codec.writeValue(key: 0, version: 1, into: $0) }
        try clients.perform(0, "delete")
        try value.withUnsafeBytes { try clients.perform(1, "read", .value($0)) }
        #expect(clients.mixed.findings.lost == 1)
    }

    @Test(arguments: [true, false]) func anUnansweredDeletionMayBeAppliedLast(isAbandoned: Bool) throws {
        var clients = Clients()
        try clients.begin(0, "delete")
        if isAbandoned { clients.mixed.abandon(0, mayBeApplied: true) }
        try clients.perform(1, "update")
        try clients.perform(1, "read", .missing)
        #expect(clients.mixed.findings.checked == 1 && clients.mixed.findings.lost == 0)
    }

    @Test func aScanMayPassAKeyThatIsWrittenAgainMeanwhile() throws {
        var clients = Clients()
        try clients.perform(0, "delete")
        try clients.begin(1, "scan")
        try clients.perform(0, "update")
        #expect(clients.mixed.complete(1, .values([])) == .done && clients.mixed.findings.lost == 0)
    }
}
