// Events for the operator that belong to no request: a damaged log, a failed checkpoint, an election, an undecodable
// batch. The engine has no clock and no logger. It counts events by kind here, and the server's handler logs them with
// a rate limit. Reporting must never block or fail.
import Synchronization

/// Counts diagnostics by kind and passes them on. Safe from every thread.
package final class Diagnostics: Sendable {
    /// How much a kind matters to an operator.
    package enum Severity: Sendable {
        /// The event is informational.
        case notice
        /// An operation failed or stalled, but the node continues.
        case warning
        /// The service is impaired and may need an operator.
        case error
    }

    /// The kinds; the raw value is the label `kind` of `strata_diagnostics_total`.
    package enum Kind: String, CaseIterable, Sendable {
        /// Bytes of an interrupted write were cut off the end of a log.
        case tornTail = "torn_tail"
        /// A replica holds less than it should, or is damaged, and waits or is rebuilt from its peers.
        case damagedReplica = "damaged_replica"
        /// A group can't be opened or applied on this node; the node serves the others.
        case groupUnavailable = "group_unavailable"
        /// A committed command can't be read and was answered as failed.
        case unreadableCommand = "unreadable_command"
        /// A checkpoint for a snapshot could not be made.
        case checkpointFailed = "checkpoint_failed"
        /// A chunk of a snapshot could not be read, written or installed.
        case snapshotFailed = "snapshot_failed"
        /// A read of a replica's log or store has failed, and its files are checked.
        case logReadFailed = "log_read_failed"
        /// A log could not be cut at the front.
        case trimFailed = "trim_failed"
        /// A round of cleaning failed for a compacted partition, and is tried again.
        case cleaningFailed = "cleaning_failed"
        /// The files of a replica that moved away could not be deleted.
        case removalFailed = "removal_failed"
        /// A peer's batch could not be decoded, or its append had wrong offsets, and was dropped.
        case undecodableBatch = "undecodable_batch"
        /// A message to a peer was dropped because its queue was full or there was no connection.
        case droppedPeerMessage = "dropped_peer_message"
        /// A connection could not be accepted, for example because no descriptor was left.
        case acceptFailed = "accept_failed"
        /// Background work of the store makes no progress.
        case maintenanceStalled = "maintenance_stalled"
        /// A group has another leader, or none.
        case leaderChanged = "leader_changed"
        /// Too few voters are reachable to elect a leader or to commit.
        case quorumLost = "quorum_lost"
        /// A majority of the voters is reachable again.
        case quorumFound = "quorum_found"
        /// The disk is nearly full: the node refuses commands that store data.
        case diskLow = "disk_low"
        /// The disk is so full that the node also drops such entries as a follower, unless they may use the reserve.
        case diskFull = "disk_full"
        /// The disk has enough free space again.
        case diskHasRoom = "disk_has_room"
        /// The process was paused: a tick came at least two ticks late.
        case processPaused = "process_paused"
        /// An operation on the log's disk takes so long that this node resigns its leaderships.
        case storageStalled = "storage_stalled"
        /// A write of log entries with its sync took long.
        case slowSync = "slow_sync"
        /// The cluster's feature level rose, so newer commands may be used.
        case featureLevelRaised = "feature_level_raised"
        /// A peer's Unix time differs from this node's by more than a second.
        case clockSkew = "clock_skew"
        /// Old records of a partition that this node leads were removed, by retention or on request.
        case recordsRemoved = "records_removed"
        /// Topics have grown by as much as the disk has left.
        case diskFilling = "disk_filling"

        /// How much this kind matters.
        package var severity: Severity {
            switch self {
            case .droppedPeerMessage, .trimFailed, .leaderChanged, .processPaused, .slowSync, .quorumFound,
                .diskHasRoom, .featureLevelRaised, .recordsRemoved:
                .notice
            case .tornTail, .unreadableCommand, .undecodableBatch, .checkpointFailed, .snapshotFailed, .logReadFailed,
                .acceptFailed, .storageStalled, .removalFailed, .cleaningFailed, .clockSkew, .diskFilling:
                .warning
            case .damagedReplica, .groupUnavailable, .maintenanceStalled, .quorumLost, .diskLow, .diskFull: .error
            }
        }
    }

    /// One counter of each kind, in the order of ``Kind/allCases``.
    private final class Counter: Sendable {
        let total = Atomic<UInt64>(0)
    }
    private let counters: [Counter]
    private let handler: @Sendable (Kind, () -> String) -> Void
    private let adviceObserver: Mutex<(@Sendable (Advice) -> Void)?> = Mutex(nil)

    /// Creates diagnostics with all counts at zero.
    /// - Parameter handler: receives the kind and a closure that builds the message, on any thread. It must not block.
    package init(handler: @escaping @Sendable (Kind, () -> String) -> Void = { _, _ in }) {
        counters = Kind.allCases.map { _ in Counter() }
        self.handler = handler
    }

    /// Counts a diagnostic and passes it on. The message is only built when the handler wants it.
    package func report(_ kind: Kind, _ message: @autoclosure () -> String) {
        counter(of: kind).total.wrappingAdd(1, ordering: .relaxed)
        handler(kind, message)
    }

    /// Passes on the code of a message that calls the operator.
    package func note(_ advice: Advice) { adviceObserver.withLock { $0 }?(advice) }

    /// Sets the one observer of the calls for the operator. It is called on any thread, and must not block.
    package func observeAdvice(_ observer: @escaping @Sendable (Advice) -> Void) {
        adviceObserver.withLock { $0 = observer }
    }

    /// How often a kind was reported since the start.
    package func total(of kind: Kind) -> UInt64 {
        counter(of: kind).total.load(ordering: .relaxed)
    }

    private func counter(of kind: Kind) -> Counter {
        guard let position = Kind.allCases.firstIndex(of: kind) else {
            preconditionFailure("every kind is among all cases")
        }
        return counters[position]
    }
}
