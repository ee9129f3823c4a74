// A client that writes numbered keys, increments, records and offsets while a test does something to the cluster. It
// retries through sessions and producer ids, so every write must be acknowledged, and must then be there exactly once.
import StrataClient
import Synchronization
import TestSupport
import Testing

final class NumberedLoad: Sendable {
    private static let (topic, group, counter) = ("numbers", "readers", Array("counter".utf8))
    /// The compacted topic of ``transact()``.
    private static let ledger = "ledger"
    private static let partitions = 3
    /// Each step of a test lasts this many rounds, which is enough to fill a log of 64 KiB.
    private static let roundsPerStep = 100
    private static let timeout = Duration.seconds(120)

    private let client: StrataClient
    /// The rounds whose writes are all acknowledged.
    private let rounds = Atomic(0)
    private let commits = Atomic(0)
    private let isStopped = Atomic(false)

    init(endpoints: [String]) async throws {
        var options = ClientOptions()
        options.requestTimeout = Self.timeout
        client = try StrataClient(endpoints: endpoints, options: options)
        try await client.createTopic(Self.topic, partitions: UInt32(Self.partitions))
    }

    /// Writes while `body` runs.
    func run(_ body: () async throws -> Void) async throws {
        let writing = Task {
            defer { isStopped.store(true, ordering: .relaxed) }
            try await client.withProducer { producer in
                while !isStopped.load(ordering: .relaxed) {
                    try await write(round: rounds.load(ordering: .relaxed), with: producer)
                    rounds.add(1, ordering: .relaxed)
                }
            }
        }
        do {
            try await body()
        } catch {
            // A failed write explains more than the wait that it ended.
            if isStopped.exchange(true, ordering: .relaxed) { try await writing.value }
            await client.close()
            throw error
        }
        isStopped.store(true, ordering: .relaxed)
        try await writing.value
    }

    func waitForProgress() async throws {
        let (goal, deadline) = (
            rounds.load(ordering: .relaxed) + Self.roundsPerStep, ContinuousClock.now + Self.timeout
        )
        while rounds.load(ordering: .relaxed) < goal {
            guard !isStopped.load(ordering: .relaxed), ContinuousClock.now < deadline else {
                throw TestFailure("the writes did not reach round \(goal)")
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Aborts one transaction and commits another, each with a record of a new key.
    func transact() async throws {
        struct Abort: Error {}
        let number = commits.load(ordering: .relaxed)
        if number == 0 {
            let settings = ["cleanup.policy": "compact", "segment.ms": "1"]
            try await client.createTopic(Self.ledger, partitions: 1, settings: settings)
        }
        let producer = try await client.transactionalProducer(id: "teller")
        await #expect(throws: Abort.self) {
            try await producer.withTransaction {
                _ = try await $0.send(OutgoingRecord(key: "aborted \(number)", value: "aborted"), to: Self.ledger)
                throw Abort()
            }
        }
        try await producer.withTransaction {
            _ = try await $0.send(OutgoingRecord(key: Self.key(number), value: Self.value(number)), to: Self.ledger)
        }
        await producer.close()
        commits.add(1, ordering: .relaxed)
    }

    private static func key(_ round: Int) -> [UInt8] { Array("key \(round)".utf8) }
    private static func value(_ round: Int) -> [UInt8] { Array(String(repeating: "\(round) ", count: 250).utf8) }

    private static func offset(after round: Int) -> GroupOffset {
        GroupOffset(topic: topic, partition: UInt32(round % partitions), offset: UInt64(round / partitions + 1))
    }

    private func write(round: Int, with producer: Producer) async throws {
        _ = try await client.put(Self.key(round), Self.value(round))
        #expect(try await client.increment(Self.counter) == round + 1)
        let next = Self.offset(after: round)
        let record = OutgoingRecord(key: Self.key(round), value: Self.value(round))
        #expect(try await producer.send(record, to: Self.topic, partition: next.partition).offset == next.offset - 1)
        try await client.resetOffsets(of: Self.group, to: [next])
    }

    /// Reads everything back.
    func checkAndClose() async throws {
        let count = rounds.load(ordering: .relaxed)
        for round in 0..<count { #expect(try await client.get(Self.key(round)) == Self.value(round), "key \(round)") }
        #expect(try await client.get(Self.counter) == Array("\(count)".utf8))
        var found: [Int] = []
        for try await record in client.records(of: Self.topic, from: .earliest, options: ReadOptions(follows: false)) {
            let round = Int(record.offset) * Self.partitions + Int(record.partition)
            #expect(record.key == Self.key(round) && record.value == Self.value(round), "record \(round)")
            found.append(round)
        }
        #expect(found.sorted() == Array(0..<count))
        let last = (count - Self.partitions..<count).map(Self.offset)
        #expect(try await Set(client.committedOffsets(of: Self.group)) == Set(last))
        let keys = try await client.records(of: Self.ledger, from: .earliest, options: ReadOptions(follows: false))
            .reduce(into: []) { $0.append($1.key) }
        #expect(keys == (0..<commits.load(ordering: .relaxed)).map(Self.key))
        await client.close()
    }
}
