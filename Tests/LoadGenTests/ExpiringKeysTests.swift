// Reads of keys that expire, while others write them. Only a key that must be there may count as lost.
import Base
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

/// Three clients on one key that lives for a second. A write that was due at `longAgo` has expired, one at `now` not.
private struct Clients {
    static let now = MonotonicClock.now() + 3_600_000_000_000
    static let longAgo: UInt64 = 1

    var mixed = MixedClients(
        codec: KeyValueCodec(seed: 13, valueBytes: 32), keys: 0..<1, capacity: 0, clients: 0..<3, seed: 1)

    init(firstWrite due: UInt64) {
        mixed.expirySeconds = 1
        _ = mixed.begin(0, due: due)
        _ = mixed.complete(0, .stored())
    }

    mutating func begin(_ client: Int, _ mix: KeyValueMix, due: UInt64 = now) throws {
        try mixed.start(mix, .uniform)
        _ = mixed.begin(client, due: due)
    }

    mutating func write(_ client: Int) throws {
        try begin(client, KeyValueMix(update: 100))
        _ = mixed.complete(client, .stored())
    }

    /// Whether a read that finds nothing counts as a loss.
    mutating func losesByReading(_ client: Int) throws -> Bool {
        try begin(client, KeyValueMix(read: 100))
        _ = mixed.complete(client, .missing)
        return mixed.findings.lost > 0
    }
}

@Suite(.shared) struct ExpiringKeysTests {
    @Test func aWriteThatOvertakesAReadDoesNotMakeItALoss() throws {
        var clients = Clients(firstWrite: Clients.longAgo)
        try clients.begin(0, KeyValueMix(read: 100))
        try clients.write(1)
        _ = clients.mixed.complete(0, .missing)
        #expect(clients.mixed.findings.checked == 1 && clients.mixed.findings.lost == 0)
        #expect(try clients.losesByReading(0), "a read that begins after the write must find it")
    }

    @Test(arguments: [true, false]) func anOlderWriteMayBeAppliedLast(isAbandoned: Bool) throws {
        var clients = Clients(firstWrite: Clients.now)
        try clients.begin(0, KeyValueMix(update: 100), due: Clients.longAgo)
        if isAbandoned { clients.mixed.abandon(0, mayBeApplied: true) }
        try clients.write(1)
        #expect(try !clients.losesByReading(2))
    }

    @Test func aRefusedWriteLetsNothingExpire() throws {
        var clients = Clients(firstWrite: Clients.now)
        try clients.begin(0, KeyValueMix(update: 100), due: Clients.longAgo)
        clients.mixed.abandon(0, mayBeApplied: false)
        #expect(try clients.losesByReading(2))
    }
}
