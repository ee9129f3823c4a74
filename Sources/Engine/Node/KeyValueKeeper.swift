// Opens the replica of the keys again while the node runs, as `PartitionKeeper` does for partitions. The service keeps
// its store and its state machine, whose content is replaced. No client reads that store before it has caught up.
import Cluster
import KeyValue
import ReplicatedStore
import SegmentedLog
import Storage

/// Unchecked: only the host's thread uses the machine, and only while its group does not run.
final class KeyValueKeeper: @unchecked Sendable {
    /// Nanoseconds between two attempts to confirm that the store has caught up.
    private static let confirmationInterval: UInt64 = 50_000_000

    private let opener: GroupOpener
    private let files: GroupOpener.GroupFiles
    private let place: GroupOpener.StorePlace
    private let store: SwitchableStore
    private let machine: KeyValueMachine
    private let watches: WatchHub
    private let inbox: HostInbox
    /// Where files are opened.
    private let blocking: any BlockingExecutor
    /// Counts the openings, so that the confirmation of one does not count for the next. Only the host's thread uses
    /// it.
    private var round: Int = 0

    init(
        opener: GroupOpener, files: GroupOpener.GroupFiles, place: GroupOpener.StorePlace, store: SwitchableStore,
        machine: KeyValueMachine, watches: WatchHub, inbox: HostInbox, blocking: any BlockingExecutor
    ) {
        var place = place
        place.reused = store
        (self.opener, self.files, self.place, self.store) = (opener, files, place, store)
        (self.machine, self.watches, self.inbox, self.blocking) = (machine, watches, inbox, blocking)
    }

    /// Opens the replica. Call it on the host's thread, once its files are no longer in use.
    func open(repair: ReplicaRepair?) {
        round += 1
        blocking.run { [self] in
            store.discard()
            let result = Result { () throws(NodeError) in
                try opener.allowingForBadSectors(in: files) { () throws(NodeError) in
                    try opener.open(files, opener.openState(of: files), with: place, repair: repair)
                }
            }
            inbox.post(.run { [self] in finish(result, on: $0) }, lane: .control)
        }
    }

    private func finish(_ result: Result<GroupOpener.OpenedStore, NodeError>, on host: ClusterHost) {
        switch result {
        case .success(let opened):
            machine.restart(with: opened.snapshots)
            opened.group.start(.keyValue, on: host, machine: machine, durability: opener.options.durability)
        case .failure(let error):
            keepClosed(after: error, on: host)
        }
    }

    func keepClosed(after error: NodeError, on host: ClusterHost) {
        host.keepClosed(.keyValue, named: files.name, after: error) { [self] in open(repair: $0) }
    }

    /// Ends the watches when an outage begins. After it, clients are served once the store has caught up.
    func note(isOutOfService: Bool) {
        round += 1
        if isOutOfService { watches.stop() } else { confirm(round) }
    }

    private func confirm(_ round: Int) {
        // A confirmed read completes on the host's thread.
        let read = ReadRequest { [self] result in
            guard case .failure = result else { return round == self.round ? reveal() : () }
            inbox.post(
                .run { [self] host in
                    if round == self.round { host.after(Self.confirmationInterval) { self.confirm(round) } }
                }, lane: .control)
        }
        inbox.post(.read(.keyValue, read))
    }

    private func reveal() {
        store.reveal()
        watches.resume()
    }
}
