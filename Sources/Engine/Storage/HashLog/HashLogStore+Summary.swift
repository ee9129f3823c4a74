// The figures of a hash log that the host's thread and event loops ask for. A range delete reads every key while it
// holds the store's lock, so meanwhile they are answered as they were before it.
internal import Synchronization

extension HashLogStore {
    /// The figures of one moment.
    struct Summary: Sendable {
        let applied: LogPosition
        let flushed: LogPosition
        let sequence: UInt64
        let unsettledFiles: Int
        let deleteAllBytes: Int
        let memory: StoreMemory
        let activity: StoreActivity

        init(_ state: borrowing State) {
            (applied, flushed, sequence) = (state.applied, state.flushed, state.sequence)
            (unsettledFiles, deleteAllBytes) = (state.unsettledFiles, state.deleteAllBytes)
            (memory, activity) = (state.memory, state.activity)
        }
    }

    /// One figure: of the summary during a range delete, else of the state.
    func summary<Figure: Sendable>(_ kept: (Summary) -> Figure, or current: (borrowing State) -> Figure) -> Figure {
        summaryDuringRangeDelete.withLock { $0 }.map(kept) ?? state.withLock { current($0) }
    }

    func publish(_ summary: Summary?) { summaryDuringRangeDelete.withLock { $0 = summary } }

    /// Whether deletes of all keys fit one batch, with as much again for the keys that are on their way.
    var canDeleteAll: Bool { summary(\.deleteAllBytes, or: { $0.deleteAllBytes }) <= HashLogOptions.batchBytesMax / 2 }
}

extension HashLogStore.State {
    /// The sealed files that wait for a checkpoint.
    var unsettledFiles: Int { files.values.count { $0.isSealed && !$0.isSettled && !$0.isDraft } }

    /// At least the size of a batch that deletes every key.
    var deleteAllBytes: Int { index.keyBytes + index.count * Record.headerBytes }
}
