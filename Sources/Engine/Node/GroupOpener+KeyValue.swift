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

    private typealias StartedKeys = (store: SwitchableStore, machine: KeyValueMachine)

    /// Opens the group and adds it to the host. Where its log or its store are damaged, the group is out of service and
    /// the node serves its topics.
    /// - Returns: the service, which has no store when nobody can rebuild the group.
    /// - Throws: if the term and vote are lost, as for any part of the node's identity, or if the failure may be
    ///   transient or affects the whole node.
    /// - Parameters:
    ///   - initial: the members that the group began with.
    ///   - blocking: runs the service's reads.
    ///   - opening: opens the group again after trouble.
    ///   - clock: returns monotonic nanoseconds.
    func startKeyValue(
        on host: ClusterHost, initial: GroupMembership, blocking: any BlockingExecutor,
        opening: any BlockingExecutor, clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) -> (service: ReplicatedKeyValue, keeper: KeyValueKeeper?) {
        let wanted = min(Self.segmentBytesMax, options.settings.snapshots.logRetainedBytes / 4)
        let files = GroupFiles(
            name: "keyvalue", folder: "node/keyvalue/log", isIndexed: true, initial: initial,
            segmentBytes: min(options.log.segmentBytes, max(wanted, Self.segmentBytesMin)))
        let place = StorePlace(
            folder: options.directory + "/node/keyvalue", engine: options.engine, options: options.storage,
            check: KeyValueMachine.check)
        // This comes first: no file may be changed if the term and vote are lost.
        let state = try openState(of: files)
        var started: StartedKeys?
        var failure: NodeError?
        do throws(NodeError) {
            started = try allowingForBadSectors(in: files) { () throws(NodeError) in
                try startGroup(files, state, place, repair: nil, on: host, clock: clock)
            }
        } catch {
            guard error.openingScope == .group(passes: false) else { throw error }
            if error.isRefusal {
                host.setUnavailable(.keyValue, because: "it can't be opened: \(error)")
            } else {
                (started, failure) = (try standIn(for: place, on: host, clock: clock), error)
            }
        }
        let watches = started.map {
            WatchHub(ring: $0.machine.changes, store: $0.store, blocking: blocking, matching: options.watchMatching)
        }
        let service = ReplicatedKeyValue(
            inbox: host.inbox, store: started?.store, status: started?.machine.status, watches: watches,
            blocking: blocking, scanning: options.scanning ?? blocking,
            wallClock: AgreedClock(of: host.inbox, wall: options.wallClock, monotonic: clock))
        guard let started, let watches else { return (service, nil) }
        let keeper = KeyValueKeeper(
            opener: self, files: files, place: place, store: started.store, machine: started.machine, watches: watches,
            inbox: host.inbox, blocking: opening)
        if let failure {
            keeper.keepClosed(after: failure, on: host)
            keeper.note(isOutOfService: true)
        }
        return (service, keeper)
    }

    private func startGroup(
        _ files: GroupFiles, _ state: HardStateFile, _ place: StorePlace, repair: ReplicaRepair?, on host: ClusterHost,
        clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) -> StartedKeys {
        let opened = try open(files, state, with: place, repair: repair)
        do throws(StorageError) {
            let machine = try machine(of: opened.store, snapshots: opened.snapshots, on: host, clock: clock)
            opened.group.start(.keyValue, on: host, machine: machine, durability: options.durability)
            return (opened.store, machine)
        } catch {
            // The store opened, but its client sessions can't be read.
            opened.store.close()
            guard error.isAltered else { throw .storage(error) }
            guard repair == nil else { throw damaged(files, state, "\(error)") }
            return try startGroup(files, state, place, repair: .replay(damage: "\(error)"), on: host, clock: clock)
        }
    }

    /// An empty, closed store that nobody reads. The service holds it until the replica's own store takes its place.
    private func standIn(for place: StorePlace, on host: ClusterHost, clock: @escaping @Sendable () -> UInt64)
        throws(NodeError) -> StartedKeys
    {
        var scratch = place
        scratch.folder = StoreSnapshots.scratchFolder("closed", in: place.folder)
        try onDisk { () throws(FileIOError) in
            try fileSystem.removeTree(scratch.folder)
            try fileSystem.createDirectory(scratch.folder)
        }
        let store = try openStore(scratch)
        // The next attempt to open the replica removes the folder.
        defer { store.discard() }
        do throws(StorageError) {
            return (store, try machine(of: store, snapshots: nil, on: host, clock: clock))
        } catch {
            throw .storage(error)
        }
    }

    private func machine(
        of store: SwitchableStore, snapshots: StoreSnapshots?, on host: ClusterHost,
        clock: @escaping @Sendable () -> UInt64
    ) throws(StorageError) -> KeyValueMachine {
        try KeyValueMachine(
            store: store, snapshots: snapshots, limits: options.sessions, diagnostics: diagnostics, clock: clock,
            wallClock: AgreedClock(of: host.inbox, wall: options.wallClock, monotonic: clock), seed: options.seed,
            memory: host.inbox.memory, applyLimits: options.applyLimits)
    }
}
