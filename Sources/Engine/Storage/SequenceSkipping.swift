// Lets a store leave out sequences, for a copy that must not repeat those of its original. Sequences must never go
// back. Replaying a log does not repeat the jump, so the log must begin behind it.
internal import Synchronization

extension KeyValueStore {
    /// Leaves out the sequences through `last`, unless the store has passed it. It takes effect with the next applied
    /// entry, and is durable with that entry.
    package func skipSequences(through last: UInt64) throws(StorageError) {
        guard last <= ReceivedStore.sequenceMax else {
            throw .exhausted("2^55 sequence numbers were used, which is the limit: copy the data into a new store")
        }
        switch self {
        case let store as LSMStore: store.tree.skipSequences(through: last)
        case let store as HashLogStore: store.log.state.withLock { $0.skipSequences(through: last) }
        default: preconditionFailure("only the engines skip sequences")
        }
    }
}
