// Opening of the key-value group: see GroupOpener+Stores.swift. Blocks.
import Cluster
import FileIO
import KeyValue
import ReplicatedStore
import SegmentedLog
import Storage

extension GroupOpener {
    /// Largest segment of the group's log: whole segments are dropped when the log is cut.
    private static let segmentBytesMax: UInt64 = 64 * 1024 * 1024
    private static let segmentBytesMin: UInt64 = 16 * 1024

    /// Opens the group and adds it to the host. Where its log or its store are damaged and nobody can rebuild them, the
    /// group is out of service and the node serves its topics.
    /// - Returns: the service, which has no store when the group is out of service.
    /// - Throws: if the term and vote are lost, as for any part of the node's identity, or if the failure may be
    ///   transient or affects the whole node.
    /// - Parameters:
    ///   - initial: the members that the group began with.
    ///   - blocking: runs the service's reads.
    ///   - opening: opens the group again if it must be rebuilt.
    ///   - clock: see ``KeyValueMachine/init(store:snapshots:limits:diagnostics:clock:)``.
    func startKeyValue(
        on host: ClusterHost, initial: GroupMembership, blocking: any BlockingExecutor,
        opening: any BlockingExecutor, clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) -> (service: ReplicatedKeyValue, keeper: KeyValueKeeper?) {
        let started = try startGroup(
            on: host, initial: initial, clock: clock)
        let watches = started.map {
            WatchHub(ring: $0.machine.changes, store: $0.store, blocking: blocking, matching: options.watchMatching)
        }
        let service = ReplicatedKeyValue(
            inbox: host.inbox, store: started?.store, status: started?.machine.status, watches: watches,
            blocking: blocking, scanning: options.scanning ?? blocking, wallClock: options.wallClock)
        guard let started, let watches else { return (service, nil) }
        let keeper = KeyValueKeeper(
            opener: self, files: started.files, place: started.place, store: started.store, machine: started.machine,
            watches: watches, inbox: host.inbox, blocking: opening)
        return (service, keeper)
    }

    private func startGroup(
        on host: ClusterHost, initial: GroupMembership, damage: ReplicaDamage? = nil,
        clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) -> (files: GroupFiles, place: StorePlace, store: SwitchableStore, machine: KeyValueMachine)? {
        let wanted = min(Self.segmentBytesMax, options.settings.snapshots.logRetainedBytes / 4)
        let files = GroupFiles(
            name: "keyvalue", folder: "node/keyvalue/log", isIndexed: true, initial: initial,
            segmentBytes: min(options.log.segmentBytes, max(wanted, Self.segmentBytesMin)))
        let place = StorePlace(
            folder: options.directory + "/node/keyvalue", engine: options.engine, options: options.storage,
            check: KeyValueMachine.check)
        // This comes first: no file may be changed if the term and vote are lost.
        let state = try openState(of: files)
        let opened: OpenedStore
        do throws(NodeError) {
            opened = try open(files, state, with: place, damage: damage)
        } catch {
            guard error.openingScope == .group(passes: false) else { throw error }
            host.setUnavailable(.keyValue, because: "it can't be opened: \(error)")
            return nil
        }
        do throws(StorageError) {
            let machine = try KeyValueMachine(
                store: opened.store, snapshots: opened.snapshots, limits: options.sessions, diagnostics: diagnostics,
                clock: clock, wallClock: options.wallClock, seed: options.seed, memory: host.inbox.memory)
            opened.group.start(.keyValue, on: host, machine: machine, durability: options.durability)
            return (files, place, opened.store, machine)
        } catch {
            // The store opened, but its client sessions can't be read.
            guard error.scope != .node else { throw .storage(error) }
            opened.store.close()
            if error.isDamage, damage == nil {
                return try startGroup(on: host, initial: initial, damage: ReplicaDamage("\(error)"), clock: clock)
            }
            host.setUnavailable(.keyValue, because: "its store can't be read: \(error)")
            return nil
        }
    }
}
