// Lets a store leave out sequences, for a copy that must not repeat those of its original. Sequences must never go
// back. Replaying a log does not repeat the jump, so the log must begin behind it.
internal import Synchronization

/// A store whose sequences can jump ahead.
package protocol SequenceSkipping: KeyValueStore {
    /// Leaves out `count` sequences. It takes effect with the next applied entry, and is durable with that entry.
    func skipSequences(_ count: UInt32) throws(StorageError)
}

extension LSMStore: SequenceSkipping {
    package func skipSequences(_ count: UInt32) throws(StorageError) {
        try writer.withLock { (writer) throws(StorageError) in
            writer.sequence = try sequence(count, after: writer.sequence)
        }
    }
}

extension HashLogStore: SequenceSkipping {
    package func skipSequences(_ count: UInt32) throws(StorageError) {
        try state.withLock { (state) throws(StorageError) in
            state.sequence = try sequence(count, after: state.sequence)
        }
    }
}

private func sequence(_ count: UInt32, after last: UInt64) throws(StorageError) -> UInt64 {
    guard last <= ReceivedStore.sequenceMax - UInt64(count) else {
        throw .exhausted("2^55 sequences were given out, which is the limit: copy the data into a new store")
    }
    return last + UInt64(count)
}
