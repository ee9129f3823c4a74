// Writes what a journal holds to the logs' files, and removes it. This comes before any log is opened, and may be
// repeated after a crash at any point. A journal that lacks a durable batch is used only once that loss is recorded.
package import FileIO

extension LogJournal {
    /// Replays a data folder's journal, if it has one, into its logs, and removes the journal. No node may run there.
    /// - Parameters:
    ///   - ends: learns how far each log was replayed.
    ///   - reportTorn: gets a message if the last batch is dropped as a torn write.
    /// - Throws: an error that ``SegmentedLogError/isDamage`` if the journal is missing or damaged. Nothing is changed
    ///   then, and any log may lack entries that were acknowledged.
    /// - Complexity: reads the whole journal, and syncs each file that it names.
    package static func settle(
        directory: String, fileSystem: any FileSystem, ends: ReplayedEnds? = nil,
        reportTorn: (String) -> Void = { _ in }
    ) throws(SegmentedLogError) {
        let paths = JournalPaths(directory: directory)
        let content = try JournalReader.content(at: paths, fileSystem)
        if let damage = content.damage { throw damage }
        if let torn = content.tornBatch { reportTorn(torn) }
        try onDisk { () throws(FileIOError) in
            for (path, runs) in content.files {
                let file = try fileSystem.open(path, .readWrite)
                for run in runs { try file.write(bytes: run.bytes, at: run.position) }
                try file.sync()
                if let last = runs.last { ends?.note(last.bytes, in: fileSystem.directory(of: path)) }
            }
            try paths.remove(fileSystem)
        }
    }

    /// The segment files that ``settle(directory:fileSystem:ends:reportTorn:)`` would change. It only reads, with the
    /// same errors.
    package static func unsettledFiles(
        directory: String, fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> [String] {
        let content = try JournalReader.content(at: JournalPaths(directory: directory), fileSystem)
        if let damage = content.damage { throw damage }
        var found: [String] = []
        for (path, runs) in content.files {
            try onDisk { () throws(FileIOError) in
                let file = try fileSystem.open(path, .read)
                for run in runs where try file.read(count: run.bytes.count, at: run.position) != run.bytes {
                    return found.append(path)
                }
            }
        }
        return found
    }

    /// Replays the intact batches of a damaged journal, for each log up to its first gap, and sets the file aside. The
    /// caller must first record that every log may have lost entries.
    /// - Complexity: also reads each segment that the journal names.
    package static func salvage(
        directory: String, fileSystem: any FileSystem, reportTorn: (String) -> Void = { _ in }
    ) throws(SegmentedLogError) {
        let paths = JournalPaths(directory: directory)
        let content = try JournalReader.content(at: paths, fileSystem)
        if let torn = content.tornBatch { reportTorn(torn) }
        for (path, runs) in content.files {
            let file = try onDisk { () throws(FileIOError) in try fileSystem.open(path, .readWrite) }
            var end: UInt64 = 0
            for run in runs {
                // Frames behind a gap would keep the log from opening.
                var scanner = SegmentScanner(file, from: end, end: run.position)
                while case .frame = try scanner.next() {}
                guard scanner.position == run.position else { break }
                try onDisk { () throws(FileIOError) in try file.write(bytes: run.bytes, at: run.position) }
                end = run.position + UInt64(run.bytes.count)
            }
            try onDisk { () throws(FileIOError) in try file.sync() }
        }
        try onDisk { () throws(FileIOError) in try paths.setAside(fileSystem) }
    }
}
