// An entry defers the commands for which it has no capacity, and their proposer sends them again. A connection's later
// writes may be in the log already, and must never apply first. So they form a chain, and a deferral breaks it for good
// (Docs/Decisions/0021-chains-of-writes.md).
import Base
package import Cluster
import Storage

/// Names a chain: commands of which none applies after one was deferred.
package struct ChainID: Hashable, Sendable {
    /// Chains may share a slot. A break then defers the commands of both, which costs only time.
    let slot: UInt8
    /// The newest break that the proposer knew of when the chain began.
    let knownBreak: UInt64

    static let byteCount: Int = 9

    /// - Parameter knownBreak: the highest ``CommandAnswer/deferral`` so far, or 0.
    package init(slot: UInt8, knownBreak: UInt64) {
        self.slot = slot
        self.knownBreak = knownBreak
    }
}

/// The replicated breaks of chains, which are numbered from 1.
struct ChainTable {
    private static let key: [UInt8] = ReservedKeys.prefix + Array("chains".utf8)

    /// The last break in each slot.
    private var breaks: [UInt64] = Array(repeating: 0, count: Int(UInt8.max) + 1)
    private(set) var newestBreak: UInt64 = 0
    private var isStored: Bool = true

    init(store: any StorageEngine) throws(StorageError) {
        guard let row = try store.get(Self.key) else { return }
        var reader = ByteReader(row[...])
        for slot in breaks.indices {
            guard let number = reader.read(UInt64.self) else {
                throw .damagedRow("the row that orders pipelined writes")
            }
            breaks[slot] = number
            newestBreak = max(newestBreak, number)
        }
    }

    func isBroken(_ chain: ChainID) -> Bool { breaks[Int(chain.slot)] > chain.knownBreak }

    mutating func markBroken(_ chain: ChainID) {
        guard !isBroken(chain) else { return }
        newestBreak = max(newestBreak, chain.knownBreak).addingClamped(1)
        breaks[Int(chain.slot)] = newestBreak
        assert(isBroken(chain) || chain.knownBreak == .max, "a deferral breaks its chain")
        isStored = false
    }

    /// Adds the table's row to a batch, if it has changed.
    mutating func store(in batch: inout WriteBatch) {
        guard !isStored else { return }
        var row: [UInt8] = []
        for number in breaks { row.append(littleEndian: number) }
        batch.putRow(key: Self.key, value: row)
        isStored = true
    }
}

extension CommandAnswer {
    /// The bytes of a deferral in a chain. No ``KeyspaceAnswer`` is this short.
    static let deferredBytes: [UInt8] = [0xFF]
    /// A deferral outside a chain. Its text must never change, because members of other versions send it too.
    package static let crowdedOut: RequestError = .unavailable(
        "large requests that arrived together with this one left no room for it; send it again")
    /// A deferral of the answer to a request that its session has applied before. Its text must never change either.
    static let answerCrowdedOut: RequestError = .unknown("there was no room for its answer; send it again")

    /// Nil unless the command changed nothing and must be proposed again. Then the newest break, or 0 outside a chain.
    package var deferral: UInt64? {
        switch result {
        case .success(let number): bytes.count == 1 && bytes == Self.deferredBytes ? number : nil
        case .failure(let error): error == Self.crowdedOut || error == Self.answerCrowdedOut ? 0 : nil
        }
    }
}
