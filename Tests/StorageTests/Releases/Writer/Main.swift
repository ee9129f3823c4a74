// Writes the stores of `StandaloneHistory` into the folder that is its argument. Scripts/keep-stores compiles it
// against a release's modules; it is no part of the package.
import FileIO
import PosixIO
import Storage

@main
struct Main {
    static func main() throws {
        for history in StandaloneHistory.allCases { try write(history, in: CommandLine.arguments[1]) }
    }

    private static func write(_ history: StandaloneHistory, in folder: String) throws {
        var options = StandaloneOptions()
        options.engine = history.engine
        options.store.hashLog.fileBytes = 16 << 10
        #if HAS_WAL
        options.wal.fileBytes = StandaloneHistory.logFileBytes
        #else
        options.logSegmentBytes = StandaloneHistory.logFileBytes
        #endif
        let path = folder + "/" + history.folder
        var store = try StandaloneStore.open(directory: path, fileSystem: PosixFileSystem(), options: options)
        for number in 1...history.count {
            try store.write(history.batch(number), durability: history.isSynced(number) ? .power : .process)
            if number == history.flushedAfter {
                try store.flush()
                while try store.performMaintenance() {}
            }
            if number == history.reopenedAfter {
                store.close()
                store = try StandaloneStore.open(directory: path, fileSystem: PosixFileSystem(), options: options)
            }
        }
        store.close()
    }
}
