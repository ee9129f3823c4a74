// While a damaged replica is rebuilt, its old folder is renamed to a name that no topic can have, and kept for a
// repair. The newest copy has the highest number. Only a few are kept, so that repeated damage can't fill the disk.
import Base
public import FileIO

/// Sets the folders of damaged replicas aside.
public enum DamagedFolder {
    /// The most copies of one folder that are kept.
    public static let copiesMax = 3
    private static let infix = "~damaged-"
    /// The longest file name on Linux. The name of a partition's folder may need 253 bytes.
    private static let nameBytesMax = 255

    /// Returns whether `name` belongs to a folder that was set aside.
    public static func isName(_ name: String) -> Bool { name.contains(infix) }

    /// The folder's path followed by the copy's number. If the name gets too long, a checksum replaces its end.
    private static func path(ofCopy number: Int, of folder: String) -> String {
        let suffix = "\(infix)\(number)"
        var name = Array(folder.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed())
        guard name.count + suffix.utf8.count > nameBytesMax else { return folder + suffix }
        let parent = folder.utf8.dropLast(name.count)
        let checksum = "~" + String(name[...].checksum(), radix: 16)
        name.removeLast(name.count + checksum.utf8.count + suffix.utf8.count - nameBytesMax)
        return String(decoding: Array(parent) + name, as: UTF8.self) + checksum + suffix
    }

    /// The numbers of a folder's copies, ascending.
    private static func numbers(of folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> [Int] {
        let parent = fileSystem.directory(of: folder)
        guard try fileSystem.exists(parent) else { return [] }
        return try fileSystem.list(parent).filter(isName).compactMap { name in
            guard let number = name.split(separator: "-").last.flatMap({ UInt32($0) }) else { return nil }
            return path(ofCopy: Int(number), of: folder).split(separator: "/").last == name[...] ? Int(number) : nil
        }.sorted()
    }

    /// The paths of a folder's copies, the newest first.
    package static func copies(of folder: String, fileSystem: any FileSystem) throws(FileIOError) -> [String] {
        try numbers(of: folder, fileSystem).reversed().map { path(ofCopy: $0, of: folder) }
    }

    /// Renames a folder to free its path, and removes the oldest copy if there are then too many. The change is durable
    /// on return.
    /// - Returns: the new path; nil if the folder is missing.
    public static func setAside(_ folder: String, fileSystem: any FileSystem) throws(SegmentedLogError) -> String? {
        try onDisk { () throws(FileIOError) in
            guard try fileSystem.exists(folder) else { return nil }
            let older = try numbers(of: folder, fileSystem)
            let kept = path(ofCopy: (older.last ?? 0) + 1, of: folder)
            try fileSystem.rename(folder, to: kept)
            for number in older.dropLast(copiesMax - 1) { try fileSystem.removeTree(path(ofCopy: number, of: folder)) }
            try fileSystem.syncDirectory(fileSystem.directory(of: folder))
            return kept
        }
    }

    /// Removes the copies of a folder. Returns whether there were any.
    package static func removeCopies(of folder: String, fileSystem: any FileSystem) throws(FileIOError) -> Bool {
        let copies = try Self.copies(of: folder, fileSystem: fileSystem)
        for copy in copies.reversed() { try fileSystem.removeTree(copy) }
        return !copies.isEmpty
    }

    /// Sets an existing folder aside for an operator, and removes nothing: fails if the most copies exist already.
    /// - Returns: the new path.
    public static func keep(_ folder: String, fileSystem: any FileSystem) throws(SegmentedLogError) -> String {
        try checkCopies(of: folder, fileSystem: fileSystem)
        guard let kept = try setAside(folder, fileSystem: fileSystem) else {
            throw SegmentedLogError(.incomplete, "it is missing", path: folder)
        }
        return kept
    }

    /// Throws if the most copies of a folder exist already.
    package static func checkCopies(of folder: String, fileSystem: any FileSystem) throws(SegmentedLogError) {
        let copies = try onDisk { () throws(FileIOError) in try Self.copies(of: folder, fileSystem: fileSystem) }
        if copies.count >= copiesMax, let oldest = copies.last {
            throw SegmentedLogError(
                .incomplete,
                "\(copies.count) damaged copies are kept beside this folder: move the oldest, \(oldest), out of the "
                    + "data folder, and try again",
                path: folder)
        }
    }
}
