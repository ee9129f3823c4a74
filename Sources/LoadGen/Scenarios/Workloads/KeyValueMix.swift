// Clients that read, overwrite and add keys in given shares, as the core workloads of YCSB do (Cooper et al., SoCC
// 2010). Several clients may write one key at once. Every value that is read is checked, also against what had been
// acknowledged when the read began.
import Base
import LabKit
import LoadCore
import UserInput

/// How many of a hundred operations are of each kind.
package struct KeyValueMix: Hashable, Sendable {
    package var read = 0
    /// Writes a key that is there.
    var update = 0
    /// Writes a new key.
    package var insert = 0
    /// Reads a key and then writes it: one operation.
    var modify = 0

    /// The syntax of `--mix`.
    static let form = "read=80,update=10,insert=5,modify=5, which make 100"

    init(read: Int = 0, update: Int = 0, insert: Int = 0, modify: Int = 0) {
        self.read = read
        self.update = update
        self.insert = insert
        self.modify = modify
    }

    /// Nil for anything but ``form``.
    init?(parsing text: String) {
        for part in TypedValue.list(text) {
            let words: [String] = part.split(separator: "=", omittingEmptySubsequences: false).map {
                TypedValue.word(String($0))
            }
            guard words.count == 2 else { return nil }
            let number: Substring = words[1].dropLast(words[1].hasSuffix("%") ? 1 : 0)
            guard let share = Int(number), (0...100).contains(share) else { return nil }
            switch words[0] {
            case "read": read = share
            case "update": update = share
            case "insert": insert = share
            case "modify": modify = share
            default: return nil
            }
        }
        guard read + update + insert + modify == 100 else { return nil }
    }

    /// For the title of a result.
    package var text: String {
        [("read", read), ("update", update), ("insert", insert), ("read and update", modify)]
            .filter { $0.1 > 0 }.map { "\($0.1) % \($0.0)" }.joined(separator: ", ")
    }
}

/// The clients of one thread and its keys. First they write each initial key once, then they mix.
struct MixedClients: ClosedLoopWorkload {
    private struct Operation {
        var key: UInt32 = 0
        /// The version being written; 0 for a read or an idle client.
        var version: UInt32 = 0
        /// The oldest version of the key that was under way when this one began.
        var oldest: UInt32 = 0
        /// The key's acknowledged version when the read began.
        var promised: UInt32 = 0
        var isUnderWay = false
        /// A write follows the read.
        var modifies = false
    }

    let codec: KeyValueCodec
    private(set) var ledger: KeyValueLedger
    private(set) var findings = ReadFindings()
    /// New keys were wanted and there were none left.
    private(set) var ranOut = false
    private var random: SeededRandom
    private var operations: [Operation]
    private let clients: Range<Int>
    /// The end of the preloaded keys. Later keys are for inserts.
    private let loadedEnd: UInt32
    private var nextKey: UInt32
    private var mix: (shares: KeyValueMix, chooser: KeyChooser)?

    /// - Parameters:
    ///   - keys: the keys to preload.
    ///   - room: the number of keys after `keys` that are reserved for inserts.
    init(codec: KeyValueCodec, keys: Range<UInt32>, room: UInt32, clients: Range<Int>, seed: UInt64) {
        self.codec = codec
        self.clients = clients
        ledger = KeyValueLedger(keys: keys.lowerBound..<keys.upperBound + room)
        loadedEnd = keys.upperBound
        nextKey = keys.lowerBound
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        operations = Array(repeating: Operation(), count: clients.count)
    }

    /// Starts the mix. Call it after the preload.
    mutating func start(_ mix: KeyValueMix, _ distribution: KeyDistribution) throws(LoadGenError) {
        guard !ledger.written.isEmpty else { throw .cluster("no write was acknowledged, so there is nothing to load") }
        self.mix = (mix, KeyChooser(distribution, count: ledger.written.count))
    }

    var requestBytesMax: Int { KeyValueCodec.keyBytes + codec.valueBytes + RESPRequest.overheadBytes }
    var payloadBytes: Int { KeyValueCodec.keyBytes + codec.valueBytes }
    var mustStop: Bool { ledger.isFull }
    var isExhausted: Bool { mix == nil && nextKey == loadedEnd }

    mutating func begin(_ client: Int) {
        let slot = client - clients.lowerBound
        guard let mix else { return write(slot, newKey()) }
        let kind = random.below(100)
        if kind >= 100 - mix.shares.insert {
            guard nextKey == ledger.keys.upperBound else { return write(slot, newKey()) }
            ranOut = true
        }
        let key = ledger.written[mix.chooser.next(&random, present: ledger.written.count)]
        let reads = mix.shares.read + mix.shares.modify
        guard kind < reads else { return write(slot, key) }
        operations[slot] = Operation(
            key: key, promised: ledger.acknowledgedVersion(key), isUnderWay: true, modifies: kind >= mix.shares.read)
    }

    private mutating func newKey() -> UInt32 {
        defer { nextKey += 1 }
        return nextKey
    }

    /// - Complexity: O(clients of the thread), to find concurrent writes of the key.
    private mutating func write(_ slot: Int, _ key: UInt32) {
        let version = ledger.issue(key)
        var oldest = version
        for operation in operations where operation.key == key && operation.version > 0 {
            oldest = min(oldest, operation.version)
        }
        operations[slot] = Operation(key: key, version: version, oldest: oldest, isUnderWay: true)
    }

    func compose(_ client: Int, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let operation = operations[client - clients.lowerBound]
        guard operation.version > 0 else {
            return RESPRequest.get(into: buffer, keyCount: KeyValueCodec.keyBytes) {
                codec.writeKey(operation.key, into: $0)
            }
        }
        return RESPRequest.set(
            into: buffer, keyCount: KeyValueCodec.keyBytes, valueCount: codec.valueBytes,
            key: { codec.writeKey(operation.key, into: $0) },
            value: { codec.writeValue(key: operation.key, version: operation.version, into: $0) })
    }

    mutating func complete(_ client: Int, _ reply: RESPReply) -> Bool {
        let slot = client - clients.lowerBound
        let operation = operations[slot]
        if operation.version > 0 {
            guard reply.kind == .status else { return false }
            ledger.acknowledge(operation.key, version: operation.version, oldest: operation.oldest)
            operations[slot] = Operation()
            return true
        }
        guard reply.kind == .bulk || reply.kind == .null else { return false }
        findings.judge(operation.key, reply, ledger, codec, since: operation.promised)
        if operation.modifies { write(slot, operation.key) } else { operations[slot] = Operation() }
        return true
    }

    func continues(_ client: Int) -> Bool { operations[client - clients.lowerBound].isUnderWay }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        let slot = client - clients.lowerBound
        let operation = operations[slot]
        operations[slot] = Operation()
        if mayBeApplied, operation.version > 0 { ledger.markUnknown(operation.key, version: operation.version) }
    }
}
