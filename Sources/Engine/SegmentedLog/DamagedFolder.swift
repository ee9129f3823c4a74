// While a damaged replica is rebuilt, its old folder is renamed to a name that no topic can have, and kept for
// diagnosis. Only a few copies are kept, so that repeated damage can't fill the disk.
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

    /// Renames a folder to free its path. The change is durable on return.
    /// - Returns: the new path; nil if the folder is missing, or was removed because the most copies exist already.
    public static func setAside(_ folder: String, fileSystem: any FileSystem) throws(SegmentedLogError) -> String? {
        try onDisk { () throws(FileIOError) in
            guard try fileSystem.exists(folder) else { return nil }
            var kept: String?
            for number in 1...copiesMax where kept == nil {
                let name = path(ofCopy: number, of: folder)
                if try fileSystem.exists(name) { continue }
                try fileSystem.rename(folder, to: name)
                kept = name
            }
            if kept == nil { try fileSystem.removeTree(folder) }
            try fileSystem.syncDirectory(fileSystem.directory(of: folder))
            return kept
        }
    }

    /// Removes the copies of a folder. Returns whether there were any.
    package static func removeCopies(of folder: String, fileSystem: any FileSystem) throws(FileIOError) -> Bool {
        var wereAny = false
        for number in 1...copiesMax where try fileSystem.exists(path(ofCopy: number, of: folder)) {
            try fileSystem.removeTree(path(ofCopy: number, of: folder))
            wereAny = true
        }
        return wereAny
    }

    /// Sets an existing folder aside for an operator, and never removes it: fails if the most copies exist already.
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
        let isFree = try onDisk { () throws(FileIOError) in
            for number in 1...copiesMax where try !fileSystem.exists(path(ofCopy: number, of: folder)) { return true }
            return false
        }
        guard isFree else {
            throw SegmentedLogError(
                .incomplete,
                "\(copiesMax) damaged copies are kept beside this folder (\(infix)1 and so on): move one elsewhere, "
                    + "and try again",
                path: folder)
        }
    }
}
