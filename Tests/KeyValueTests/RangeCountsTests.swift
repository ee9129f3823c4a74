// Counts that follow the changes of a real machine must equal those of a walk, and must spare the walk.
import Base
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct RangeCountsTests {
    private func name(_ number: Int) -> [UInt8] { [0x61, UInt8(number >> 8), UInt8(number & 0xFF)] }

    private func put(_ number: Int, expiry: KeyExpiry = .never) -> TransactionStep {
        .put(KeyPut(key: name(number), value: [1], expiry: expiry))
    }

    private func filled() throws -> KeyspaceReplica {
        let replica = try KeyspaceReplica()
        try replica.perform(.setHistory(isOn: true))
        try replica.run((0..<1000).map { put(2 * $0) })
        return replica
    }

    /// The count from the hundredth key on, and the rows that it took.
    private func count(
        _ replica: KeyspaceReplica, _ counts: RangeCounts?, at revision: UInt64? = nil
    ) throws -> (keys: Int, visited: Int) {
        let rows = CountedRows(replica.store)
        var keys = try #require(try StoredKeyspace(rows: rows))
        keys.counts = counts
        return (try keys.count(from: name(200), to: name(1800), at: revision, limit: .max), rows.visited)
    }

    @Test func withoutHistoryACountLastsUntilTheNextChange() throws {
        let replica = try KeyspaceReplica()
        try replica.run((0..<1000).map { put(2 * $0) })
        let counts = RangeCounts(following: replica.machine.changes)
        #expect(try count(replica, counts).keys == 800)
        #expect(try count(replica, counts) == (800, 0))
        // The ring can't tell which of these adds a key.
        try replica.run([put(300), put(301)])
        #expect(try count(replica, counts).keys == 801)
        try replica.perform(.setHistory(isOn: true))
        try replica.run([put(303)])
        #expect(try count(replica, counts).keys == 802)
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func aCountAfterWritesNeedsNoWalk(seed: UInt64) throws {
        let replica = try filled()
        let counts = RangeCounts(following: replica.machine.changes)
        var random = SeededRandom(seed: seed)
        #expect(try count(replica, counts).visited >= 800)
        for _ in 0..<60 {
            let before = try replica.keys().revision
            for _ in 0...random.below(3) {
                let (one, other) = (random.below(2000), random.below(2000))
                let deletion = TransactionStep.delete(.key(name(one)), ifValue: nil, returnsPrevious: false)
                let choices: [[TransactionStep]] = [
                    [put(one), put(other)], [deletion], [put(one), deletion], [deletion, put(one)],
                    [put(one, expiry: .after(milliseconds: 3))],
                    [.delete(.span(from: name(one), to: name(one + 5)), ifValue: nil, returnsPrevious: false)],
                ]
                try replica.run(choices[random.below(choices.count)])
                replica.now += 1
                if random.below(4) == 0 { try replica.keepUp() }
            }
            let between = min(before + 1, try replica.keys().revision)
            #expect(try count(replica, counts, at: between).keys == count(replica, nil, at: between).keys)
            let found = try count(replica, counts)
            #expect(try found.keys == count(replica, nil).keys)
            #expect(found.visited == 0)
        }
    }

    @Test(arguments: ["history was off", "the ring was emptied", "all was deleted"])
    func aGapInTheChangesIsWalked(gap: String) throws {
        let replica = try filled()
        let counts = RangeCounts(following: replica.machine.changes)
        _ = try count(replica, counts)
        if gap == "history was off" { try replica.perform(.setHistory(isOn: false)) }
        try replica.run(gap == "all was deleted" ? [.deleteAll, put(301)] : [put(300), put(301)])
        try replica.perform(.setHistory(isOn: true))
        if gap == "the ring was emptied" { replica.machine.changes.reset(to: try replica.keys().revision) }
        #expect(try count(replica, counts).keys == (gap == "all was deleted" ? 1 : 801))
    }
}
