// All sessions of the key-value group, cached in memory and persisted in the store. Sessions fill numbered slots from
// 0, so loading takes a bounded number of point reads with any engine. The table must be equal on all replicas, so it
// never depends on a local clock or on hash table order.
import Base
import Storage

struct SessionTable {
    let limits: SessionLimits
    private var slots: [ClientSession?] = []
    private var slotByClient: [UInt64: Int] = [:]
    private var answerCapacity: Int = 0

    /// The highest slot count accepted from a store; a store with more is refused as damaged. Loading costs one point
    /// read per slot.
    static let slotsMax: UInt64 = 1 << 16
    private static let damageRemedy: String =
        "restore a backup, or rebuild this replica with: Server storage repair --rebuild keyvalue --data FOLDER"

    init(limits: SessionLimits) {
        self.limits = limits
    }

    /// Loads the sessions from a store.
    init(limits: SessionLimits, store: any StorageEngine) throws(StorageError) {
        self.init(limits: limits)
        guard let stored = try store.get(Self.countKey) else { return }
        var reader = ByteReader(stored[...])
        guard let count = reader.read(UInt64.self), count <= Self.slotsMax else {
            throw .invalidBatch("the count of client sessions is damaged; \(Self.damageRemedy)")
        }
        for slot in 0..<Int(count) {
            guard let bytes = try store.get(Self.key(slot)) else {
                slots.append(nil)
                continue
            }
            guard let session = ClientSession(bytes) else {
                throw .invalidBatch("client session \(slot) is damaged; \(Self.damageRemedy)")
            }
            slots.append(session)
            answerCapacity += session.answers.capacity
            slotByClient[session.client] = slot
        }
    }

    /// About the memory that the table holds. The bytes of kept answers are only in the store.
    var memoryBytes: Int {
        slots.capacity * (MemoryLayout<ClientSession?>.stride + 64) + answerCapacity * MemoryLayout<KeptAnswer>.stride
    }

    /// The newest time that a session has seen.
    var latestTime: UInt64 { slots.reduce(0) { max($0, $1?.lastTime ?? 0) } }

    /// The slot of a session that is not over at `time`.
    func slot(of client: UInt64, at time: UInt64) -> Int? {
        guard let slot = slotByClient[client], let session = slots[slot], !isOver(session, at: time) else { return nil }
        return slot
    }

    subscript(slot: Int) -> ClientSession? { slots[slot] }

    /// Changes a session. `body` returns the sequences of forgotten answers, whose rows `batch` then deletes.
    mutating func update(_ slot: Int, into batch: inout WriteBatch, _ body: (inout ClientSession) -> [UInt64]) {
        guard var session = slots[slot] else { return }
        // Drop the stored reference during the mutation, to avoid a copy-on-write of the answers.
        slots[slot] = nil
        answerCapacity -= session.answers.capacity
        for sequence in body(&session) { batch.deleteRow(key: Self.answerKey(slot, sequence: sequence)) }
        answerCapacity += session.answers.capacity
        slots[slot] = session
    }

    /// Opens a session, evicting another one if needed, and adds its record to `batch`.
    mutating func open(client: UInt64, index: UInt64, time: UInt64, into batch: inout WriteBatch) {
        let slot = freeSlot(at: time)
        empty(slot, into: &batch)
        let session = ClientSession(client: client, index: index, time: time)
        slots[slot] = session
        slotByClient[client] = slot
        batch.putRow(key: Self.key(slot), value: session.encoded)
    }

    /// Slots in use or used before; the caller stores it when it has grown.
    var slotCount: Int { slots.count }

    static func countRecord(_ count: Int) -> (key: [UInt8], value: [UInt8]) {
        var value: [UInt8] = []
        value.append(littleEndian: UInt64(count))
        return (countKey, value)
    }

    mutating func close(_ client: UInt64, into batch: inout WriteBatch) {
        guard let slot = slotByClient[client] else { return }
        empty(slot, into: &batch)
        batch.deleteRow(key: Self.key(slot))
    }

    private mutating func empty(_ slot: Int, into batch: inout WriteBatch) {
        guard let old = slots[slot].take() else { return }
        slotByClient[old.client] = nil
        answerCapacity -= old.answers.capacity
        for sequence in old.answerRows { batch.deleteRow(key: Self.answerKey(slot, sequence: sequence)) }
    }

    /// Returns the lowest empty or expired slot, else a new slot, else the least recently used one.
    private mutating func freeSlot(at time: UInt64) -> Int {
        if let free = slots.firstIndex(where: { $0.map { isOver($0, at: time) } ?? true }) { return free }
        if slots.count < limits.sessionsMax {
            slots.append(nil)
            return slots.count - 1
        }
        Eviction.session.count()
        var oldest = 0
        for slot in slots.indices.dropFirst() {
            if let here = slots[slot], let there = slots[oldest], here.lastIndex < there.lastIndex { oldest = slot }
        }
        return oldest
    }

    private func isOver(_ session: ClientSession, at time: UInt64) -> Bool {
        time > session.lastTime && time - session.lastTime > limits.idleMillisecondsMax
    }

    private static let countKey = KeyValueLimits.reservedPrefix + Array("sessions".utf8)

    static func key(_ slot: Int) -> [UInt8] {
        var key = KeyValueLimits.reservedPrefix + Array("session/".utf8)
        // Big endian, so that the slots are in order.
        for shift in stride(from: 24, through: 0, by: -8) { key.append(UInt8(truncatingIfNeeded: slot >> shift)) }
        return key
    }

    private static let answerPrefix: [UInt8] = KeyValueLimits.reservedPrefix + Array("answer/".utf8)

    /// The row with the bytes of a kept answer.
    static func answerKey(_ slot: Int, sequence: UInt64) -> [UInt8] {
        var key = answerPrefix
        key.append(littleEndian: UInt32(truncatingIfNeeded: slot).byteSwapped)
        key.append(littleEndian: sequence.byteSwapped)
        return key
    }
}
