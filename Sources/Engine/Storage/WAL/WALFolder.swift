// The `wal` folder of a stand-alone store that predates the segmented log. This type only reads. It must refuse a
// folder that detectably lacks records which were acknowledged as durable.
internal import FileIO

/// The chain of files in a `wal` folder.
struct WALFolder {
    let directory: String
    /// The files' numbers, ascending.
    let numbers: [UInt64]
    private let fileSystem: any FileSystem

    private typealias Link = (number: UInt64, preamble: WALPreamble)

    init(_ directory: String, _ fileSystem: any FileSystem) throws(StorageError) {
        self.directory = directory
        self.fileSystem = fileSystem
        let names = try disk { () throws(FileIOError) in try fileSystem.list(directory) }
        numbers = names.compactMap { Self.number(of: $0) }.sorted()
    }

    /// The number in a name of the form `wal-NNNNNN.log`; nil for other names.
    static func number(of name: String) -> UInt64? {
        guard name.hasPrefix("wal-"), name.hasSuffix(".log") else { return nil }
        return UInt64(name.dropFirst(4).dropLast(4)).flatMap { $0 < StorageLimits.countMax ? $0 : nil }
    }

    func path(of number: UInt64) -> String {
        let digits = String(number)
        return directory + "/wal-" + String(repeating: "0", count: max(0, 6 - digits.count)) + digits + ".log"
    }

    /// Reads one file whole, and passes its records to `body`.
    @discardableResult
    func scan(_ number: UInt64, next: WALPreamble? = nil, _ body: WALScan.Body) throws(StorageError) -> WALScan {
        let path = path(of: number)
        return try WALScan(try Self.read(path, fileSystem), number: number, path: path, next: next, body)
    }

    /// Whether no record was ever written to the folder.
    func isUnused() throws(StorageError) -> Bool {
        for number in numbers.reversed() {
            guard let preamble = try preamble(of: number) else { continue }
            guard preamble.firstIndex == 1, try scan(number, { _, _ in }).records == 0 else { return false }
        }
        return true
    }

    /// Passes the records after index `flushed` to `body`, in order, up to a torn write.
    /// - Throws: ``StorageError/corruption(path:position:detail:)`` if durable bytes are damaged, and
    ///   ``StorageError/missingFile(path:)`` if a needed file is gone.
    func replay(after flushed: UInt64, _ body: WALScan.Body) throws(StorageError) {
        var rest = try chain(after: flushed)[...]
        while let link = rest.popFirst() {
            let next = rest.first?.preamble
            let scan = try scan(link.number, next: next) { (index, batch) throws(StorageError) in
                if index > flushed { try body(index, batch) }
            }
            if let next, UInt64(scan.end) < next.previousEnd {
                return try requireNothingDurable(in: rest, after: link.number, tornAt: scan.end)
            }
        }
    }

    /// The files after a torn one are dropped. Throws if they show that the torn part was durable.
    private func requireNothingDurable(
        in later: ArraySlice<Link>, after torn: UInt64, tornAt end: Int
    ) throws(StorageError) {
        for link in later {
            let hasSyncedRecords = try scan(link.number) { _, _ in }.syncedOffset > UInt64(WALPreamble.frameBytes)
            guard !hasSyncedRecords, link.number == later.first?.number || !link.preamble.isPreviousSynced else {
                throw .corruption(
                    path: path(of: torn), position: UInt64(end),
                    detail: "the file ends here, but \(path(of: link.number)) holds records that were durable")
            }
        }
    }

    /// The files from the one that holds index `flushed + 1` on. Each names the one before it.
    private func chain(after flushed: UInt64) throws(StorageError) -> [Link] {
        var found: [Link] = []
        for number in numbers.reversed() {
            guard let preamble = try preamble(of: number) else {
                // Crashes may have interrupted the creation of the newest files.
                if found.isEmpty { continue }
                throw .corruption(path: path(of: number), position: 0, detail: "the preamble is damaged")
            }
            if let next = found.last, next.preamble.previousNumber != number { break }
            found.append((number, preamble))
            if preamble.firstIndex <= flushed + 1 { return found.reversed() }
        }
        if let oldest = found.last { throw .missingFile(path: path(of: oldest.preamble.previousNumber)) }
        // The newest file was never removed, so a store that has flushed must have one.
        guard flushed == 0 else { throw .missingFile(path: path(of: 1) + " or any later file") }
        return []
    }

    /// A larger file is not read, and counts as damaged. The limit is 64 times the default size of these files.
    private static let fileBytesMax: UInt64 = 4 << 30

    /// Reads one whole file.
    static func read(_ path: String, _ fileSystem: any FileSystem) throws(StorageError) -> [UInt8] {
        let file = try StorageInspection.open(path, fileSystem)
        let size = try disk { () throws(FileIOError) in try file.size() }
        guard size <= fileBytesMax else {
            throw .corruption(path: path, position: 0, detail: "its \(size) bytes are too many for a write-ahead log")
        }
        return try disk { () throws(FileIOError) in try file.read(count: Int(size), at: 0) }
    }

    /// Returns nil if the creation of the file was interrupted.
    private func preamble(of number: UInt64) throws(StorageError) -> WALPreamble? {
        let path = path(of: number)
        let head = try disk { () throws(FileIOError) in
            try fileSystem.open(path, .read).read(count: WALPreamble.frameBytes, at: 0)
        }
        if let preamble = try WALScan(head, number: number, path: path, { _, _ in }).preamble { return preamble }
        // Only the rest of the file can tell an interrupted creation from damage.
        return try scan(number) { _, _ in }.preamble
    }
}
