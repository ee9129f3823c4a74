// Writes what a journal holds to the logs' files, and removes it. This comes before any log is opened, and may be
// repeated after a crash at any point. A journal that lacks a durable batch is not used at all, because the rest could
// bring back bytes that the lost batch had voided.
package import FileIO

extension LogJournal {
    /// Replays a data folder's journal, if it has one, into its logs, and removes the journal. No node may run there.
    /// - Throws: an error that ``SegmentedLogError/isDamage`` if the journal is missing or damaged. Nothing is changed
    ///   then, and any log may lack entries that were acknowledged.
    /// - Complexity: reads the whole journal, and syncs each file that it names.
    package static func settle(directory: String, fileSystem: any FileSystem) throws(SegmentedLogError) {
        let paths = JournalPaths(directory: directory)
        let files = try JournalReader.writes(at: paths, fileSystem)
        try onDisk { () throws(FileIOError) in
            for (path, runs) in files {
                let file = try fileSystem.open(path, .readWrite)
                for run in runs { try file.write(bytes: run.bytes, at: run.position) }
                try file.sync()
            }
            try paths.remove(fileSystem)
        }
    }

    /// The segment files that ``settle(directory:fileSystem:)`` would change. It only reads, with the same errors.
    package static func unsettledFiles(
        directory: String, fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> [String] {
        var found: [String] = []
        for (path, runs) in try JournalReader.writes(at: JournalPaths(directory: directory), fileSystem) {
            try onDisk { () throws(FileIOError) in
                let file = try fileSystem.open(path, .read)
                for run in runs where try file.read(count: run.bytes.count, at: run.position) != run.bytes {
                    return found.append(path)
                }
            }
        }
        return found
    }

    /// Removes a damaged journal. The caller must first record that every log may have lost entries.
    package static func discard(directory: String, fileSystem: any FileSystem) throws(SegmentedLogError) {
        try onDisk { () throws(FileIOError) in try JournalPaths(directory: directory).remove(fileSystem) }
    }
}

/// Reads and checks the file of a journal.
private struct JournalReader {
    /// Bytes that follow each other in a segment.
    struct Run {
        let position: UInt64
        var bytes: [UInt8]
    }

    private static let readBytes: Int = 1 << 20

    private let file: any File
    private let fileSystem: any FileSystem

    /// Returns the bytes to write to each segment, sorted by path. A segment that is gone held entries that were
    /// deleted.
    static func writes(
        at paths: JournalPaths, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> [(path: String, runs: [Run])] {
        let (file, isExpected) = try onDisk { () throws(FileIOError) in
            let file = try fileSystem.exists(paths.journal) ? try fileSystem.open(paths.journal, .read) : nil
            return (file, try fileSystem.exists(paths.evidence))
        }
        guard let file else {
            if isExpected { throw SegmentedLogError(.incomplete, "the journal is missing", path: paths.journal) }
            return []
        }
        let runs = try JournalReader(file: file, fileSystem: fileSystem).runs()
        var present: [(path: String, runs: [Run])] = []
        for (stem, runs) in runs.sorted(by: { $0.key < $1.key }) {
            let path = paths.root + stem + ".log"
            if try onDisk({ () throws(FileIOError) in try fileSystem.exists(path) }) { present.append((path, runs)) }
        }
        return present
    }

    private func runs() throws(SegmentedLogError) -> [String: [Run]] {
        let (checkpoint, size) = try checkpoint()
        let batches = try batches(from: checkpoint, size: size)
        var runs: [String: [Run]] = [:]
        for (number, batch) in batches.enumerated() {
            let expected = checkpoint.sequence + UInt64(number)
            guard batch.header.sequence == expected else {
                throw damage("batch \(expected) is missing, yet a later one is there", at: batch.position)
            }
            let bytes = try read(min(batch.header.paddedBytes, JournalHeader.batchBytesMax), at: batch.position)
            // The records point into the bytes, and are copied before the closure ends.
            let isWhole: Bool? = bytes.withUnsafeBytes { raw in
                guard let body = batch.header.body(in: raw) else { return false }
                guard let records = JournalRecord.all(in: body) else { return nil }
                for record in records { apply(record, to: &runs) }
                return true
            }
            guard let isWhole else { throw damage("batch \(expected) has a malformed record", at: batch.position) }
            // Batches are written one at a time, so only the last can be torn. That batch was never acknowledged.
            guard isWhole || number == batches.count - 1 else {
                throw damage("batch \(expected) is damaged, yet a later one is there", at: batch.position)
            }
        }
        return runs
    }

    private func apply(_ record: JournalRecord, to runs: inout [String: [Run]]) {
        guard record.kind == .write else {
            for stem in runs.keys.filter({ fileSystem.directory(of: $0) == record.name }) { runs[stem] = nil }
            return
        }
        Self.add(record, to: &runs[record.name, default: []])
    }

    private static func add(_ record: JournalRecord, to runs: inout [Run]) {
        if runs.last.map({ $0.position + UInt64($0.bytes.count) }) != record.position {
            runs.append(Run(position: record.position, bytes: []))
        }
        runs[runs.count - 1].bytes.append(contentsOf: record.bytes)
    }

    /// The newer of the checkpoint blocks, and the size that it gives the file.
    private func checkpoint() throws(SegmentedLogError) -> (header: JournalHeader, size: UInt64) {
        var found: [(header: JournalHeader, size: UInt64)] = []
        for position in [0, JournalHeader.blockBytes] {
            let block = try read(JournalHeader.blockBytes, at: UInt64(position))
            // Only numbers leave the closures.
            guard let header = block.withUnsafeBytes({ JournalHeader($0) }) else { continue }
            guard header.version <= JournalHeader.currentVersion else {
                throw SegmentedLogError(
                    .unsupported, "a newer version wrote the journal; start this node with that version",
                    path: file.path)
            }
            guard header.bodyBytes == 8 else { continue }
            let size: UInt64? = block.withUnsafeBytes { header.body(in: $0)?.number(at: 0) }
            if let size { found.append((header, size)) }
        }
        guard let newest = found.max(by: { $0.header.sequence < $1.header.sequence }) else {
            throw damage("both checkpoint blocks are damaged", at: 0)
        }
        let size = try onDisk { () throws(FileIOError) in try file.size() }
        guard size >= newest.size else {
            throw SegmentedLogError(.incomplete, "the journal has \(size) of \(newest.size) bytes", path: file.path)
        }
        return newest
    }

    /// The headers of all batches that the checkpoint has not voided, in their order.
    private func batches(
        from checkpoint: JournalHeader, size: UInt64
    ) throws(SegmentedLogError) -> [(header: JournalHeader, position: UInt64)] {
        var found: [(header: JournalHeader, position: UInt64)] = []
        for start in stride(from: UInt64(JournalHeader.ringStart), to: size, by: Self.readBytes) {
            try read(Self.readBytes, at: start).withUnsafeBytes { chunk in
                for offset in stride(from: 0, to: chunk.count, by: JournalHeader.blockBytes) {
                    guard let header = JournalHeader(UnsafeRawBufferPointer(rebasing: chunk[offset...])),
                        header.id == checkpoint.id, header.sequence >= checkpoint.sequence
                    else { continue }
                    found.append((header, start + UInt64(offset)))
                }
            }
        }
        return found.sorted { $0.header.sequence < $1.header.sequence }
    }

    private func read(_ count: Int, at position: UInt64) throws(SegmentedLogError) -> [UInt8] {
        try onDisk { () throws(FileIOError) in try file.read(count: count, at: position) }
    }

    private func damage(_ what: String, at position: UInt64) -> SegmentedLogError {
        SegmentedLogError(.corruption, "the journal is damaged: \(what)", path: file.path, offset: position)
    }
}
