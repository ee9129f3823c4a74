// The files of a base in a partition's folder: the manifest `base`, the files `base-<n>` that it names, and `base.new`,
// which the cleaner is writing. Replacing the manifest commits a change; any other file is a leftover. A log that is
// trimmed behind a base looks like one that retention has trimmed, so a file outside the folder records that there is
// a base. All methods block.
package import Cluster
package import FileIO
import SegmentedLog

/// Where a partition's base lives.
package struct BaseFolder: Sendable {
    static let manifestName: String = "base"
    /// The ending of the empty file beside the group's term and vote.
    package static let evidenceEnding: String = "base"

    let path: String
    let fileSystem: any FileSystem
    private let group: GroupID?
    private let evidence: String

    /// - Parameters:
    ///   - group: nil accepts the manifest of any group, and can't write one.
    ///   - members: the group's membership file, beside which the evidence is kept.
    package init(_ path: String, of group: GroupID?, beside members: MembershipFile, on fileSystem: any FileSystem) {
        (self.path, self.group, self.fileSystem) = (path, group, fileSystem)
        let stem = members.path.hasSuffix(".members") ? members.path.dropLast(".members".count) : members.path[...]
        evidence = "\(stem).\(Self.evidenceEnding)"
    }

    var newFile: String { "\(path)/base.new" }

    /// Whether a file of a partition's folder or snapshot belongs to its base.
    static func owns(_ name: String) -> Bool {
        name == manifestName || name.hasPrefix(BaseFile.prefix) || name.hasPrefix("base.")
    }

    /// Reads the manifest and the files' indexes in a folder, and changes nothing. Nil without a manifest.
    func read(in folder: String) throws(SegmentedLogError) -> BaseManifest? {
        guard var manifest = try readManifest(in: folder, on: fileSystem) else { return nil }
        try manifest.openFiles { (file) throws(SegmentedLogError) in try file.opened(in: folder, fileSystem) }
        return manifest
    }

    func readManifest(in folder: String, on fileSystem: any FileSystem) throws(SegmentedLogError) -> BaseManifest? {
        let file = "\(folder)/\(Self.manifestName)"
        let bytes = try onDisk { () throws(FileIOError) in
            try fileSystem.readFile(file, bytesMax: BaseManifest.bytesMax)
        }
        guard let bytes else { return nil }
        guard let manifest = BaseManifest(encoded: bytes, for: group) else {
            throw BaseFile.damage("the list of cleaned records is damaged, or another partition's", file)
        }
        return manifest
    }

    /// Reads the base, and checks it against a log that has these offsets. Changes nothing.
    func read(before log: Range<UInt64>) throws(SegmentedLogError) -> BaseManifest? {
        guard let manifest = try read(in: path) else {
            guard log.lowerBound > 0, try onDisk({ () throws(FileIOError) in try fileSystem.exists(evidence) }) else {
                return nil
            }
            throw SegmentedLogError(
                .incomplete, "the records before offset \(log.lowerBound) were cleaned, and their list is missing",
                path: "\(path)/\(Self.manifestName)")
        }
        guard manifest.end <= log.upperBound, !manifest.holdsOffsets || manifest.end >= log.lowerBound else {
            throw SegmentedLogError(
                .incomplete,
                "the cleaned records end at offset \(manifest.end), yet the log has offsets \(log.lowerBound) to "
                    + "\(log.upperBound): files were deleted or replaced", path: path)
        }
        return manifest
    }

    /// Reads the base of a log that was just opened, and removes what a crash has left.
    func recover(before log: SegmentedLog) throws(SegmentedLogError) -> BaseManifest? {
        let manifest = try read(before: log.firstOffset..<log.nextOffset)
        try onDisk { () throws(FileIOError) in
            // Opening the log has synced the folder, so a power cut can't bring an older manifest back.
            let kept = Set((manifest?.files.map(\.name) ?? []) + [Self.manifestName])
            for name in try fileSystem.list(path) where Self.owns(name) && !kept.contains(name) {
                try fileSystem.remove("\(path)/\(name)")
            }
            try setEvidence(manifest != nil)
        }
        return manifest
    }

    /// Commits a manifest. The files that it names must be durable.
    func store(_ manifest: BaseManifest) throws(FileIOError) {
        try write(manifest, to: path)
        try setEvidence(true)
    }

    func write(_ manifest: BaseManifest, to folder: String) throws(FileIOError) {
        guard let group else { preconditionFailure("only a folder whose group is known is written") }
        try fileSystem.replaceFile("\(folder)/\(Self.manifestName)", with: manifest.encoded(for: group))
    }

    func setEvidence(_ isWanted: Bool) throws(FileIOError) {
        guard try fileSystem.exists(evidence) != isWanted else { return }
        if isWanted { try fileSystem.open(evidence, .create).sync() } else { try fileSystem.remove(evidence) }
        try fileSystem.syncDirectory(fileSystem.directory(of: evidence))
    }

    func createNewFile() throws(FileIOError) -> BaseFileWriter {
        try removeNewFile()
        return BaseFileWriter(try fileSystem.open(newFile, .create), on: fileSystem)
    }

    func removeNewFile() throws(FileIOError) { if try fileSystem.exists(newFile) { try fileSystem.remove(newFile) } }

    /// Gives the new file its name, durably.
    func adoptNewFile(as file: BaseFile) throws(FileIOError) {
        try fileSystem.rename(newFile, to: "\(path)/\(file.name)")
        try fileSystem.syncDirectory(path)
    }

    /// Replaces the base with that of a received snapshot, which may have none. May be repeated.
    func install(from incoming: String) throws(SegmentedLogError) -> BaseManifest? {
        let manifest = try read(in: incoming)
        try onDisk { () throws(FileIOError) in
            let old = try fileSystem.list(path).filter(Self.owns)
            for name in old { try fileSystem.remove("\(path)/\(name)") }
            for file in manifest?.files ?? [] {
                try fileSystem.link("\(incoming)/\(file.name)", to: "\(path)/\(file.name)")
            }
            if !old.isEmpty || manifest != nil { try fileSystem.syncDirectory(path) }
            if let manifest { try store(manifest) } else { try setEvidence(false) }
        }
        return manifest
    }
}
