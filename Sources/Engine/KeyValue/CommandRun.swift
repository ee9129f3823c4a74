// Executes the commands of one entry and detects repeated session writes. All changes, sessions included, go into one
// write batch, so the entry is applied atomically. Entries with commands that may read the disk are applied by a
// worker, not on the host's thread.
import Base
import Cluster
import Storage

struct CommandRun {
    /// The result of executing a command.
    private enum Executed {
        case number(KeptAnswer)
        case answer(revision: UInt64, bytes: [UInt8])
        /// The entry had no capacity for the command. Nothing changed, and the session does not store this result.
        case crowdedOut

        init(_ answer: KeyspaceEntry.Answer?) {
            self = answer.map { .answer(revision: $0.revision, bytes: $0.bytes) } ?? .crowdedOut
        }
    }

    private let machine: KeyValueMachine
    private let rows: EntryRows
    /// Nil until the store keeps revisions.
    private var keys: KeyspaceEntry?
    private let index: UInt64
    private let time: UInt64
    private let slotsBefore: Int
    /// One answer for each operation of a write without a session, and one for every other command.
    private(set) var answers: [Result<UInt64, RequestError>] = []
    /// The bytes of the answers, up to the last one that has any.
    private(set) var answerBytes: [[UInt8]] = []
    private var answerByteCount: Int = 0
    /// Slots of sessions that changed, in order.
    private var touched: [Int] = []
    /// The chain of the last command that had one, and the entry's work at which its share is used up.
    private var share: (chain: ChainID, end: Work)?

    init(machine: KeyValueMachine, keys: consuming KeyspaceEntry?, index: UInt64, time: UInt64, answerCount: Int) {
        self.machine = machine
        self.keys = keys
        self.index = index
        self.time = time
        rows = machine.rows
        slotsBefore = machine.sessions.slotCount
        answers.reserveCapacity(answerCount)
    }

    /// - Throws: a refusal only if the command is one that no leader proposes. The entry must be skipped then.
    mutating func perform(_ command: KeyValueCommand) throws(KeyspaceError) {
        if let chain = command.chain, !admit(chain) { return deferCommand(command) }
        if let session = command.session { return try performOnce(command, session) }
        let executed = try execute(command)
        answer(executed, to: command)
        guard case .number(let first) = executed else { return }
        for place in 1..<UInt64(command.answerCount) { answers.append(.success(first.value + place)) }
    }

    /// Appends the changed sessions to the batch, and gives the keys back.
    mutating func finish() -> KeyspaceEntry? {
        assert(answerBytes.count <= answers.count, "the bytes of each answer stand at its position")
        for slot in touched {
            guard let session = machine.sessions[slot] else { continue }
            rows.batch.putRow(key: SessionTable.key(slot), value: session.encoded)
        }
        if machine.sessions.slotCount > slotsBefore {
            let record = SessionTable.countRecord(machine.sessions.slotCount)
            rows.batch.putRow(key: record.key, value: record.value)
        }
        machine.chains.store(in: &rows.batch)
        return keys.take()
    }

    /// Whether the next command of a chain may run.
    private mutating func admit(_ chain: ChainID) -> Bool {
        let entry = machine.limits.entry
        guard !machine.chains.isBroken(chain), !rows.work.exceeds(entry + entry) else { return false }
        if let share, share.chain == chain { return !rows.work.exceeds(share.end) }
        share = (chain, rows.work + machine.limits.chain)
        return true
    }

    /// Tells the proposer to send a command again, and breaks its chain.
    private mutating func deferCommand(_ command: KeyValueCommand, as error: RequestError = CommandAnswer.crowdedOut) {
        guard let chain = command.chain else { return answers.append(.failure(error)) }
        machine.chains.markBroken(chain)
        for _ in 0..<command.answerCount { answer(machine.chains.newestBreak, bytes: CommandAnswer.deferredBytes) }
    }

    private mutating func answer(_ executed: Executed, to command: KeyValueCommand) {
        switch executed {
        case .number(let kept): answers.append(kept.result)
        case .crowdedOut: deferCommand(command)
        case .answer(let revision, let bytes): answer(revision, bytes: bytes)
        }
    }

    private mutating func answer(_ number: UInt64, bytes: [UInt8]) {
        if answerBytes.isEmpty { answerBytes.reserveCapacity(answers.capacity) }
        answerBytes.append(contentsOf: repeatElement([], count: answers.count - answerBytes.count))
        answerBytes.append(bytes)
        answerByteCount += bytes.count
        answers.append(.success(number))
    }

    /// The size that the next answer may have.
    private var answerCapacity: Int {
        max(machine.limits.answerBytes - answerByteCount, ApplyLimits.smallAnswerBytes)
    }

    // MARK: sessions

    private mutating func performOnce(_ command: KeyValueCommand, _ session: WriteSequence) throws(KeyspaceError) {
        guard let slot = machine.sessions.slot(of: session.client, at: time), let known = machine.sessions[slot] else {
            return refuse(
                .sessionExpired,
                "session \(session.client) is unknown or over, this attempt wrote nothing; open a new one, and read "
                    + "before you write again if an earlier attempt was not answered")
        }
        if !touched.contains(slot) { touched.append(slot) }
        if session.sequence <= max(known.forgottenThrough, session.acknowledged) {
            touch(slot, session)
            return refuse(
                .sequenceForgotten,
                "write \(session.sequence) of session \(session.client) was answered before or is too old to tell; "
                    + "this attempt wrote nothing")
        }
        if let kept = known.answer(to: session.sequence) {
            touch(slot, session)
            return try repeatAnswer(kept, slot: slot, to: command)
        }
        let executed = try execute(command)
        touch(slot, session)
        answer(executed, to: command)
        // The command may have closed the session.
        guard machine.sessions[slot] != nil else { return }
        var kept: KeptAnswer
        switch executed {
        case .crowdedOut: return
        case .number(let number): kept = number
        case .answer(let revision, let bytes):
            kept = KeptAnswer(.inRow, value: UInt64(bytes.count))
            var row: [UInt8] = []
            row.append(littleEndian: revision)
            rows.batch.putRow(key: SessionTable.answerKey(slot, sequence: session.sequence), value: row + bytes)
        }
        kept.sequence = session.sequence
        assert(
            machine.sessions[slot].map { kept.sequence > $0.forgottenThrough && $0.answer(to: kept.sequence) == nil }
                ?? true,
            "a session's write is executed once")
        let limit = machine.sessions.limits.answersMax
        machine.sessions.update(slot, into: &rows.batch) { $0.keep(kept, atMost: limit) }
    }

    private mutating func repeatAnswer(
        _ kept: KeptAnswer, slot: Int, to command: KeyValueCommand
    ) throws(KeyspaceError) {
        let isRequest: Bool =
            switch command.action {
            case .request, .steps: true
            default: false
            }
        guard isRequest == (kept.outcome == .inRow) else {
            return refuse(
                .sequenceForgotten,
                "sequence \(kept.sequence) was used for another kind of write; this attempt wrote nothing")
        }
        guard isRequest else { return answers.append(kept.result) }
        guard kept.value <= UInt64(answerCapacity) else {
            return deferCommand(command, as: CommandAnswer.answerCrowdedOut)
        }
        let row = try rows.row(SessionTable.answerKey(slot, sequence: kept.sequence)) ?? []
        var reader = ByteReader(row[...])
        guard let revision = reader.read(UInt64.self) else { throw .storage(.damagedRow("a session's answer")) }
        answer(revision, bytes: Array(reader.rest))
    }

    private mutating func refuse(_ reason: RequestError.Invalid, _ message: String) {
        answers.append(.failure(.invalid(reason, message)))
    }

    private func touch(_ slot: Int, _ session: WriteSequence) {
        machine.sessions.update(slot, into: &rows.batch) { known in
            known.lastIndex = index
            known.lastTime = max(known.lastTime, time)
            return known.forget(through: session.acknowledged)
        }
    }

    // MARK: commands

    private mutating func execute(_ command: KeyValueCommand) throws(KeyspaceError) -> Executed {
        let number: UInt64?
        switch command.action {
        case .write(let writes): number = try keys?.write(writes, deadline: nil) ?? append(writes)
        case .expiringWrite(let writes, let milliseconds): number = try keys?.write(writes, endingIn: milliseconds)
        case .increment(let key, let by):
            return try key.span.bytes.withUnsafeBytes { (key) throws(KeyspaceError) in
                .number(try increment(key, by: by))
            }
        case .deleteCounting(let names): number = try delete(names)
        case .maintenance(let maintenance): number = try keys?.perform(maintenance)
        case .request(let request):
            let (once, capacity) = (command.countsValuesOnce, answerCapacity)
            return Executed(try keys?.perform(request, countsValuesOnce: once, answerCapacity: capacity))
        case .steps(let steps):
            let (once, capacity) = (command.countsValuesOnce, answerCapacity)
            return Executed(try keys?.perform(steps, countsValuesOnce: once, answerCapacity: capacity))
        case .openSession: number = open(client: rows.nextSequence)
        case .openOwnedSession(let owner): number = open(client: owner.client(at: rows.nextSequence))
        case .closeSession(let client):
            machine.sessions.close(client, into: &rows.batch)
            number = 0
        }
        // Only a list of the second form holds commands that need `keys`, and it has switched the store.
        guard let number else { throw .refused(.invalid("the store keeps no revisions")) }
        return .number(KeptAnswer(.success, value: number))
    }

    private func open(client: UInt64) -> UInt64 {
        machine.sessions.open(client: client, index: index, time: time, into: &rows.batch)
        return client
    }

    private mutating func increment(_ key: UnsafeRawBufferPointer, by: Int64) throws(KeyspaceError) -> KeptAnswer {
        guard key.count <= KeyValueLimits.keyBytesMax else { throw .refused(.tooLarge("the key is too long")) }
        guard keys == nil || KeyValueLimits.check(key: key, valueBytes: 0) == nil else { throw KeyspaceEntry.forbidden }
        var result = StepResult.failed(.notAnInteger)
        try edit { (live) throws(KeyspaceError) in result = try live.increment(key, by: by) }
        return switch result {
        case .number(let sum): KeptAnswer(.success, value: UInt64(bitPattern: sum))
        case .failed(.outOfRange): KeptAnswer(.outOfRange)
        default: KeptAnswer(.notAnInteger)
        }
    }

    /// Returns how many of the keys existed.
    private mutating func delete(_ names: [[UInt8]]) throws(KeyspaceError) -> UInt64 {
        var count: UInt64 = 0
        try edit { (live) throws(KeyspaceError) in
            for name in names {
                try name.lend { (key) throws(KeyspaceError) in
                    if try live.delete(KeyStep(.delete(returnsPrevious: false), key: key)) != nil { count += 1 }
                }
            }
        }
        return count
    }

    /// Runs a transaction's steps for a command of its own kind, also in a store that keeps no revisions.
    private mutating func edit(
        _ body: (inout LiveKeys<CommandWriter>) throws(KeyspaceError) -> Void
    ) throws(KeyspaceError) {
        let writer = machine.writer
        func run(at time: KeyTime) throws(KeyspaceError) {
            var live = LiveKeys(writer, writer: writer, time: time, countsValuesOnce: false)
            live.liftLimits()
            try body(&live)
        }
        guard try keys?.edit(run) == nil else { return }
        // Without a marker no value has a header.
        writer.begin(at: KeyspaceState(marker: 0, base: 0), now: .min, limits: machine.limits)
        try run(at: .unstamped)
        for change in writer.changes {
            change.key.withBytes { key in
                guard let value = change.record?.value else { return rows.batch.deleteRow(key: key) }
                value.withBytes { rows.batch.putRow(key: key, value: $0) }
            }
        }
        writer.removeAll()
    }

    /// Writes to a store that keeps no revisions, where an operation's sequence stands for its revision.
    private func append(_ writes: WriteBatch) -> UInt64 {
        let first = rows.nextSequence
        rows.batch.append(contentsOf: writes)
        return first
    }
}
