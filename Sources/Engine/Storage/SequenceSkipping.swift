// Lets a store leave out sequences, for a copy that must not repeat those of its original. Sequences must never go
// back. Replaying a log does not repeat the jump, so the log must begin behind it.
internal import Synchronization

/// A store whose sequences can jump ahead.
package protocol SequenceSkipping: KeyValueStore {
    /// Leaves out the sequences through `last`, unless the store has passed it. It takes effect with the next applied
    /// entry, and is durable with that entry.
    func skipSequences(through last: UInt64) throws(StorageError)
}

extension LSMStore: SequenceSkipping {
    package func skipSequences(through last: UInt64) throws(StorageError) {
        tree.skipSequences(through: try checked(last))
    }
}

extension HashLogStore: SequenceSkipping {
    package func skipSequences(through last: UInt64) throws(StorageError) {
        let last = try checked(last)
        log.state.withLock { $0.skipSequences(through: last) }
    }
}

private func checked(_ last: UInt64) throws(StorageError) -> UInt64 {
    guard last <= ReceivedStore.sequenceMax else {
        throw .exhausted("2^55 sequence numbers were used, which is the limit: copy the data into a new store")
    }
    return last
}
