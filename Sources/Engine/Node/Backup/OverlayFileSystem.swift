// A view of a disk that keeps all changes in memory. Logs and stores write when they are opened, so a tool that must
// leave a data folder as it is opens them through this view. It never writes to the disk below, and takes no lock
// there. Its memory grows with the bytes that differ from that disk. A sector that the device can't read twice in a row
// reads as zeros, so that it fails its checksum like any other damage. Blocks.
package import FileIO
import Synchronization

/// Reads another file system, and shows its own changes on top of it. It has no links, and moves or removes no folders.
package final class OverlayFileSystem: FileSystem {
    private enum Entry {
        case file(OverlayContent)
        case directory
        case removed
    }

    private final class NoLock: DirectoryLock {
        func release() {}
    }

    private let base: any FileSystem
    /// The names that were opened, created or removed, by their folder.
    private let entries: Mutex<[[Substring]: [Substring: Entry]]> = Mutex([:])

    private let unreadable: UnreadableSectors = UnreadableSectors()

    /// Whether a read has met a sector that the device can't read.
    package var hasMetBadSector: Bool { unreadable.wereMet.load(ordering: .relaxed) }

    /// - Parameter base: must not change while the view is in use.
    package init(over base: any FileSystem) { self.base = base }

    package func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        let isThere = try exists(path)
        if isThere, mode == .create { throw Self.failure(.open, path, .alreadyExists, "it exists") }
        if !isThere, mode == .read || mode == .readWrite { throw Self.failure(.open, path, .notFound, "it is missing") }
        let content = isThere ? try content(of: path) : OverlayContent(origin: nil, size: 0)
        self[path] = .file(content)
        // Only an open file holds a descriptor, because a node may have more logs than descriptors.
        let origin = try content.origin.map { origin throws(FileIOError) in
            OriginFile(file: try base.open(origin, .read), unreadable: unreadable)
        }
        return OverlayFile(path: path, content: content, origin: origin)
    }

    package func exists(_ path: String) throws(FileIOError) -> Bool {
        switch self[path] {
        case .file, .directory: true
        case .removed: false
        case nil: try base.exists(path)
        }
    }

    package func list(_ path: String) throws(FileIOError) -> [String] {
        var names: Set<String> = []
        if self[path] == nil { names = Set(try base.list(path)) }
        for (name, entry) in entries.withLock({ $0[Self.components(of: path)] ?? [:] }) {
            if case .removed = entry { names.remove(String(name)) } else { names.insert(String(name)) }
        }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    package func createDirectory(_ path: String) throws(FileIOError) {
        guard try !exists(path) else { return }
        if path.contains("/") { try createDirectory(directory(of: path)) }
        self[path] = .directory
    }

    package func rename(_ source: String, to destination: String) throws(FileIOError) {
        let content = try content(of: source)
        self[source] = .removed
        self[destination] = .file(content)
    }

    package func remove(_ path: String) throws(FileIOError) {
        guard try exists(path) else { throw Self.failure(.remove, path, .notFound, "it is missing") }
        self[path] = .removed
    }

    package func link(_ source: String, to destination: String) throws(FileIOError) {
        throw Self.failure(.link, destination, .other, "a preview makes no links")
    }

    package func removeTree(_ path: String) throws(FileIOError) {
        if try exists(path) { throw Self.failure(.remove, path, .other, "a preview removes no folders") }
    }

    package func syncDirectory(_ path: String) {}

    package func lock(_ path: String) -> any DirectoryLock { NoLock() }

    private func content(of path: String) throws(FileIOError) -> OverlayContent {
        switch self[path] {
        case .file(let content): content
        case .directory, .removed: throw Self.failure(.open, path, .notFound, "it is no file")
        case nil: OverlayContent(origin: path, size: try base.open(path, .read).size())
        }
    }

    private subscript(path: String) -> Entry? {
        get {
            var folder = Self.components(of: path)
            let name = folder.popLast() ?? ""
            return entries.withLock { $0[folder]?[name] }
        }
        set {
            var folder = Self.components(of: path)
            let name = folder.popLast() ?? ""
            entries.withLock { $0[folder, default: [:]][name] = newValue }
        }
    }

    /// The same for all spellings of a path, such as `data//node` and `./data/node`.
    private static func components(of path: String) -> [Substring] {
        (path.hasPrefix("/") ? ["/"] : []) + path.split(separator: "/").filter { $0 != "." }
    }

    private static func failure(
        _ operation: FileIOError.Operation, _ path: String, _ reason: FileIOError.Reason, _ detail: String
    ) -> FileIOError {
        FileIOError(operation: operation, path: path, reason: reason, detail: detail)
    }
}

private final class UnreadableSectors: Sendable {
    let wereMet: Atomic<Bool> = Atomic(false)
}

/// A file on the disk below.
private struct OriginFile: Sendable {
    let file: any File
    let unreadable: UnreadableSectors

    /// Reads bytes that lie inside the file. After an error of the device, reads them again sector by sector.
    func read(count: Int, at position: UInt64) throws(FileIOError) -> [UInt8] {
        if let bytes = try attempt(count: count, at: position) { return bytes }
        let sector = FileCaching.alignmentBytes
        var bytes: [UInt8] = []
        while bytes.count < count {
            let start = position + UInt64(bytes.count)
            let wanted = min(count - bytes.count, sector - Int(start % UInt64(sector)))
            let found = try attempt(count: wanted, at: start)
            if found == nil { unreadable.wereMet.store(true, ordering: .relaxed) }
            bytes += (found ?? []) + repeatElement(0, count: wanted - (found?.count ?? 0))
        }
        return bytes
    }

    private func attempt(count: Int, at position: UInt64) throws(FileIOError) -> [UInt8]? {
        do throws(FileIOError) {
            return try file.read(count: count, at: position)
        } catch {
            guard error.reason == .device else { throw error }
            return nil
        }
    }
}

/// The bytes of one file: changed pages, over the start of a file on the disk, over zeros.
private final class OverlayContent: Sendable {
    private static let pageBytes: UInt64 = 4096

    private struct State {
        var size: UInt64
        /// How many bytes of the origin no truncation has cut off.
        var originBytes: UInt64
        /// Whole pages, by their position. Their bytes beyond `size` are zeros.
        var pages: [UInt64: [UInt8]] = [:]

        func page(at start: UInt64, _ origin: OriginFile?) throws(FileIOError) -> [UInt8] {
            if let page = pages[start] { return page }
            var page: [UInt8] = []
            if let origin, start < originBytes {
                page = try origin.read(count: Int(min(pageBytes, originBytes - start)), at: start)
            }
            return page + repeatElement(0, count: Int(pageBytes) - page.count)
        }
    }

    /// The path of the file on the disk; nil for a new file.
    let origin: String?
    private let state: Mutex<State>

    init(origin: String?, size: UInt64) {
        self.origin = origin
        state = Mutex(State(size: size, originBytes: size))
    }

    var size: UInt64 { state.withLock { $0.size } }

    func read(count: Int, at position: UInt64, _ origin: OriginFile?) throws(FileIOError) -> [UInt8] {
        let state = state.withLock { $0 }
        let end = min(position + UInt64(count), state.size)
        guard position < end else { return [] }
        var bytes: [UInt8] = []
        if let origin, position < state.originBytes {
            bytes = try origin.read(count: Int(min(end, state.originBytes) - position), at: position)
        }
        bytes += repeatElement(0, count: Int(end - position) - bytes.count)
        for (start, inPage, inBytes) in Self.parts(of: position..<end) {
            if let page = state.pages[start] { bytes[inBytes] = page[inPage] }
        }
        return bytes
    }

    func write(_ bytes: [UInt8], at position: UInt64, _ origin: OriginFile?) throws(FileIOError) {
        guard !bytes.isEmpty else { return }
        let end = position + UInt64(bytes.count)
        try state.withLock { state throws(FileIOError) in
            for (start, inPage, inBytes) in Self.parts(of: position..<end) {
                var page = try state.page(at: start, origin)
                // A log that is opened writes its newest bytes again.
                guard page[inPage] != bytes[inBytes] else { continue }
                page[inPage] = bytes[inBytes]
                state.pages[start] = page
            }
            state.size = max(state.size, end)
        }
    }

    func resize(to size: UInt64) {
        state.withLock { state in
            state.size = size
            state.originBytes = min(state.originBytes, size)
            state.pages = state.pages.filter { $0.key < size }
            let kept = Int(size % Self.pageBytes)
            state.pages[size - UInt64(kept)]?.replaceSubrange(
                kept..., with: repeatElement(0, count: Int(Self.pageBytes) - kept))
        }
    }

    /// Splits a range of the file at the borders of the pages.
    /// - Returns: each page's position, and the part's place in that page and in the range.
    private static func parts(of range: Range<UInt64>) -> [(UInt64, Range<Int>, Range<Int>)] {
        let first = range.lowerBound
        return stride(from: first - first % pageBytes, to: range.upperBound, by: Int(pageBytes)).map { start in
            let (low, high) = (max(start, first), min(start + pageBytes, range.upperBound))
            return (start, Int(low - start)..<Int(high - start), Int(low - first)..<Int(high - first))
        }
    }
}

private final class OverlayFile: File {
    private static let zeroBytesMax: UInt64 = 1 << 20

    let path: String
    private let content: OverlayContent
    /// The content's file on the disk, open only for reading.
    private let origin: OriginFile?

    init(path: String, content: OverlayContent, origin: OriginFile?) {
        self.path = path
        self.content = content
        self.origin = origin
    }

    func size() -> UInt64 { content.size }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        let bytes = try content.read(count: buffer.count, at: position, origin)
        // Unsafe: there are at most as many bytes as the buffer holds, and they are copied during the call.
        bytes.withUnsafeBytes { buffer.copyMemory(from: $0) }
        return bytes.count
    }

    func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError) {
        var bytes: [UInt8] = []
        for buffer in buffers { bytes.append(contentsOf: buffer) }
        try content.write(bytes, at: position, origin)
    }

    func sync() {}

    func truncate(to size: UInt64) { content.resize(to: size) }

    func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) {
        let end = position + count
        for start in stride(from: position, to: end, by: Int(Self.zeroBytesMax)) {
            let zeros = [UInt8](repeating: 0, count: Int(min(Self.zeroBytesMax, end - start)))
            try content.write(zeros, at: start, origin)
        }
    }

    func reserve(at position: UInt64, count: UInt64) { content.resize(to: max(content.size, position + count)) }
}
