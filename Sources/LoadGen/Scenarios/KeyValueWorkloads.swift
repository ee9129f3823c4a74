// The key-value workloads: write, read at random, and read everything back. Writers record acknowledgements in a
// ledger, and readers check every byte against it.
import Base
import LabKit
package import LoadCore

/// Writes random keys of each client's own range, so that no two clients write the same key.
package struct KeyValueWriter: LoopWorkload, Sendable {
    package let codec: KeyValueCodec
    package private(set) var ledger: KeyValueLedger
    private var random: SeededRandom
    private var current: [(key: UInt32, version: UInt32)]
    private let keysPerClient: Int

    /// - Parameter keys: divided evenly among `clients`.
    package init(codec: KeyValueCodec, keys: Range<UInt32>, clients: Range<Int>, seed: UInt64) {
        precondition(keys.count >= clients.count, "each client needs at least one key of its own")
        self.codec = codec
        ledger = KeyValueLedger(keys: keys)
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        current = Array(repeating: (0, 0), count: clients.count)
        keysPerClient = keys.count / clients.count
    }

    package var scratchBytes: Int { codec.scratchBytes }
    package var failure: LoadGenError? { ledger.failure }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        let key = ledger.keys.lowerBound + UInt32(client * keysPerClient + random.below(keysPerClient))
        current[client] = (key, ledger.issue(key))
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        codec.put(current[client].key, version: current[client].version, in: scratch)
    }

    package mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        guard case .stored = reply else { return .mismatch }
        ledger.acknowledge(current[client].key, version: current[client].version)
        return .done
    }

    package mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { ledger.markUnknown(current[client].key, version: current[client].version) }
    }
}

/// Writes each key once, so a second attempt of a write that may have been applied changes nothing.
package struct NewKeyWriter: LoopWorkload, Sendable {
    package private(set) var ledger: KeyValueLedger
    private let codec: KeyValueCodec
    private var nextKey: UInt32
    private var current: [UInt32]

    package init(codec: KeyValueCodec, keys: Range<UInt32>, clients: Int) {
        self.codec = codec
        ledger = KeyValueLedger(keys: keys)
        nextKey = keys.lowerBound
        current = Array(repeating: 0, count: clients)
    }

    package var scratchBytes: Int { codec.scratchBytes }
    package var isExhausted: Bool { nextKey == ledger.keys.upperBound }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        current[client] = nextKey
        _ = ledger.issue(nextKey)
        nextKey += 1
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        codec.put(current[client], version: 1, in: scratch)
    }

    package mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        guard case .stored = reply else { return .mismatch }
        ledger.acknowledge(current[client], version: 1)
        return .done
    }

    package func mayRepeat(_ client: Int) -> Bool { true }

    package mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { ledger.markUnknown(current[client], version: 1) }
    }
}

/// The findings of reads that were compared with a ledger.
package struct ReadFindings: Sendable {
    var checked: UInt64 = 0
    var lost: UInt64 = 0
    var corrupt: UInt64 = 0
    var unknownApplied: UInt64 = 0
    package var examples: [String] = []

    /// - Parameters:
    ///   - before: the acknowledged version when the read began. Pass it if writes run concurrently.
    ///   - expiry: the key's expiry at that time. A write that is answered before the read may have followed it.
    /// - Returns: `mismatch` unless the reply is that of a read.
    package mutating func judge(
        _ key: UInt32, _ reply: Reply, _ ledger: KeyValueLedger, _ codec: KeyValueCodec, since before: UInt32? = nil,
        expiry: UInt64 = .max
    ) -> Completion {
        let (isPresent, version): (Bool, UInt32?)
        switch reply {
        case .value(let value): (isPresent, version) = (true, codec.version(of: key, in: value))
        case .missing: (isPresent, version) = (false, nil)
        default: return .mismatch
        }
        checked += 1
        if !isPresent, min(expiry, ledger.expiry(of: key)) <= MonotonicClock.now() { return .done }
        switch ledger.judge(key, present: isPresent, version: version, since: before) {
        case .expected: break
        case .unknownApplied: unknownApplied += 1
        case .lost:
            lost += 1
            let promised = before ?? ledger.acknowledgedVersion(key)
            note("key \(codec.keyText(key)): version \(promised) was acknowledged, found \(text(isPresent, version))")
        case .corrupt:
            corrupt += 1
            note("key \(codec.keyText(key)): found \(text(isPresent, version)), which was never written or was refused")
        }
        return .done
    }

    private func text(_ isPresent: Bool, _ version: UInt32?) -> String {
        isPresent ? version.map { "version \($0)" } ?? "other bytes" : "nothing"
    }

    mutating func note(_ example: String) {
        if examples.count < VerificationResult.examplesMax { examples.append(example) }
    }
}

/// Reads random keys that were written before.
package struct KeyValueReader: LoopWorkload, Sendable {
    package let codec: KeyValueCodec
    package let ledger: KeyValueLedger
    package private(set) var findings = ReadFindings()
    private var random: SeededRandom
    private var current: [UInt32]

    package init(codec: KeyValueCodec, ledger: KeyValueLedger, clients: Range<Int>, seed: UInt64) {
        precondition(!ledger.written.isEmpty, "reads need keys that were written")
        self.codec = codec
        self.ledger = ledger
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        current = Array(repeating: 0, count: clients.count)
    }

    package var scratchBytes: Int { codec.keyBytes }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        current[client] = ledger.written[random.below(ledger.written.count)]
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        codec.get(current[client], in: scratch)
    }

    package mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        findings.judge(current[client], reply, ledger, codec)
    }

    package func abandon(_ client: Int, mayBeApplied: Bool) {}
}

/// Reads every touched key of several ledgers once. A read that fails is asked again until the loop's time is up.
struct KeyValueVerifier: LoopWorkload, Sendable {
    let codec: KeyValueCodec
    private let ledgers: [KeyValueLedger]
    private(set) var findings = ReadFindings()
    /// Keys still to be read, with the ledger that knows of them.
    private(set) var pending: [(ledger: Int, key: UInt32)]
    private var current: [(ledger: Int, key: UInt32)]

    init(codec: KeyValueCodec, ledgers: [KeyValueLedger], clients: Int) {
        self.codec = codec
        self.ledgers = ledgers
        pending = ledgers.indices.flatMap { ledger in ledgers[ledger].touched.map { (ledger, $0) } }
        current = Array(repeating: (0, 0), count: clients)
    }

    var scratchBytes: Int { codec.keyBytes }
    var isExhausted: Bool { pending.isEmpty }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        current[client] = pending.removeLast()
        return 0
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        codec.get(current[client].key, in: scratch)
    }

    mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        findings.judge(current[client].key, reply, ledgers[current[client].ledger], codec)
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) { pending.append(current[client]) }
}
