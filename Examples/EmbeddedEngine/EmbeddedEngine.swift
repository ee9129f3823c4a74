// The engine without a server: a key-value store and a log in a folder. Each run adds to the data of the last one.
//
//     swift run EmbeddedEngine /tmp/embedded
import FileIO
import PosixIO
import SegmentedLog
import Storage

@main
struct EmbeddedEngine {
    static func main() throws {
        let folder = CommandLine.arguments.dropFirst().first ?? "/tmp/embedded"
        let fileSystem = PosixFileSystem()
        try storeKeys(in: folder + "/keys", fileSystem)
        try logEvents(in: folder + "/events", fileSystem)
    }

    /// Writes two keys atomically and reads them back.
    static func storeKeys(in folder: String, _ fileSystem: any FileSystem) throws {
        let store = try StandaloneStore.open(directory: folder, fileSystem: fileSystem, options: StandaloneOptions())
        defer { store.close() }

        var batch = WriteBatch()
        try batch.put(key: Array("user/1".utf8), value: Array("ada".utf8))
        try batch.put(key: Array("user/2".utf8), value: Array("grace".utf8))
        try store.write(batch, durability: .power)

        if let name = try store.get(Array("user/1".utf8)) { print(String(decoding: name, as: UTF8.self)) }
        // "0" is the byte after "/", so this range holds all keys that begin with "user/".
        let users = try store.scan(from: Array("user/".utf8), to: Array("user0".utf8), limit: 100)
        print("\(users.count) users")

        while try store.performMaintenance() {}
    }

    /// Appends one entry and prints the whole log.
    static func logEvents(in folder: String, _ fileSystem: any FileSystem) throws {
        let log = try SegmentedLog.open(directory: folder, fileSystem: fileSystem)
        if let tail = log.recovery.tornTail { print(tail) }

        var batch = FrameBatch()
        batch.append(
            kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 1,
            payload: Array("ada signed in".utf8))
        try log.append(batch, durability: .power)

        var next = log.firstIndex
        while next <= log.lastIndex {
            let frames = try log.read(from: next, through: log.lastIndex, maxBytes: 1 << 20)
            for (position, header) in frames.headers.enumerated() {
                print("\(header.index): \(String(decoding: frames.payload(position), as: UTF8.self))")
            }
            next = frames.lastIndex + 1
        }

        try log.markEnd()
    }
}
