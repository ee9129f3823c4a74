// Commands other than plain writes: session writes, increments, counting deletes, and opening and closing sessions. An
// entry of plain writes is a write batch, whose first eight bytes are 0; a list's are not.
// Docs/Formats/key-value-commands.md has the layout. Decoding trusts nothing.
import Base
import Cluster
import Storage

/// One command of a list.
struct KeyValueCommand {
    enum Action {
        case write(WriteBatch)
        case increment(key: [UInt8], by: Int64)
        case openSession
        case openOwnedSession(SessionOwner)
        case closeSession(client: UInt64)
        /// Answered with how many of the keys existed.
        case deleteCounting(keys: [[UInt8]])
    }
    var action: Action
    var session: WriteSequence?

    /// The feature level that this command needs.
    var requiredLevel: UInt32 {
        if case .deleteCounting = action { return FeatureLevel.countingDelete }
        if case .openOwnedSession = action { return FeatureLevel.accessControl }
        return 0
    }

    /// The validation error, if any. A valid command can be applied.
    var problem: RequestError? {
        if let problem = session?.problem { return problem }
        switch action {
        case .write(let batch): return KeyValueLimits.check(batch)
        case .increment(let key, _): return KeyValueLimits.check(key: key)
        case .deleteCounting(let keys): return KeyValueLimits.check(deleting: keys)
        case .openSession, .openOwnedSession, .closeSession: return nil
        }
    }
}

extension KeyValueLimits {
    /// What is wrong with a plain write, if anything.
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
    /// Occupies the position of a write batch's sequence, which is always 0 in the log.
    private static let tag: UInt64 = 1
    /// Tag, count, time.
    static let headerBytes = 20
    private static let timePosition = 12

    private enum Kind: UInt8 {
        case write = 0, increment = 1, openSession = 2, closeSession = 3, deleteCounting = 4, openOwnedSession = 5
    }
    /// Set in the kind byte if the command belongs to a session.
    private static let sessionFlag: UInt8 = 0x80

    static func isList(_ payload: some Collection<UInt8>) -> Bool {
        payload.first == UInt8(tag)
    }

    static func encode(_ commands: [KeyValueCommand]) -> [UInt8] {
        var bytes = header(count: commands.count)
        for command in commands { append(command, to: &bytes) }
        return bytes
    }

    private static func header(count: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: tag)
        bytes.append(littleEndian: UInt32(count))
        bytes.append(littleEndian: UInt64(0))
        return bytes
    }

    private static func append(_ command: KeyValueCommand, to bytes: inout [UInt8]) {
        let start = bytes.count
        bytes.append(littleEndian: UInt32(0))
        let kind: Kind =
            switch command.action {
            case .write: .write
            case .increment: .increment
            case .openSession: .openSession
            case .openOwnedSession: .openOwnedSession
            case .closeSession: .closeSession
            case .deleteCounting: .deleteCounting
            }
        bytes.append(kind.rawValue | (command.session == nil ? 0 : sessionFlag))
        if let session = command.session {
            bytes.append(littleEndian: session.client)
            bytes.append(littleEndian: session.sequence)
            bytes.append(littleEndian: session.acknowledged)
        }
        switch command.action {
        case .write(let batch): bytes.append(contentsOf: batch.bytes)
        case .increment(let key, let by):
            bytes.append(littleEndian: by)
            bytes.append(contentsOf: key)
        case .openSession: break
        case .openOwnedSession(let owner): bytes.append(littleEndian: owner.tag)
        case .closeSession(let client): bytes.append(littleEndian: client)
        case .deleteCounting(let keys):
            for key in keys {
                bytes.append(littleEndian: UInt32(key.count))
                bytes.append(contentsOf: key)
            }
        }
        let length = UInt32(bytes.count - start - 4)
        bytes.store(littleEndian: length, at: start)
    }

    /// Combines command lists and plain write batches into one list.
    static func join(_ payloads: [[UInt8]]) -> [UInt8]? {
        var joined = header(count: 0)
        var count: UInt32 = 0
        for payload in payloads {
            if isList(payload) {
                var reader = ByteReader(payload[...])
                guard reader.read(UInt64.self) == tag, let commands = reader.read(UInt32.self),
                    reader.read(UInt64.self) != nil
                else {
                    return nil
                }
                let (sum, overflow) = count.addingReportingOverflow(commands)
                if overflow { return nil }
                count = sum
                joined.append(contentsOf: payload[headerBytes...])
            } else {
                guard let batch = try? WriteBatch(validating: payload) else { return nil }
                let (sum, overflow) = count.addingReportingOverflow(1)
                guard !overflow else { return nil }
                count = sum
                append(KeyValueCommand(action: .write(batch)), to: &joined)
            }
        }
        joined.store(littleEndian: count, at: 8)
        return joined
    }

    /// Writes the leader's time into a list.
    static func stamp(_ payload: inout [UInt8], time: UInt64) {
        guard payload.count >= headerBytes else { return }
        payload.store(littleEndian: time, at: timePosition)
    }

    /// nil when anything in it is malformed.
    static func decode(_ payload: ArraySlice<UInt8>) -> (time: UInt64, commands: [KeyValueCommand])? {
        var reader = ByteReader(payload)
        guard reader.read(UInt64.self) == tag, let count = reader.read(UInt32.self), let time = reader.read(UInt64.self)
        else { return nil }
        var commands: [KeyValueCommand] = []
        while !reader.isAtEnd {
            guard let body = reader.readCounted(), let command = decodeOne(body) else { return nil }
            commands.append(command)
        }
        return commands.count == count ? (time, commands) : nil
    }

    /// Whether applying a list reads the store: increments do, and deletions that count. Malformed lists do nothing.
    static func readsStore(_ payload: ArraySlice<UInt8>) -> Bool {
        var reader = ByteReader(payload.dropFirst(headerBytes))
        while let body = reader.readCounted() {
            switch body.first.flatMap({ Kind(rawValue: $0 & ~sessionFlag) }) {
            case .increment, .deleteCounting: return true
            default: continue
            }
        }
        return false
    }

    /// How many answers commands get when they are applied: see ``CommandRun/answers``.
    static func answerCount(of commands: [KeyValueCommand]) -> UInt32 {
        var count = 0
        for command in commands {
            if command.session == nil, case .write(let batch) = command.action {
                count += max(1, batch.count)
            } else {
                count += 1
            }
        }
        return UInt32(clamping: count)
    }

    private static func decodeOne(_ body: ArraySlice<UInt8>) -> KeyValueCommand? {
        var reader = ByteReader(body)
        guard let first = reader.read(UInt8.self), let kind = Kind(rawValue: first & ~sessionFlag) else { return nil }
        var session: WriteSequence?
        if first & sessionFlag != 0 {
            guard let client = reader.read(UInt64.self), let sequence = reader.read(UInt64.self),
                let acknowledged = reader.read(UInt64.self)
            else {
                return nil
            }
            session = WriteSequence(client: client, sequence: sequence, acknowledged: acknowledged)
        }
        switch kind {
        case .write:
            guard let batch = try? WriteBatch(validating: Array(reader.rest)) else { return nil }
            return KeyValueCommand(action: .write(batch), session: session)
        case .increment:
            guard let by = reader.read(Int64.self), !reader.isAtEnd else { return nil }
            return KeyValueCommand(action: .increment(key: Array(reader.rest), by: by), session: session)
        case .openSession:
            return reader.isAtEnd ? KeyValueCommand(action: .openSession, session: session) : nil
        case .openOwnedSession:
            guard let tag = reader.read(UInt16.self), let owner = SessionOwner(tag: tag), reader.isAtEnd else {
                return nil
            }
            return KeyValueCommand(action: .openOwnedSession(owner), session: session)
        case .closeSession:
            guard let client = reader.read(UInt64.self), reader.isAtEnd else { return nil }
            return KeyValueCommand(action: .closeSession(client: client), session: session)
        case .deleteCounting:
            var keys: [[UInt8]] = []
            while !reader.isAtEnd {
                guard let key = reader.readCounted() else { return nil }
                keys.append(Array(key))
            }
            return KeyValueCommand(action: .deleteCounting(keys: keys), session: session)
        }
    }
}
