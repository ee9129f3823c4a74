// A small file beside the segments that names the log's group. Young logs look alike, so without it a folder restored
// to the wrong place would be served as another topic. It only guards against operator mistakes: a file that is
// missing, incomplete or has a flipped bit outside the group's number is rewritten. Blocks.
import Cluster
import FileIO
import SegmentedLog

/// The file `owner` in a log's folder: one line, `strata log of <name> group <number> cluster <id>`.
struct LogOwner {
    private static let fileName = "owner"

    /// The partition's name, such as `events-3`.
    var title: String
    var group: GroupID
    var cluster: String

    private static let bytesMax: Int = 4096

    private var line: String { "strata log of \(title) group \(group.rawValue) cluster \(cluster)\n" }

    /// Returns an error message if the folder's owner file names another group or cluster.
    func problem(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> String? {
        guard let found = try Self.line(in: folder, fileSystem), !isNamed(by: found) else { return nil }
        let named = String(decoding: found.dropFirst("strata ".count).dropLast(), as: UTF8.self)
        return "its folder \(folder) holds the \(named): move each log back to its own folder"
    }

    /// Whether a line is this one, but for a flipped bit. Only the groups' numbers of two logs can be that close.
    private func isNamed(by found: [UInt8]) -> Bool {
        let own = Array(line.utf8)
        let flips = zip(own, found).reduce(0) { $0 + ($1.0 ^ $1.1).nonzeroBitCount }
        return own.count == found.count && flips <= 1 && LogOwner(line: found)?.group ?? group == group
    }

    /// Reads a folder's owner file; nil if it is missing or malformed.
    static func read(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> LogOwner? {
        try line(in: folder, fileSystem).flatMap(LogOwner.init(line:))
    }

    /// Nil if the file is missing or incomplete. It is not synced, so a power cut may leave zeros anywhere in it.
    private static func line(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> [UInt8]? {
        guard let bytes = try fileSystem.readFile("\(folder)/\(fileName)", bytesMax: bytesMax), !bytes.contains(0)
        else { return nil }
        return bytes.starts(with: "strata log of ".utf8) && bytes.last == UInt8(ascii: "\n") ? bytes : nil
    }

    /// Writes the owner file; durable on return.
    func store(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) {
        try fileSystem.replaceFile("\(folder)/\(Self.fileName)", with: Array(line.utf8))
    }

    /// Makes a folder's owner file durable, if it has one.
    static func sync(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) {
        guard try fileSystem.exists("\(folder)/\(fileName)") else { return }
        try fileSystem.open("\(folder)/\(fileName)", .readWrite).sync()
    }

    /// Removes a folder's owner file; durable on return.
    static func remove(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) {
        guard try fileSystem.exists("\(folder)/\(fileName)") else { return }
        try fileSystem.remove("\(folder)/\(fileName)")
        try fileSystem.syncDirectory(folder)
    }

    /// Writes the owner file unless it is already correct.
    func note(in folder: String, _ fileSystem: any FileSystem) throws(FileIOError) {
        let path = "\(folder)/\(Self.fileName)"
        let bytes = Array(line.utf8)
        guard try fileSystem.readFile(path, bytesMax: Self.bytesMax) != bytes else { return }
        let file = try fileSystem.open(path, .createOrOpen)
        try file.truncate(to: 0)
        try file.write(bytes: bytes, at: 0)
    }
}

extension LogOwner {
    /// Nil if the line is malformed.
    fileprivate init?(line: [UInt8]) {
        let words = String(decoding: line, as: UTF8.self).split(whereSeparator: \.isWhitespace).map(String.init)
        guard words.count == 8, let group = UInt64(words[5]) else { return nil }
        self.init(title: words[3], group: GroupID(rawValue: group), cluster: words[7])
    }
}
