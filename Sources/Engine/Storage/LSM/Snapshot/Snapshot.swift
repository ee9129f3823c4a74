// While a snapshot lives, flushes and compactions keep the versions that it can see.
internal import Synchronization

/// A consistent view of an LSM store: it sees every batch applied before it was taken and no later one.
///
/// It is released with its last reference. Until then, the old versions that it sees stay in the tables.
public final class Snapshot: Sendable {
    /// The newest sequence that it sees.
    public let sequence: UInt64
    private let registry: SnapshotRegistry

    init(sequence: UInt64, registry: SnapshotRegistry) {
        self.sequence = sequence
        self.registry = registry
    }

    deinit {
        registry.remove(sequence)
    }
}

/// The sequences of all living snapshots of one store.
final class SnapshotRegistry: Sendable {
    private let sequences = Mutex<[UInt64]>([])

    /// Reads and registers the current sequence under one lock, so that no flush or compaction can miss it.
    func take(_ current: () -> UInt64) -> Snapshot {
        let sequence = sequences.withLock { sequences in
            let sequence = current()
            assert(sequences.last ?? 0 <= sequence, "sequences only grow, so the list stays sorted")
            sequences.append(sequence)
            return sequence
        }
        return Snapshot(sequence: sequence, registry: self)
    }

    fileprivate func remove(_ sequence: UInt64) {
        sequences.withLock { sequences in
            if let place = sequences.firstIndex(of: sequence) { sequences.remove(at: place) }
        }
    }

    /// Ascending. A snapshot taken later is at least as new as everything that was visible before this call.
    var all: [UInt64] { sequences.withLock { $0 } }
}
