// Delays or fails calls on a real disk, chosen by count or by seed. The wrapped backend performs the calls that don't
// fail, one after another.
import Base
import FileIO
import Glibc
import Synchronization

/// Decides for each call whether the fault strikes it. One for a whole disk, shared by its files.
final class FaultClock: Sendable {
    private struct State {
        var random: SeededRandom
        var calls: UInt64 = 0
        var syncs: UInt64 = 0
        var writtenBytes: UInt64 = 0
    }

    private enum Strike {
        case delay(nanoseconds: UInt64)
        case failure(FileIOError.Reason)
    }

    private let fault: DiskFault
    private let state: Mutex<State>
    private let control: DiskControl?
    private static let stallOneIn = 256

    init(_ fault: DiskFault, folder: String, seed: UInt64) {
        self.fault = fault
        control = fault.kind == .control ? DiskControl(path: folder + "/" + DiskControl.fileName) : nil
        state = Mutex(State(random: SeededRandom(seed: seed)))
    }

    /// Runs before each call except `space` and `map`, and sleeps or throws if the fault strikes.
    /// - Parameters:
    ///   - bytes: the disk space that the call uses.
    ///   - isSync: whether the call promises durability.
    func pass(
        _ operation: FileIOError.Operation, _ path: String, bytes: UInt64 = 0, isSync: Bool = false
    ) throws(FileIOError) {
        let isChange = bytes > 0 || isSync
        if isChange, let control, control.obey() == .full, bytes > 0 {
            throw FileIOError(
                operation: operation, path: path, reason: .noSpace,
                detail: "injected fault: the file \(DiskControl.fileName) says full")
        }
        let strike = state.withLock { state -> Strike? in
            state.calls += 1
            state.writtenBytes += bytes
            if isSync { state.syncs += 1 }
            switch fault.kind {
            case .stall where isChange && state.random.chance(1, in: Self.stallOneIn):
                return .delay(nanoseconds: fault.amount * 1_000_000)
            case .slow where isSync:
                return .delay(nanoseconds: UInt64(state.random.below(Int(fault.amount * 1_000_000))))
            case .full where bytes > 0 && state.writtenBytes > fault.amount << 20: return .failure(.noSpace)
            case .error where state.calls >= fault.amount: return .failure(.device)
            case .syncFailure where isSync && state.syncs == fault.amount: return .failure(.device)
            default: return nil
            }
        }
        switch strike {
        case nil: return
        case .delay(let nanoseconds): Self.sleep(nanoseconds)
        case .failure(let reason):
            throw FileIOError(
                operation: operation, path: path, reason: reason, detail: "injected fault: \(fault)")
        }
    }

    /// The free space to report: none while the control file says `low`.
    func pass(_ space: DiskSpace?) -> DiskSpace? {
        guard let space, let control, control.isNearlyFull else { return space }
        return DiskSpace(freeBytes: 0, totalBytes: space.totalBytes)
    }

    private static func sleep(_ nanoseconds: UInt64) {
        var rest = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
        var left = timespec()
        while nanosleep(&rest, &left) != 0, errno == EINTR { rest = left }
    }
}

final class FaultyFileSystem: FileSystem {
    private let base: any FileSystem
    private let clock: FaultClock

    init(_ base: any FileSystem, _ clock: FaultClock) {
        self.base = base
        self.clock = clock
    }

    var powerCycle: UInt64 { base.powerCycle }
    var batchesGain: Bool { base.batchesGain }

    /// Each operation meets its faults, and those that pass stay a batch.
    func perform(_ operations: inout [FileOperation]) {
        var (passed, places): ([FileOperation], [Int]) = ([], [])
        for (place, operation) in operations.enumerated() {
            do throws(FileIOError) {
                let file = try (operation.file as? FaultyFile)?.admit(operation.kind) ?? operation.file
                passed.append(FileOperation(file, operation.kind))
                places.append(place)
            } catch {
                operations[place].outcome = .failure(error)
            }
        }
        base.perform(&passed)
        for (place, operation) in zip(places, passed) { operations[place].outcome = operation.outcome }
    }

    func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        try clock.pass(.open, path)
        return FaultyFile(try base.open(path, mode, caching), clock)
    }

    func createDirectory(_ path: String) throws(FileIOError) {
        try clock.pass(.createDirectory, path)
        try base.createDirectory(path)
    }

    func list(_ path: String) throws(FileIOError) -> [String] {
        try clock.pass(.list, path)
        return try base.list(path)
    }

    func exists(_ path: String) throws(FileIOError) -> Bool {
        try clock.pass(.exists, path)
        return try base.exists(path)
    }

    func rename(_ source: String, to destination: String) throws(FileIOError) {
        try clock.pass(.rename, source)
        try base.rename(source, to: destination)
    }

    func link(_ source: String, to destination: String) throws(FileIOError) {
        try clock.pass(.link, source)
        try base.link(source, to: destination)
    }

    func remove(_ path: String) throws(FileIOError) {
        try clock.pass(.remove, path)
        try base.remove(path)
    }

    func removeTree(_ path: String) throws(FileIOError) {
        try clock.pass(.remove, path)
        try base.removeTree(path)
    }

    func syncDirectory(_ path: String) throws(FileIOError) {
        try clock.pass(.syncDirectory, path, isSync: true)
        try base.syncDirectory(path)
    }

    func space(at path: String) throws(FileIOError) -> DiskSpace? { clock.pass(try base.space(at: path)) }

    func lock(_ path: String) throws(FileIOError) -> any DirectoryLock {
        try clock.pass(.lock, path)
        return try base.lock(path)
    }
}

/// Offers no mapping, because a store to memory can't be delayed or failed.
final class FaultyFile: File {
    private let base: any File
    private let clock: FaultClock

    init(_ base: any File, _ clock: FaultClock) {
        self.base = base
        self.clock = clock
    }

    var path: String { base.path }

    func size() throws(FileIOError) -> UInt64 {
        try clock.pass(.size, path)
        return try base.size()
    }

    /// Delays or fails an operation, and returns the file on which to perform it.
    fileprivate func admit(_ kind: FileOperation.Kind) throws(FileIOError) -> any File {
        switch kind {
        case .read: try clock.pass(.read, path)
        case .write(let buffers, _, let durability):
            let bytes = buffers.reduce(0) { $0 + $1.count }
            try clock.pass(.write, path, bytes: UInt64(bytes), isSync: durability == .power)
        case .sync: try clock.pass(.sync, path, isSync: true)
        }
        return base
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        try admit(.read(into: buffer, at: position)).read(into: buffer, at: position)
    }

    func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError) {
        try admit(.write(buffers, at: position, durability: durability))
            .write(buffers, at: position, durability: durability)
    }

    func sync() throws(FileIOError) { try admit(.sync).sync() }

    func dropFromCache(_ range: Range<UInt64>) { base.dropFromCache(range) }
    func isCached(_ range: Range<UInt64>) -> Bool { base.isCached(range) }
    func bypassingCache() -> (any File)? { base.bypassingCache().map { FaultyFile($0, clock) } }

    func truncate(to size: UInt64) throws(FileIOError) {
        try clock.pass(.truncate, path)
        try base.truncate(to: size)
    }

    func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) {
        try clock.pass(.zeroFill, path, bytes: count)
        try base.zeroFill(at: position, count: count)
    }

    func reserve(at position: UInt64, count: UInt64) throws(FileIOError) {
        try clock.pass(.reserve, path, bytes: count)
        try base.reserve(at: position, count: count)
    }
}
