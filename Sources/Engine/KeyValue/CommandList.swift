// Commands other than plain writes: session writes, increments, transactions, leases and the store's own maintenance.
// An entry of plain writes is a write batch, whose first eight bytes are 0; a list's are not.
// Docs/Formats/key-value-commands.md has the layout. Decoding trusts nothing.
import Base
import Cluster
import Storage

/// One command of a list.
struct KeyValueCommand {
    enum Action {
        case write(WriteBatch)
        case increment(key: ArraySlice<UInt8>, by: Int64)
        case openSession
        case openOwnedSession(SessionOwner)
        case closeSession(client: UInt64)
        /// Answered with how many of the keys existed.
        case deleteCounting(keys: [[UInt8]])
        /// Answered with the store's revision, and with a ``KeyspaceAnswer`` as bytes.
        case request(KeyspaceRequest)
        /// A request that is applied from its bytes. Only decoding makes it.
        case steps(EncodedSteps)
        /// Answered with the Unix time of the entry's stamp.
        case maintenance(KeyMaintenance)
        /// Puts that share a time to live. Answered like `write`.
        case expiringWrite(WriteBatch, milliseconds: Int64)
    }
    var action: Action
    var session: WriteSequence?
    var chain: ChainID?
    /// Whether a request's limits count a value once, however many steps read or edit it. See ``LiveKeys``.
    var countsValuesOnce: Bool = false

    /// The longest time to live of an `expiringWrite`, in milliseconds.
    static let timeToLiveMax: Int64 = 1 << 53

    /// The feature level that this command needs.
    var requiredLevel: UInt32 {
        if case .request(let request) = action, request.isWhole { return FeatureLevel.wholeTransactions }
        if case .steps(let steps) = action, steps.isWhole { return FeatureLevel.wholeTransactions }
        return switch action {
        case .write, .increment, .openSession, .closeSession: needsSecondForm ? FeatureLevel.oldest : 0
        default: FeatureLevel.oldest
        }
    }

    /// Whether only a list of the second form can hold this command.
    var needsSecondForm: Bool {
        switch action {
        case .write, .increment, .openSession, .closeSession, .deleteCounting, .openOwnedSession:
            chain != nil || countsValuesOnce
        case .request, .steps, .maintenance, .expiringWrite: true
        }
    }

    /// Whether the command begins or ends a reservation, and so needs a proposal of its own.
    var isReserving: Bool {
        if case .request(.transaction(let transaction)) = action { transaction.reservation != nil } else { false }
    }

    /// The number of answers: one for each operation of a write without a session, and otherwise one.
    var answerCount: Int {
        switch action {
        case .write(let batch), .expiringWrite(let batch, _): session == nil ? max(1, batch.count) : 1
        default: 1
        }
    }

    /// The validation error, if any. A valid command can be applied.
    var problem: RequestError? {
        if let problem = session?.problem { return problem }
        switch action {
        case .write(let batch), .expiringWrite(let batch, _): return KeyValueLimits.check(batch)
        case .increment(let key, _): return key.withUnsafeBytes { KeyValueLimits.check(key: $0, valueBytes: 0) }
        case .deleteCounting(let keys): return KeyValueLimits.check(deleting: keys)
        case .maintenance(.expire(let keys)), .maintenance(.dropDeadlines(let keys)):
            return keys.lazy.compactMap { KeyValueLimits.check(key: KeyDatabase.key(ofRow: $0.key)) }.first
        // An invalid request is refused when it is applied, so that it does not fail the others of its proposal.
        case .openSession, .openOwnedSession, .closeSession, .request, .steps, .maintenance: return nil
        }
    }
}

extension KeyValueLimits {
    /// The validation error of a plain write, if any.
    static func check(_ batch: WriteBatch) -> RequestError? {
        for write in batch {
            guard write.kind != .deleteRange else {
                return .invalid(.corruptBatch, "a range of keys can't be deleted by a command")
            }
            if let error = check(key: write.key, value: write.value) { return error }
        }
        return nil
    }
}

enum CommandList {
    /// The fields that the leader writes into a list when it proposes it.
    struct Stamp: Hashable {
        /// Milliseconds of the cluster's clock.
        var time: UInt64
        /// Nil in a list of the first form.
        var keyspace: KeyspaceStamp?
    }

    /// The further fields in the stamp of a list of the second form.
    struct KeyspaceStamp: Hashable {
        var unixMilliseconds: Int64
        /// The marker of records, if the store begins to keep revisions with this list.
        var marker: UInt64
        /// No majority has agreed on the time. It gives new deadlines, but no deadline passes by it.
        var holdsExpiry: Bool = false
    }

    /// Occupies the position of a write batch's sequence, which is always 0 in the log.
    private enum Tag: UInt8 {
        case first = 1, second = 2

        var headerBytes: Int { self == .first ? 20 : 36 }
    }
    private static let countPosition = 8
    private static let timePosition = 12

    private enum Kind: UInt8 {
        case write = 0, increment = 1, openSession = 2, closeSession = 3, deleteCounting = 4, openOwnedSession = 5
        case request = 6, maintenance = 7, expiringWrite = 8
    }
    /// Set in the kind byte if the command belongs to a session.
    private static let sessionFlag: UInt8 = 0x80
    private static let chainFlag: UInt8 = 0x40
    private static let valuesOnceFlag: UInt8 = 0x20
    private static let kindMask: UInt8 = 0x1F

    static func isList(_ payload: some Collection<UInt8>) -> Bool {
        tag(of: payload) != nil
    }

    /// Whether the payload is a list of the second form, with which a store begins to keep revisions.
    static func usesKeyspace(_ payload: some Collection<UInt8>) -> Bool {
        tag(of: payload) == .second
    }

    private static func tag(of payload: some Collection<UInt8>) -> Tag? {
        payload.first.flatMap(Tag.init(rawValue:))
    }

    static func encode(_ commands: [KeyValueCommand]) -> [UInt8] {
        let isSecond = commands.contains(where: \.needsSecondForm)
        var bytes = header(isSecond ? .second : .first, count: commands.count)
        for command in commands { append(command, to: &bytes) }
        return bytes
    }

    private static func header(_ tag: Tag, count: Int, reserving capacity: Int = 128) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(capacity)
        bytes.append(littleEndian: UInt64(tag.rawValue))
        bytes.append(littleEndian: UInt32(count))
        bytes.append(contentsOf: repeatElement(0, count: tag.headerBytes - timePosition))
        return bytes
    }

    /// Reads a list's header; nil if it is malformed.
    private static func readHeader(_ reader: inout ByteReader) -> (count: UInt32, stamp: Stamp)? {
        guard let number = reader.read(UInt64.self), let tag = UInt8(exactly: number).flatMap(Tag.init(rawValue:)),
            let count = reader.read(UInt32.self), let time = reader.read(UInt64.self)
        else { return nil }
        guard tag == .second else { return (count, Stamp(time: time)) }
        guard let now = reader.read(Int64.self), let marker = reader.read(UInt64.self) else { return nil }
        let keyspace = KeyspaceStamp(unixMilliseconds: now < 0 ? ~now : now, marker: marker, holdsExpiry: now < 0)
        return (count, Stamp(time: time, keyspace: keyspace))
    }

    /// Appends a command's header, and returns the position at which the command begins. The length is filled in later.
    private static func begin(
        _ kind: Kind, session: WriteSequence?, chain: ChainID?, countsValuesOnce: Bool, in bytes: inout [UInt8]
    ) -> Int {
        let start = bytes.count
        bytes.append(littleEndian: UInt32(0))
        let flags = (chain == nil ? 0 : chainFlag) | (countsValuesOnce ? valuesOnceFlag : 0)
        bytes.append(kind.rawValue | flags | (session == nil ? 0 : sessionFlag))
        if let session {
            bytes.append(littleEndian: session.client)
            bytes.append(littleEndian: session.sequence)
            bytes.append(littleEndian: session.acknowledged)
        }
        if let chain { append(chain, to: &bytes) }
        return start
    }

    private static func append(_ chain: ChainID, to bytes: inout [UInt8]) {
        bytes.append(chain.slot)
        bytes.append(littleEndian: chain.knownBreak)
    }

    /// Where a command's session ends, and where its action begins. Its chain lies between the two.
    /// - Parameter first: the byte with the command's kind, from which both are counted.
    private static func offsets(after first: UInt8) -> (chain: Int, action: Int) {
        let chain = first & sessionFlag == 0 ? 1 : 25
        return (chain, chain + (first & chainFlag == 0 ? 0 : ChainID.byteCount))
    }

    private static func endCommand(at start: Int, in bytes: inout [UInt8]) {
        bytes.store(littleEndian: UInt32(bytes.count - start - 4), at: start)
    }

    private static func append(_ command: KeyValueCommand, to bytes: inout [UInt8]) {
        let kind: Kind =
            switch command.action {
            case .write: .write
            case .increment: .increment
            case .openSession: .openSession
            case .openOwnedSession: .openOwnedSession
            case .closeSession: .closeSession
            case .deleteCounting: .deleteCounting
            case .request, .steps: .request
            case .maintenance: .maintenance
            case .expiringWrite: .expiringWrite
            }
        let start = begin(
            kind, session: command.session, chain: command.chain, countsValuesOnce: command.countsValuesOnce, in: &bytes
        )
        switch command.action {
        case .write(let batch): bytes.append(contentsOf: batch.bytes)
        case .increment(let key, let by): key.withUnsafeBytes { append(increment: $0, by: by, to: &bytes) }
        case .openSession: break
        case .openOwnedSession(let owner): bytes.append(littleEndian: owner.tag)
        case .closeSession(let client): bytes.append(littleEndian: client)
        case .deleteCounting(let keys):
            for key in keys {
                bytes.append(littleEndian: UInt32(key.count))
                bytes.append(contentsOf: key)
            }
        case .request(let request): request.encode(into: &bytes)
        case .steps(let steps): bytes.append(contentsOf: steps.bytes)
        case .maintenance(let maintenance): maintenance.encode(into: &bytes)
        case .expiringWrite(let batch, let milliseconds):
            bytes.append(littleEndian: milliseconds)
            bytes.append(contentsOf: batch.bytes)
        }
        endCommand(at: start, in: &bytes)
    }

    private static func append(increment key: UnsafeRawBufferPointer, by amount: Int64, to bytes: inout [UInt8]) {
        bytes.append(littleEndian: amount)
        bytes.append(contentsOf: key)
    }

    /// Combines command lists and plain write batches into one list.
    static func join(_ payloads: [[UInt8]]) -> [UInt8]? {
        let tag: Tag = payloads.contains { usesKeyspace($0) } ? .second : .first
        var joined = header(tag, count: 0, reserving: payloads.reduce(tag.headerBytes) { $0 + $1.count + 5 })
        var count: UInt32 = 0
        for payload in payloads {
            if isList(payload) {
                var reader = ByteReader(payload[...])
                guard let commands = readHeader(&reader)?.count else { return nil }
                let (sum, overflow) = count.addingReportingOverflow(commands)
                if overflow { return nil }
                count = sum
                joined.append(contentsOf: reader.rest)
            } else {
                guard let batch = try? WriteBatch(validating: payload) else { return nil }
                let (sum, overflow) = count.addingReportingOverflow(1)
                guard !overflow else { return nil }
                count = sum
                append(KeyValueCommand(action: .write(batch)), to: &joined)
            }
        }
        joined.store(littleEndian: count, at: countPosition)
        return joined
    }

    /// Writes the leader's time into a list.
    static func stamp(_ payload: inout [UInt8], time: UInt64) {
        guard payload.count >= Tag.first.headerBytes else { return }
        payload.store(littleEndian: time, at: timePosition)
    }

    /// Turns a write batch or a list into a list of the second form, and writes the leader's stamp into it.
    static func stamp(_ payload: inout [UInt8], time: UInt64, keyspace: KeyspaceStamp) {
        let (short, long): (Int, Int) = (Tag.first.headerBytes, Tag.second.headerBytes)
        switch tag(of: payload) {
        case nil:
            var list = header(.second, count: 1, reserving: long + 5 + payload.count)
            list.append(littleEndian: UInt32(clamping: payload.count + 1))
            list.append(Kind.write.rawValue)
            list.append(contentsOf: payload)
            payload = list
        case .first where payload.count >= short:
            payload[0] = Tag.second.rawValue
            payload.insert(contentsOf: repeatElement(0, count: long - short), at: short)
        default: guard payload.count >= long else { return }
        }
        payload.store(littleEndian: time, at: timePosition)
        let now = max(keyspace.unixMilliseconds, 0)
        payload.store(littleEndian: keyspace.holdsExpiry ? ~now : now, at: short)
        payload.store(littleEndian: keyspace.marker, at: short + 8)
    }

    /// nil when anything in it is malformed.
    static func decode(_ payload: ArraySlice<UInt8>) -> (stamp: Stamp, commands: [KeyValueCommand])? {
        var reader = ByteReader(payload)
        guard let (count, stamp) = readHeader(&reader) else { return nil }
        var commands: [KeyValueCommand] = []
        // A command has at least five bytes.
        commands.reserveCapacity(min(Int(count), payload.count / 5))
        while !reader.isAtEnd {
            guard let body = reader.readCounted(), let command = decodeOne(body),
                stamp.keyspace != nil || !command.needsSecondForm
            else { return nil }
            commands.append(command)
        }
        return commands.count == count ? (stamp, commands) : nil
    }

    /// The commands of a list of the second form that a ``Builder`` has made, without their lengths.
    static func split(_ payload: [UInt8]) -> [ArraySlice<UInt8>] {
        var reader = ByteReader(payload[Tag.second.headerBytes...])
        var commands: [ArraySlice<UInt8>] = []
        while let command = reader.readCounted() { commands.append(command) }
        return commands
    }

    /// The number of commands that a list's header gives; 0 if it is malformed.
    static func count(in payload: ArraySlice<UInt8>) -> UInt32 {
        var reader = ByteReader(payload)
        return readHeader(&reader)?.count ?? 0
    }

    /// Whether applying a list reads the store, while history is off. Malformed lists do nothing.
    /// - Parameter deletesRead: whether a plain delete must find out if its key exists.
    static func readsStore(_ payload: ArraySlice<UInt8>, deletesRead: Bool) -> Bool {
        var reader = ByteReader(payload)
        guard readHeader(&reader) != nil else { return false }
        while let body = reader.readCounted() {
            guard let first = body.first, let kind = Kind(rawValue: first & kindMask) else { continue }
            let hasSession = first & sessionFlag != 0
            let rest = body.dropFirst(offsets(after: first).action)
            let reads: Bool =
                switch kind {
                case .increment, .deleteCounting: true
                case .openSession, .openOwnedSession, .closeSession: false
                case .write: deletesRead && !WriteBatch.hasOnlyPuts(encoded: rest)
                case .expiringWrite: !WriteBatch.hasOnlyPuts(encoded: rest.dropFirst(8))
                // The answer to a repeated request is in a row.
                case .request: hasSession || KeyspaceRequest.readsStore(encoded: rest)
                case .maintenance: KeyMaintenance.readsStore(encoded: rest)
                }
            if reads { return true }
        }
        return false
    }

    /// The reservation in the first command of a list, which has neither a session nor a chain.
    static func reservation(in payload: [UInt8]) -> Reservation? {
        let kind = Tag.second.headerBytes + 4
        guard payload.count > kind, payload[0] == Tag.second.rawValue,
            payload[kind] & ~valuesOnceFlag == Kind.request.rawValue
        else { return nil }
        return KeyspaceRequest.reservation(encoded: payload[(kind + 1)...])
    }

    /// How many answers commands get when they are applied: see ``CommandRun/answers``.
    static func answerCount(of commands: [KeyValueCommand]) -> UInt32 {
        UInt32(clamping: commands.reduce(0) { $0 + $1.answerCount })
    }

    private static func decodeOne(_ body: ArraySlice<UInt8>) -> KeyValueCommand? {
        var reader = ByteReader(body)
        guard let first = reader.read(UInt8.self), let kind = Kind(rawValue: first & kindMask) else { return nil }
        var session: WriteSequence?
        if first & sessionFlag != 0 {
            guard let client = reader.read(UInt64.self), let sequence = reader.read(UInt64.self),
                let acknowledged = reader.read(UInt64.self)
            else {
                return nil
            }
            session = WriteSequence(client: client, sequence: sequence, acknowledged: acknowledged)
        }
        var chain: ChainID?
        if first & chainFlag != 0 {
            guard let slot = reader.read(UInt8.self), let known = reader.read(UInt64.self) else { return nil }
            chain = ChainID(slot: slot, knownBreak: known)
        }
        guard let action = decodeAction(kind, from: &reader) else { return nil }
        return KeyValueCommand(
            action: action, session: session, chain: chain, countsValuesOnce: first & valuesOnceFlag != 0)
    }

    private static func decodeAction(_ kind: Kind, from reader: inout ByteReader) -> KeyValueCommand.Action? {
        switch kind {
        case .write:
            guard let batch = try? WriteBatch(validating: Array(reader.rest)) else { return nil }
            return .write(batch)
        case .increment:
            guard let by = reader.read(Int64.self), !reader.isAtEnd else { return nil }
            return .increment(key: reader.rest, by: by)
        case .openSession:
            return reader.isAtEnd ? .openSession : nil
        case .openOwnedSession:
            guard let tag = reader.read(UInt16.self), let owner = SessionOwner(tag: tag), reader.isAtEnd else {
                return nil
            }
            return .openOwnedSession(owner)
        case .closeSession:
            guard let client = reader.read(UInt64.self), reader.isAtEnd else { return nil }
            return .closeSession(client: client)
        case .deleteCounting:
            var keys: [[UInt8]] = []
            while !reader.isAtEnd {
                guard let key = reader.readCounted() else { return nil }
                keys.append(Array(key))
            }
            return .deleteCounting(keys: keys)
        case .request:
            if let steps = EncodedSteps(reader.rest) { return .steps(steps) }
            return KeyspaceRequest.decode(reader.rest).map { .request($0) }
        case .maintenance:
            return KeyMaintenance.decode(reader.rest).map { .maintenance($0) }
        case .expiringWrite:
            guard let milliseconds = reader.read(Int64.self),
                (1...KeyValueCommand.timeToLiveMax).contains(milliseconds),
                let batch = try? WriteBatch(validating: Array(reader.rest))
            else { return nil }
            return .expiringWrite(batch, milliseconds: milliseconds)
        }
    }
}

extension CommandList {
    /// Encodes a list, command by command. The first command decides its form.
    struct Builder {
        /// Empty until the first command.
        private(set) var payload: [UInt8] = []
        private(set) var count: Int = 0
        private(set) var requiredLevel: UInt32 = 0

        var byteCount: Int { payload.count }

        mutating func append(_ command: KeyValueCommand) {
            assert(!command.needsSecondForm || count == 0 || usesKeyspace(payload), "a list has one form")
            countCommand(ofLevel: command.requiredLevel, in: command.needsSecondForm ? .second : .first)
            CommandList.append(command, to: &payload)
        }

        /// Appends the command that ``KeySteps/owned`` would give.
        mutating func append(_ steps: KeySteps, in chain: ChainID?) {
            let amount = steps.increment
            let isSecond = amount == nil || chain != nil
            countCommand(ofLevel: isSecond ? FeatureLevel.oldest : 0, in: isSecond ? .second : .first)
            let start = begin(
                amount == nil ? .request : .increment, session: nil, chain: chain, countsValuesOnce: amount == nil,
                in: &payload)
            if let amount {
                CommandList.append(increment: steps.all[0].key, by: amount, to: &payload)
            } else {
                steps.encode(into: &payload)
            }
            endCommand(at: start, in: &payload)
        }

        /// Appends a command of an earlier list, in another chain. Its session and its action stay as they are.
        mutating func append(_ write: EncodedWrite, in chain: ChainID?) {
            let first = write.bytes[0]
            countCommand(ofLevel: write.requiredLevel)
            let start = payload.count
            payload.append(littleEndian: UInt32(0))
            payload.append(first & ~chainFlag | (chain == nil ? 0 : chainFlag))
            payload.append(contentsOf: write.bytes[1..<offsets(after: first).chain])
            if let chain { CommandList.append(chain, to: &payload) }
            payload.append(contentsOf: write.bytes[offsets(after: first).action...])
            endCommand(at: start, in: &payload)
        }

        /// Returns the list, and starts a new one.
        mutating func drain() -> Builder { exchange(&self, with: Builder()) }

        private mutating func countCommand(ofLevel level: UInt32, in tag: Tag = .second) {
            if count == 0 { payload = header(tag, count: 0, reserving: tag == .first ? 256 : 1024) }
            count += 1
            requiredLevel = max(requiredLevel, level)
            payload.store(littleEndian: UInt32(count), at: countPosition)
        }
    }
}
