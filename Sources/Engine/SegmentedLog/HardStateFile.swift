// Stores a member's term and vote before the vote is sent. Also stores the commit index and how far the log is durable,
// so that recovery can detect a log that lost its end. Two slots in separate sectors are written in turn, so a torn
// write leaves the older slot intact. A file without a valid slot is corrupt: a term is never guessed.
import CEngine
public import FileIO
import Synchronization

/// A log's durable end: the last entry that is known to be on disk. It is stored outside the log.
public struct LogFloor: Sendable, Hashable {
    /// The index of a durable entry; 0 if none is known.
    public var index: UInt64
    /// The term of that entry.
    public var term: UInt64
    /// The index of an entry after which a segment begins.
    public var head: UInt64

    /// Creates a durable end. The defaults say nothing about the log.
    public init(index: UInt64 = 0, term: UInt64 = 0, head: UInt64 = 0) {
        self.index = index
        self.term = term
        self.head = head
    }

    /// A durable end that says nothing about the log.
    public static let none = LogFloor()
}

/// The content of a ``HardStateFile``.
public struct HardStateRecord: Sendable, Hashable {
    /// The member's current Raft term.
    public var term: UInt64
    /// The member that got this member's vote in the term; 0 for none.
    public var vote: UInt64
    /// The commit index. After a crash the log itself may end earlier.
    public var commit: UInt64
    /// Whether the replica lost part of its log. Such a replica does not vote until it has caught up.
    public var isRecovering: Bool
    /// The log's durable end when this record was written. The log is durable at least up to that entry.
    public var floor: LogFloor
    /// The `FileSystem.powerCycle` of the log's last unsynced write; 0 if everything is synced.
    public var unsyncedIn: UInt64 = 0

    /// Creates a record for a log without unsynced writes.
    public init(
        term: UInt64 = 0, vote: UInt64 = 0, commit: UInt64 = 0, isRecovering: Bool = false, floor: LogFloor = .none
    ) {
        self.term = term
        self.vote = vote
        self.commit = commit
        self.isRecovering = isRecovering
        self.floor = floor
    }
}

/// The persistent state of one member of one Raft group. See Docs/Formats/segmented-log.md.
public final class HardStateFile: Sendable {
    private static let slotBytes = 512
    /// No file reaches this sequence number, so such a slot is corrupt.
    private static let sequenceMax: UInt64 = 1 << 62
    /// "SLV1" when read as bytes.
    private static let magic: UInt32 = 0x3156_4C53
    private static let recoveringFlag: UInt32 = 1
    /// A power cycle that is never the current one.
    private static let pastPowerCycle: UInt64 = .max - 1

    private struct Slot: Sendable {
        var sequence: UInt64
        var record: HardStateRecord
    }

    private struct State: Sendable {
        var newest: Slot
        /// Both slots hold the same record.
        var isSettled: Bool
        /// The writes that are left until a damaged slot is replaced.
        var owedWrites: Int = 0
        var failure: SegmentedLogError?

        mutating func noteWritten(_ slot: Slot) {
            owedWrites = max(owedWrites - 1, 0)
            isSettled = slot.record == newest.record && owedWrites == 0
            newest = slot
        }
    }

    private let file: any File
    private let fileSystem: any FileSystem
    private let state: Mutex<State>
    /// Never 0, which stands for "all is synced".
    private let powerCycle: UInt64
    /// Whether power may have failed while the log had unsynced writes, so that acknowledged entries may be lost.
    public let mayHaveLostWrites: Bool

    private init(file: any File, newest: Slot, isSettled: Bool, fileSystem: any FileSystem) {
        self.file = file
        self.fileSystem = fileSystem
        let powerCycle = fileSystem.powerCycle
        self.powerCycle = powerCycle == 0 ? .max : powerCycle
        let unsyncedIn = newest.record.unsyncedIn
        mayHaveLostWrites = unsyncedIn != 0 && (powerCycle == 0 || unsyncedIn != powerCycle)
        state = Mutex(State(newest: newest, isSettled: isSettled))
    }

    /// Opens the file, creating it when it is missing; a new file's name is durable on return.
    ///
    /// The caller decides whether the file may be missing; see ``HardStateFile/exists(path:fileSystem:)``. An empty
    /// file is corrupt, because the file is complete before it gets its name.
    public static func open(path: String, fileSystem: any FileSystem) throws(SegmentedLogError) -> HardStateFile {
        let (file, bytes) = try onDisk { () throws(FileIOError) in
            // Write, then rename: an interrupted start must not leave a file without a valid slot.
            if try !fileSystem.exists(path) {
                let unused = encode(Slot(sequence: 0, record: HardStateRecord()))
                try fileSystem.replaceFile(path, with: unused + unused)
            }
            let file = try fileSystem.open(path, .readWrite)
            // A killed process may have left its last write in the page cache only.
            try file.sync()
            return (file, try file.read(count: 2 * slotBytes, at: 0))
        }
        let (newest, isSettled) = try newest(of: bytes, path)
        return HardStateFile(
            file: file, newest: newest, isSettled: isSettled, fileSystem: fileSystem)
    }

    /// Atomically replaces the file at `path` with one that holds `record`, for an operator's repair.
    public static func replace(
        path: String, with record: HardStateRecord, fileSystem: any FileSystem
    ) throws(SegmentedLogError) {
        let slot = encode(Slot(sequence: 1, record: record))
        try onDisk { () throws(FileIOError) in try fileSystem.replaceFile(path, with: slot + slot) }
    }

    /// Returns whether the file exists, without checking its content.
    public static func exists(path: String, fileSystem: any FileSystem) throws(SegmentedLogError) -> Bool {
        try onDisk { () throws(FileIOError) in try fileSystem.exists(path) }
    }

    /// Reads the newest record without changing the file. Returns nil if the file is missing.
    public static func read(
        path: String, fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> HardStateRecord? {
        let bytes = try onDisk { () throws(FileIOError) in try readSlots(path, fileSystem) }
        guard let bytes else { return nil }
        return try newest(of: bytes, path).slot.record
    }

    /// Whether the file was written by a version that stores the commit index and the log's durable end; false when
    /// it can't be read.
    public static func keepsFloor(path: String, fileSystem: any FileSystem) -> Bool {
        guard let bytes = try? readSlots(path, fileSystem) else { return false }
        for start in [0, slotBytes] where start + slotBytes <= bytes.count {
            let slot = Array(bytes[start..<start + slotBytes])
            if slot[4] >= 2, decode(slot) != nil { return true }
        }
        return false
    }

    private static func readSlots(_ path: String, _ fileSystem: any FileSystem) throws(FileIOError) -> [UInt8]? {
        guard try fileSystem.exists(path) else { return nil }
        return try fileSystem.open(path, .read).read(count: 2 * slotBytes, at: 0)
    }

    private static func validSlots(in bytes: [UInt8]) -> [Slot] {
        [0, slotBytes].compactMap { start in
            start + slotBytes <= bytes.count ? decode(Array(bytes[start..<start + slotBytes])) : nil
        }
    }

    private static func newest(
        of bytes: [UInt8], _ path: String
    ) throws(SegmentedLogError) -> (slot: Slot, isSettled: Bool) {
        for start in [0, slotBytes] where isNewer(bytes.dropFirst(start).prefix(slotBytes)) {
            throw SegmentedLogError(
                .unsupported,
                "a newer version of the server wrote the term and vote, and an older vote must not be used: "
                    + "start this node with that version", path: path, offset: UInt64(start))
        }
        let slots = validSlots(in: bytes)
        guard let newest = slots.max(by: { $0.sequence < $1.sequence }) else {
            throw SegmentedLogError(
                .corruption, "neither slot of the term and vote is valid", path: path, offset: 0)
        }
        return (newest, slots.count == 2 && slots[0].record == slots[1].record)
    }

    /// The newest term and vote (0 for none); nil when none was ever stored.
    public func load() -> (term: UInt64, vote: UInt64)? {
        state.withLock { $0.newest.sequence == 0 ? nil : ($0.newest.record.term, $0.newest.record.vote) }
    }

    /// The newest record; all zero if none was ever stored.
    public var record: HardStateRecord { state.withLock { $0.newest.record } }

    /// Whether both slots hold the same record.
    public var isSettled: Bool { state.withLock { $0.isSettled } }

    /// The file's path.
    public var path: String { file.path }

    /// Stores a term and a vote (0 for none) and leaves the rest as it is; durable on return. A failure is final.
    public func store(term: UInt64, vote: UInt64) throws(SegmentedLogError) {
        var record = record
        record.term = term
        record.vote = vote
        try store(record)
    }

    /// Stores a record; durable on return. A failure is final.
    /// - Complexity: one durable write.
    public func store(_ record: HardStateRecord) throws(SegmentedLogError) {
        try state.withLock { state throws(SegmentedLogError) in
            if let failure = state.failure {
                throw SegmentedLogError(
                    .poisoned,
                    "the term and vote can't be stored since an earlier failure: \(failure); restart the node",
                    path: file.path)
            }
            // Only an altered file gets here. The next slot would be read as corrupt, and its record lost.
            guard state.newest.sequence < Self.sequenceMax - 1 else {
                throw SegmentedLogError(
                    .corruption,
                    "its sequence number is impossibly large: the file was altered; restore it from a backup",
                    path: file.path)
            }
            let slot = Slot(sequence: state.newest.sequence + 1, record: record)
            do throws(FileIOError) {
                let position = slot.sequence % 2 * UInt64(Self.slotBytes)
                try file.write(bytes: Self.encode(slot), at: position, durability: .power)
            } catch {
                let failure = SegmentedLogError(.disk, "", path: error.path, cause: error)
                state.failure = failure
                throw failure
            }
            state.noteWritten(slot)
        }
    }

    /// Stores one record in each of several files, as one I/O batch on the file system of the log `disk`.
    ///
    /// A failure is final. The file's next ``HardStateFile/store(_:)`` reports it.
    /// - Complexity: one durable write for each file.
    public static func store(
        together records: [(file: HardStateFile, record: HardStateRecord)], on disk: SegmentedLog
    ) {
        let stores = records.compactMap { file, record -> (file: HardStateFile, slot: Slot)? in
            let sequence = file.state.withLock { $0.failure == nil ? $0.newest.sequence + 1 : sequenceMax }
            return sequence < sequenceMax ? (file, Slot(sequence: sequence, record: record)) : nil
        }
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: stores.count * slotBytes, alignment: slotBytes)
        defer { memory.deallocate() }
        var operations: [FileOperation] = []
        for (position, store) in stores.enumerated() {
            let place = UnsafeMutableRawBufferPointer(
                rebasing: memory[position * slotBytes..<(position + 1) * slotBytes])
            place.copyBytes(from: encode(store.slot))
            operations.append(
                FileOperation(
                    store.file.file,
                    .write(
                        [UnsafeRawBufferPointer(place)], at: store.slot.sequence % 2 * UInt64(slotBytes),
                        durability: .power)))
        }
        disk.fileSystem.perform(&operations)
        for (store, operation) in zip(stores, operations) {
            store.file.state.withLock { state in
                do throws(FileIOError) {
                    _ = try operation.get()
                    state.noteWritten(store.slot)
                } catch {
                    state.failure = SegmentedLogError(.disk, "", path: error.path, cause: error)
                }
            }
        }
    }

    /// Records that the log will be written without a sync. Call it first, so that a power cut can be detected.
    /// - Complexity: one durable write, the first time after ``noteSynced()``.
    public func noteUnsynced() throws(SegmentedLogError) { try noteUnsynced(in: powerCycle) }

    /// Records that the whole log is synced.
    public func noteSynced() throws(SegmentedLogError) { try noteUnsynced(in: 0) }

    /// Records that the log may have lost acknowledged entries, as if the power had failed before a sync.
    package func noteLostWrites() throws(SegmentedLogError) { try noteUnsynced(in: Self.pastPowerCycle) }

    /// Records that the log is durable up to an entry, unless the durable end is there already.
    package func raiseFloor(to end: LogFloor) throws(SegmentedLogError) {
        var record = record
        guard end.index > record.floor.index else { return }
        (record.floor.index, record.floor.term) = (end.index, end.term)
        try store(record)
    }

    private func noteUnsynced(in powerCycle: UInt64) throws(SegmentedLogError) {
        var record = record
        guard record.unsyncedIn != powerCycle else { return }
        record.unsyncedIn = powerCycle
        try store(record)
    }

    /// Stores a record in both slots, so that damage to one slot of an idle file loses nothing.
    /// - Complexity: at most two durable writes; none when both hold it already.
    public func settle(_ record: HardStateRecord) throws(SegmentedLogError) {
        for _ in 0..<2 where state.withLock({ !$0.isSettled || $0.newest.record != record }) { try store(record) }
    }

    /// Returns whether a slot on the device is damaged or can't be read. The next ``settle(_:)`` then writes both.
    /// - Throws: if the file is missing, or a failure says nothing about its content.
    package func findDamage() throws(SegmentedLogError) -> Bool {
        // A write on another thread may tear one read.
        for _ in 0..<2 {
            do throws(FileIOError) {
                let bytes = try DeviceFile(path, on: fileSystem).read(count: 2 * Self.slotBytes, at: 0)
                if Self.validSlots(in: bytes).count == 2 { return false }
            } catch {
                guard error.operation == .read, error.reason == .device else {
                    throw SegmentedLogError(.disk, "", path: path, cause: error)
                }
            }
        }
        state.withLock { ($0.owedWrites, $0.isSettled) = (2, false) }
        return true
    }

    /// magic u32 | version u32 | sequence u64 | term u64 | vote u64 | commit u64 | floor: index u64, term u64, head u64
    /// | flags u32 | CRC-32C of these 68 bytes u32 | zeros. Version 3 is written only if `unsyncedIn` is set. It has 4
    /// zeros instead of that checksum, then: unsyncedIn u64 | CRC-32C of these 80 bytes u32 | zeros.
    private static func encode(_ slot: Slot) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: slotBytes)
        let record = slot.record
        bytes.withUnsafeMutableBytes { raw in
            func put<Value: FixedWidthInteger>(_ value: Value, at offset: Int) {
                raw.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
            }
            put(magic, at: 0)
            put(UInt32(record.unsyncedIn == 0 ? 2 : 3), at: 4)
            put(slot.sequence, at: 8)
            put(record.term, at: 16)
            put(record.vote, at: 24)
            put(record.commit, at: 32)
            put(record.floor.index, at: 40)
            put(record.floor.term, at: 48)
            put(record.floor.head, at: 56)
            put(record.isRecovering ? recoveringFlag : 0, at: 64)
            guard record.unsyncedIn != 0 else { return put(strata_crc32c(0, raw.baseAddress, 68), at: 68) }
            put(record.unsyncedIn, at: 72)
            put(strata_crc32c(0, raw.baseAddress, 80), at: 80)
        }
        return bytes
    }

    /// Whether a slot has a newer format, as opposed to a known format with a damaged version field.
    private static func isNewer(_ slot: ArraySlice<UInt8>) -> Bool {
        var bytes = Array(slot)
        guard bytes.count == slotBytes, bytes.starts(with: withUnsafeBytes(of: magic.littleEndian, Array.init)),
            bytes[4] > 3, bytes[5...7].allSatisfy({ $0 == 0 })
        else { return false }
        for version in [1, 2, 3] as [UInt8] {
            bytes[4] = version
            if decode(bytes) != nil { return false }
        }
        return true
    }

    private static func decode(_ bytes: [UInt8]) -> Slot? {
        bytes.withUnsafeBytes { raw in
            func word(_ offset: Int) -> UInt64 {
                UInt64(littleEndian: raw.load(fromByteOffset: offset, as: UInt64.self))
            }
            func half(_ offset: Int) -> UInt32 {
                UInt32(littleEndian: raw.load(fromByteOffset: offset, as: UInt32.self))
            }
            guard half(0) == magic, word(8) < sequenceMax else { return nil }
            var record = HardStateRecord(term: word(16), vote: word(24))
            switch half(4) {
            case 1:
                // Written before the commit index and the durable end were stored.
                guard half(32) == strata_crc32c(0, raw.baseAddress, 32), raw[36...].allSatisfy({ $0 == 0 }) else {
                    return nil
                }
            case 2, 3:
                let isLong = half(4) == 3
                let end = isLong ? 80 : 68
                guard half(end) == strata_crc32c(0, raw.baseAddress, end), raw[(end + 4)...].allSatisfy({ $0 == 0 }),
                    half(64) & ~recoveringFlag == 0, !isLong || half(68) == 0 && word(72) != 0
                else { return nil }
                if isLong { record.unsyncedIn = word(72) }
                record.commit = word(32)
                record.floor = LogFloor(index: word(40), term: word(48), head: word(56))
                record.isRecovering = half(64) & recoveringFlag != 0
            default:
                return nil
            }
            return Slot(sequence: word(8), record: record)
        }
    }
}
