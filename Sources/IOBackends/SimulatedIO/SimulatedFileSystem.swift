// An in-memory disk that loses unsynced data, tears writes, fails, fills up and loses power. It implements the same
// protocols as the real backends, so tests run the engine's own code. The same seed and the same calls give the same
// outcome.
public import FileIO
import Synchronization

/// The state behind one simulated file system, shared with its handles.
final class SharedDisk: Sendable {
    /// A bare closure in a mutex is wrapped in two more thunks at each access, so its calls get ever deeper.
    struct Observer: Sendable {
        let note: @Sendable (SimulatedEvent) -> Void
    }

    let state: Mutex<SimulatedDisk>
    let observer: Mutex<Observer?> = Mutex(nil)

    init(_ disk: SimulatedDisk) {
        state = Mutex(disk)
    }

    /// Call it without the lock, because the observer may look at the disk.
    func tell(_ event: SimulatedEvent) { observer.withLock { $0 }?.note(event) }

    /// Tells of a change to a name, unless the name is missing or the power is gone.
    func announce(_ event: SimulatedEvent, at path: String) {
        guard let observer = observer.withLock({ $0 }),
            state.withLock({ $0.faults.changesLeft != 0 && $0.find(path) != nil })
        else { return }
        observer.note(event)
    }

    func use<Result: Sendable>(
        _ body: (inout SimulatedDisk) throws(FileIOError) -> Result
    ) throws(FileIOError) -> Result {
        try state.withLock { (disk) throws(FileIOError) in try body(&disk) }
    }
}

/// A simulated file system. Relative and absolute paths name the same tree.
public final class SimulatedFileSystem: FileSystem {
    let disk: SharedDisk

    /// Creates an empty disk. `seed` determines all random choices.
    public init(seed: UInt64) {
        disk = SharedDisk(SimulatedDisk(seed: seed))
    }

    init(_ state: SimulatedDisk) { disk = SharedDisk(state) }

    // MARK: fault injection

    /// Cuts the power and restarts the machine.
    ///
    /// A random part of each file's unsynced sectors survives, some torn. Each unsynced name change is kept or undone.
    /// All handles and locks become invalid, and planned faults are cleared.
    public func crash() {
        disk.state.withLock { $0.crash() }
    }

    /// Ends the process: all handles and locks become invalid, and unsynced data stays.
    package func endProcess() {
        disk.state.withLock { $0.closeAll() }
    }

    /// The space of removed files that are still open.
    package var removedOpenBytes: Int {
        disk.state.withLock { $0.usedBytes - $0.countBytes(withRemoved: false) }
    }

    /// Makes one call fail.
    ///
    /// A failed write stores a part of its bytes. After a failed sync the unsynced data stays readable, but no later
    /// sync writes it.
    /// - Parameters:
    ///   - operation: the kind of call to fail.
    ///   - reason: the reason in the error.
    ///   - after: the number of matching calls to let pass first.
    ///   - pathSuffix: only calls on paths with this suffix match.
    public func failNext(
        operation: FileIOError.Operation, reason: FileIOError.Reason, after: Int = 0, pathSuffix: String = ""
    ) {
        disk.state.withLock {
            $0.faults.planned.append(
                .init(operation: operation, reason: reason, after: after, pathSuffix: pathSuffix))
        }
    }

    /// The recorded calls, for a test that fails each in turn. An empty array starts recording; a crash stops it.
    public var calls: [SimulatedCall]? {
        get { disk.state.withLock { $0.faults.calls } }
        set { disk.state.withLock { $0.faults.calls = newValue } }
    }

    /// Cuts the power during change number `count` from now (a write, sync, truncation or name change).
    ///
    /// That change and later reads and changes fail until ``SimulatedFileSystem/crash()``.
    public func cutPower(afterChanges count: Int) {
        disk.state.withLock { $0.faults.changesLeft = count }
    }

    /// Whether syncs report success and do nothing, like a drive that lies about its volatile cache.
    public var ignoresSyncs: Bool {
        get { disk.state.withLock { $0.faults.ignoresSyncs } }
        set { disk.state.withLock { $0.faults.ignoresSyncs = newValue } }
    }

    /// Bytes that all files together may have before writes fail with `noSpace`; nil for no limit.
    public var capacityBytes: Int? {
        get { disk.state.withLock { $0.faults.capacityBytes } }
        set { disk.state.withLock { $0.faults.capacityBytes = newValue } }
    }

    /// Flips bits of a stored byte, as a failing medium does.
    public func damage(_ path: String, at position: UInt64, mask: UInt8) throws(FileIOError) {
        try damage(path, at: position, mask: mask, isBelowCache: false, mark: 0)
    }

    /// Silently shifts the next write to a path with this suffix by `sectors`, which may be negative.
    ///
    /// A crash clears this fault, like all other pending ones.
    public func misdirectNextWrite(pathSuffix: String = "", bySectors sectors: Int) {
        disk.state.withLock { $0.faults.misdirected = (pathSuffix, sectors) }
    }

    /// Makes each call except `space` and `map` fail (EIO) with a chance of one in `calls`; 0 turns this off.
    public func failAnyCall(oneIn calls: Int) {
        disk.state.withLock { $0.faults.failsOneIn = calls }
    }

    /// Makes each read permanently flip a bit in its range with a chance of one in `reads`; 0 turns this off.
    public func flipBits(oneIn reads: Int) {
        disk.state.withLock { $0.faults.flipsOneIn = reads }
    }

    /// Simulated time that calls take, counted in ``SimulatedCounters/busyNanoseconds``; nil for none.
    public var latency: SimulatedLatency? {
        get { disk.state.withLock { $0.faults.latency } }
        set { disk.state.withLock { $0.faults.latency = newValue } }
    }

    /// The totals since the disk was created.
    public var counters: SimulatedCounters { disk.state.withLock { $0.counters } }

    // MARK: FileSystem

    /// The number of simulated crashes plus 1.
    public var powerCycle: UInt64 { disk.state.withLock { $0.crashCount + 1 } }

    /// Opens a file. Direct I/O checks the alignment, and its reads also see damage below the cache.
    public func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        let (node, epoch) = try disk.use { disk throws(FileIOError) in
            disk.counters.opens += 1
            try disk.check(.open, path)
            let node = try Self.node(path, mode, &disk)
            disk.nodes[node].handles += 1
            return (node, disk.epoch)
        }
        return SimulatedFile(
            path: path, node: node, epoch: epoch, isReadOnly: mode == .read, isDirect: caching == .direct, disk: disk)
    }

    private static func node(
        _ path: String, _ mode: OpenMode, _ disk: inout SimulatedDisk
    ) throws(FileIOError) -> Int {
        if let node = disk.find(path) {
            guard mode != .create else { throw disk.failure(.open, path, .alreadyExists, "File exists") }
            guard !disk.nodes[node].isDirectory else { throw disk.failure(.open, path, .other, "Is a directory") }
            return node
        }
        guard mode == .create || mode == .createOrOpen else {
            throw disk.failure(.open, path, .notFound, "No such file or directory")
        }
        let (parent, name) = try disk.parent(path, .open)
        try disk.checkPower(.open, path)
        let node = disk.makeNode(isDirectory: false)
        disk.set(name, in: parent, to: node)
        return node
    }

    /// Creates a directory and its missing parents.
    public func createDirectory(_ path: String) throws(FileIOError) {
        try disk.use { disk throws(FileIOError) in
            try disk.check(.createDirectory, path)
            var made = ""
            for component in path.split(separator: "/") where component != "." {
                made += "/" + component
                if let node = disk.find(made) {
                    guard disk.nodes[node].isDirectory else {
                        throw disk.failure(.createDirectory, path, .alreadyExists, "File exists")
                    }
                    continue
                }
                let (parent, name) = try disk.parent(made, .createDirectory)
                try disk.checkPower(.createDirectory, path)
                let node = disk.makeNode(isDirectory: true)
                disk.set(name, in: parent, to: node)
            }
        }
    }

    /// Lists a directory, sorted bytewise.
    public func list(_ path: String) throws(FileIOError) -> [String] {
        try disk.use { disk throws(FileIOError) in
            try disk.check(.list, path)
            guard let node = disk.find(path), disk.nodes[node].isDirectory else {
                throw disk.failure(.list, path, .notFound, "No such file or directory")
            }
            return disk.nodes[node].entries.map(\.name)
        }
    }

    /// Returns whether the path exists, synced or not.
    public func exists(_ path: String) throws(FileIOError) -> Bool {
        try disk.use { disk throws(FileIOError) in
            try disk.check(.exists, path)
            return disk.find(path) != nil
        }
    }

    /// Atomically replaces `destination`. A crash may undo this until either directory is synced.
    public func rename(_ source: String, to destination: String) throws(FileIOError) {
        disk.announce(.willRename(source, to: destination), at: source)
        try disk.use { disk throws(FileIOError) in
            try disk.checkChange(.rename, source)
            guard let node = disk.find(source) else {
                throw disk.failure(.rename, source, .notFound, "No such file or directory")
            }
            let from = try disk.parent(source, .rename)
            let to = try disk.parent(destination, .rename)
            if disk.find(destination) != node {
                disk.rename(from: from.node, from.name, to: to.node, to.name, node: node)
            }
        }
    }

    /// Creates a hard link. A crash may undo this until the directory is synced.
    public func link(_ source: String, to destination: String) throws(FileIOError) {
        try disk.use { disk throws(FileIOError) in
            try disk.checkChange(.link, source)
            guard let node = disk.find(source) else {
                throw disk.failure(.link, source, .notFound, "No such file or directory")
            }
            guard disk.find(destination) == nil else {
                throw disk.failure(.link, destination, .alreadyExists, "File exists")
            }
            let to = try disk.parent(destination, .link)
            disk.set(to.name, in: to.node, to: node)
        }
    }

    /// Removes a file name. A crash may undo this until the directory is synced.
    public func remove(_ path: String) throws(FileIOError) {
        disk.announce(.willRemove(path), at: path)
        try disk.use { disk throws(FileIOError) in
            try disk.checkChange(.remove, path)
            guard let node = disk.find(path) else {
                throw disk.failure(.remove, path, .notFound, "No such file or directory")
            }
            guard !disk.nodes[node].isDirectory else { throw disk.failure(.remove, path, .other, "Is a directory") }
            let (parent, name) = try disk.parent(path, .remove)
            disk.set(name, in: parent, to: nil)
        }
    }

    /// Removes a directory and its content. A crash may undo each unsynced removal separately.
    public func removeTree(_ path: String) throws(FileIOError) {
        disk.announce(.willRemove(path), at: path)
        try disk.use { disk throws(FileIOError) in
            guard let node = disk.find(path) else { return }
            try disk.checkChange(.remove, path)
            let (parent, name) = try disk.parent(path, .remove)
            Self.removeNames(below: node, &disk)
            disk.set(name, in: parent, to: nil)
        }
    }

    private static func removeNames(below node: Int, _ disk: inout SimulatedDisk) {
        for entry in disk.nodes[node].entries {
            removeNames(below: entry.node, &disk)
            disk.set(entry.name, in: node, to: nil)
        }
    }

    /// Makes the directory's name changes durable, unless `ignoresSyncs` is set.
    public func syncDirectory(_ path: String) throws(FileIOError) {
        try disk.use { disk throws(FileIOError) in
            disk.counters.directorySyncs += 1
            disk.spend(isSync: true)
            try disk.checkChange(.syncDirectory, path)
            guard let node = disk.find(path), disk.nodes[node].isDirectory else {
                throw disk.failure(.syncDirectory, path, .notFound, "No such file or directory")
            }
            disk.syncNames(of: node)
        }
    }

    /// Returns the space within `capacityBytes`, or nil if there is no limit.
    public func space(at path: String) throws(FileIOError) -> DiskSpace? {
        disk.state.withLock { disk in
            disk.faults.capacityBytes.map {
                DiskSpace(freeBytes: UInt64(max($0 - disk.usedBytes, 0)), totalBytes: UInt64(max($0, 0)))
            }
        }
    }

    /// Locks a folder and leaves a file `LOCK` in it, as the real backends do.
    public func lock(_ path: String) throws(FileIOError) -> any DirectoryLock {
        let file = try open(path + "/LOCK", .createOrOpen)
        let (node, epoch) = try disk.use { disk throws(FileIOError) in
            try disk.check(.lock, file.path)
            guard let node = disk.find(file.path) else {
                throw disk.failure(.lock, file.path, .notFound, "No such file or directory")
            }
            guard !disk.locks.contains(node) else {
                throw disk.failure(.lock, file.path, .locked, "it is held by another user of the simulated disk")
            }
            disk.locks.append(node)
            return (node, disk.epoch)
        }
        return SimulatedLock(file: file, node: node, epoch: epoch, disk: disk)
    }
}

/// Holds the lock file open, so that its node is not reused meanwhile.
private final class SimulatedLock: DirectoryLock {
    private let file: any File
    private let node: Int
    private let epoch: Int
    private let disk: SharedDisk
    private let isReleased = Atomic<Bool>(false)

    init(file: any File, node: Int, epoch: Int, disk: SharedDisk) {
        self.file = file
        self.node = node
        self.epoch = epoch
        self.disk = disk
    }

    deinit { release() }

    func release() {
        if isReleased.exchange(true, ordering: .relaxed) { return }
        disk.state.withLock { disk in
            if disk.epoch == epoch { disk.locks.removeAll { $0 == node } }
        }
    }
}
