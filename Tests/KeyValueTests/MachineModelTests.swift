// Sends seeded commands to replicas with both engines, one of which keeps crashing, and compares them with each other
// byte for byte, and with a model: records, revisions, answers, events and past states.
import Base
import Storage
import SuiteTraits
import Testing

@testable import Cluster
@testable import KeyValue

/// The keys as a dictionary, with every past state.
private struct Model {
    var records: [[UInt8]: KeyRecord] = [:]
    var revision: UInt64 = 0
    var hasHistory = false
    var now: Int64 = 0
    var time: UInt64 = 0
    var leases: [Int64: UInt64] = [:]
    var past: [UInt64: [KeyRecord]] = [:]
    var events: [KeyEvent] = []
    /// Records that were written without history. They count as created by their last change only while it is on.
    private var unversioned: [[UInt8]: UInt64] = [:]
    /// The running command's writes; nil deletes.
    private var writes: [[UInt8]: KeyRecord?] = [:]

    var sorted: [KeyRecord] { records.values.sorted { $0.key.lexicographicallyPrecedes($1.key) } }

    mutating func live(_ key: [UInt8]) -> KeyRecord? {
        guard let record = writes[key] ?? records[key] else { return nil }
        if record.isExpired(at: now) { delete(key) }
        return record.isExpired(at: now) ? nil : record
    }

    mutating func put(_ key: [UInt8], _ value: [UInt8], lease: Int64 = 0, deadline: Int64? = nil) {
        var record = KeyRecord(key: key, value: value, modRevision: revision + 1, lease: lease, deadline: deadline)
        if hasHistory {
            let old = (writes[key] ?? records[key]).flatMap { $0.isExpired(at: now) ? nil : $0 }
            record.createRevision = old?.createRevision ?? revision + 1
            record.version = old.map { $0.modRevision > revision ? $0.version : $0.version + 1 } ?? 1
        }
        writes[key] = record
    }

    mutating func delete(_ key: [UInt8]) {
        if (writes[key] ?? records[key]) != nil { writes[key] = .some(nil) }
    }

    mutating func commit(always: Bool = false) {
        guard always || !writes.isEmpty else { return }
        revision += 1
        for (key, record) in writes where record != nil || records[key] != nil {
            let shown = record ?? KeyRecord(key: key, modRevision: revision)
            events.append(KeyEvent(record == nil ? .delete : .put, shown, previous: hasHistory ? records[key] : nil))
            records[key] = record
        }
        writes = [:]
        past[revision] = sorted
    }

    mutating func setHistory(_ isOn: Bool) {
        guard isOn != hasHistory else { return }
        hasHistory = isOn
        guard isOn else {
            for (key, record) in records where unversioned[key] == record.modRevision {
                records[key]?.createRevision = 0
                records[key]?.version = 0
            }
            return
        }
        for (key, record) in records where record.createRevision == 0 {
            unversioned[key] = record.modRevision
            records[key]?.createRevision = record.modRevision
            records[key]?.version = 1
        }
        commit(always: true)
    }

    mutating func end(lease: Int64) {
        leases[lease] = nil
        for record in sorted where record.lease == lease { delete(record.key) }
    }
}

/// Draws commands, and performs them on the model.
private struct Script {
    var random: SeededRandom
    var model = Model()
    let usesHistory: Bool
    /// Keys that are prefixes of each other, on both sides of the reserved rows.
    let keys: [[UInt8]] = [
        [0], [0, 0xFF], [0, 0xFF, 0xFF], [97], [97, 0], [97, 0, 0], [97, 98], [98], [0xFF, 0xFF],
    ]

    struct Step {
        var action: KeyValueCommand.Action
        var numbers: [UInt64]
        var outcome: KeyspaceAnswer.Outcome?
    }

    mutating func key() -> [UInt8] { keys[random.below(keys.count)] }
    mutating func value() -> [UInt8] { Array(String(random.below(1000)).utf8) }

    mutating func plain() throws -> (batch: WriteBatch, numbers: [UInt64]) {
        let writes = (0...random.below(3)).map { _ in (key: key(), value: random.chance(1, in: 4) ? nil : value()) }
        let numbers = writes.map { write in
            if let value = write.value { model.put(write.key, value) } else { model.delete(write.key) }
            model.commit(always: true)
            return model.revision
        }
        return (try WriteBatch(writing: writes), numbers)
    }

    mutating func step() throws -> Step {
        let (key, other, value) = (key(), key(), value())
        let lease = Int64(1 + random.below(3))
        let kind = random.below(16)
        switch kind {
        case 0, 1:
            let (batch, numbers) = try plain()
            return Step(action: .write(batch), numbers: numbers)
        case 2, 3:
            let life = Int64(1 + random.below(300))
            model.put(key, value, deadline: model.now + life)
            return done(.expiringWrite(try WriteBatch(writing: [(key, value)]), milliseconds: life))
        case 4:
            let old = model.live(key)
            let sum = (old.flatMap { Int64(String(decoding: $0.value, as: UTF8.self)) } ?? 0) + 5
            model.put(key, Array(String(sum).utf8), lease: old?.lease ?? 0, deadline: old?.deadline)
            return done(.increment(key: key[...], by: 5), number: UInt64(sum))
        case 5:
            var count: UInt64 = 0
            for key in [key, other] where model.live(key) != nil {
                model.delete(key)
                count += 1
            }
            return done(.deleteCounting(keys: [key, other]), number: count)
        case 6:
            let expected = (model.records[key]?.modRevision ?? 0) + UInt64(random.below(2))
            let holds = (model.live(key)?.modRevision ?? 0) == expected
            if holds { model.put(key, value) }
            let transaction = KeyTransaction(
                if: [KeyComparison(.key(key), .equal, .modRevision(expected))],
                then: [.put(KeyPut(key: key, value: value))])
            return done(.transaction(transaction), .transaction(succeeded: holds, results: holds ? [Self.written] : []))
        case 7, 8:
            let steps: [TransactionStep] = [
                .put(KeyPut(key: other, value: value)), .put(KeyPut(key: key, value: value, lease: lease)),
            ]
            // A refusal deletes the expired keys that were read, which the model leaves to another test.
            guard model.leases[lease] != nil else {
                if model.records[other]?.isExpired(at: model.now) == true { return try step() }
                return done(.transaction(KeyTransaction(then: steps)), .refused(.leaseNotFound))
            }
            model.put(other, value)
            model.put(key, value, lease: lease)
            return done(steps, [Self.written, Self.written])
        case 9:
            model.put(key, value)
            let live = keys.compactMap { model.live($0) }
            return done(
                [.put(KeyPut(key: key, value: value)), .range(RangeQuery(.all))],
                [Self.written, .range(RangePage(records: live, count: live.count))])
        case 10:
            model.put(key, value)
            let live = keys.filter { $0.first == 97 }.compactMap { model.live($0) }
            for record in live { model.delete(record.key) }
            return done(
                [.put(KeyPut(key: key, value: value)), .delete(.prefix([97]))],
                [Self.written, .deleted(count: live.count, previous: [])])
        default: return otherStep(kind, key: key, other: other, lease: lease)
        }
    }

    /// A step about leases, maintenance, history or all keys.
    private mutating func otherStep(_ kind: Int, key: [UInt8], other: [UInt8], lease: Int64) -> Step {
        switch kind {
        case 11:
            guard model.leases[lease] == nil else {
                model.leases[lease] = model.time + 1000
                return done(
                    .renewLease(id: lease), .lease(.init(id: lease, grantedSeconds: 1, remainingMilliseconds: 1000)))
            }
            model.leases[lease] = model.time + 1000
            return done(
                .grantLease(id: lease, seconds: 1),
                .lease(.init(id: lease, grantedSeconds: 1, remainingMilliseconds: 1000)))
        case 12 where random.chance(1, in: 3):
            guard model.leases[lease] != nil else { return done(.revokeLease(id: lease), .refused(.leaseNotFound)) }
            model.end(lease: lease)
            return done(.revokeLease(id: lease), .done)
        case 13:
            let due = [key, other].map { DueKey(key: $0, deadline: model.records[$0]?.deadline ?? 0) }
            for key in [key, other] { _ = model.live(key) }
            return done(.maintenance(.expire(due)), number: UInt64(model.now))
        case 14 where usesHistory && random.chance(1, in: 2):
            let isOn = random.chance(9, in: 10)
            model.setHistory(isOn)
            return done(.setHistory(isOn: isOn), .done)
        case 15 where random.chance(1, in: 6):
            for key in keys { model.delete(key) }
            return done([.deleteAll], [.done(true)])
        default: return done(.maintenance(.sweepHistory), number: UInt64(model.now))
        }
    }

    private static let written = StepResult.put(isWritten: true, previous: nil)

    private mutating func done(_ action: KeyValueCommand.Action, number: UInt64? = nil) -> Step {
        model.commit()
        return Step(action: action, numbers: [number ?? model.revision])
    }

    private mutating func done(_ request: KeyspaceRequest, _ outcome: KeyspaceAnswer.Outcome) -> Step {
        model.commit()
        return Step(action: .request(request), numbers: [model.revision], outcome: outcome)
    }

    private mutating func done(_ steps: [TransactionStep], _ results: [StepResult]) -> Step {
        done(.transaction(KeyTransaction(then: steps)), .transaction(succeeded: true, results: results))
    }
}

private func ordered(_ events: [KeyEvent]) -> [KeyEvent] {
    events.sorted {
        $0.record.modRevision != $1.record.modRevision
            ? $0.record.modRevision < $1.record.modRevision : $0.record.key.lexicographicallyPrecedes($1.record.key)
    }
}

@Suite(.shared) struct MachineModelTests {
    @Test(arguments: [false, true], 1...4 as ClosedRange<UInt64>)
    func replicasAgreeWithEachOtherAndWithTheModel(usesHistory: Bool, seed: UInt64) throws {
        var limits = ApplyLimits()
        (limits.historyMilliseconds, limits.changesPerStep) = (2000, 4)
        let crashing = try KeyspaceReplica(seed.isMultiple(of: 2) ? .lsm : .hashlog, limits: limits)
        let replicas = [
            try KeyspaceReplica(.lsm, limits: limits), try KeyspaceReplica(.hashlog, limits: limits), crashing,
        ]
        let leader = replicas[0]
        var script = Script(random: SeededRandom(seed: seed), usesHistory: usesHistory)

        // Values from before the switch.
        for replica in replicas {
            _ = try replica.apply(payload: WriteBatch(writing: script.keys.map { ($0, [55]) }).bytes)
        }
        let base = UInt64(script.keys.count)
        script.model.revision = base
        for key in script.keys {
            script.model.records[key] = KeyRecord(
                key: key, value: [55], modRevision: base, createRevision: base, version: 1)
        }

        for round in 0..<120 {
            leader.time += UInt64(script.random.below(100))
            // The wall clock also jumps back.
            leader.now += Int64(script.random.below(200)) - 70
            (script.model.time, script.model.now) = (leader.time, leader.now)
            let before = script.model.revision
            var steps: [Script.Step] = []
            for case .expireLease(let id, let renewal) in leader.machine.status.leaseMaintenance(
                at: leader.time, limit: 9)
            {
                #expect(try #require(script.model.leases[id]) < leader.time)
                script.model.end(lease: id)
                script.model.commit()
                steps.append(
                    .init(action: .maintenance(.expireLease(id: id, renewal: renewal)), numbers: [UInt64(leader.now)]))
            }
            #expect(script.model.leases.values.allSatisfy { $0 >= leader.time })
            let payload: [UInt8]
            let numbers: [UInt64]
            if round > 0, steps.isEmpty, !script.model.hasHistory, script.random.chance(1, in: 5) {
                let plain = try script.plain()
                (payload, numbers) = (plain.batch.bytes, [plain.numbers[0]])
            } else {
                for _ in 0...script.random.below(6) { steps.append(try script.step()) }
                let commands = steps.map { KeyValueCommand(action: $0.action) }
                (payload, numbers) = (leader.payload(commands), steps.flatMap(\.numbers))
            }
            for replica in replicas {
                try #require(try replica.apply(payload: payload) == numbers.map { .success($0) }, "\(round): \(steps)")
                #expect(replica.machine.answerBytes == leader.machine.answerBytes)
            }
            var place = 0
            for step in steps {
                if let outcome = step.outcome { try #require(try leader.answer(place).outcome == outcome, "\(round)") }
                place += step.numbers.count
            }
            if script.random.chance(1, in: 15) { try crashing.restart(flush: script.random.chance(1, in: 2)) }
            try #require(Set(try replicas.map { try $0.store.stateHash() }).count == 1, "round \(round)")
            #expect(crashing.machine.status.state == leader.machine.status.state)
            try compare(leader, with: script.model, since: before, &script.random)
        }
        try expectNothingLeftOfEndedKeys(on: leader, script.model)
    }

    private func expectNothingLeftOfEndedKeys(on leader: KeyspaceReplica, _ model: Model) throws {
        (leader.time, leader.now) = (leader.time + 100_000, leader.now + 100_000)
        try leader.keepUp()
        #expect(try leader.records() == model.sorted.filter { $0.lease == 0 && $0.deadline == nil })
        #expect(try ["due/", "lease/", "attached/"].map(leader.rowCount) == [0, 0, 0])
        leader.time += 100_000
        try leader.keepUp()
        #expect(try leader.rowCount("changes/") <= 1)
        #expect(leader.machine.status.nextSweep == nil)
    }

    private func compare(
        _ replica: KeyspaceReplica, with model: Model, since before: UInt64, _ random: inout SeededRandom
    ) throws {
        let keys = try replica.keys()
        try #require(keys.revision == model.revision)
        try #require(try replica.records() == model.sorted)
        #expect(
            replica.events(from: before + 1).map(ordered)
                == ordered(model.events.filter { $0.record.modRevision > before }))
        guard keys.hasHistory else { return }
        let past = keys.oldestRevision + UInt64(random.below(Int(keys.revision - keys.oldestRevision) + 1))
        #expect(try replica.records(at: past) == model.past[past])
        let replayed = try keys.events(in: .all, from: past, withPrevious: true, bytesMax: .max, changesMax: .max)
            .events
        #expect(ordered(replayed) == ordered(model.events.filter { $0.record.modRevision >= past }))
    }
}
