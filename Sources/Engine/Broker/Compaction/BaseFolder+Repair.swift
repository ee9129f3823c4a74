// Checks and repairs the base of a stopped node. All methods block.
import FileIO
import Records
package import SegmentedLog

extension BaseFolder {
    /// Reads every byte of the base, and checks it against a log that has these offsets. Changes nothing.
    package func verify(before log: Range<UInt64>) throws(SegmentedLogError) {
        for file in try read(before: log)?.files ?? [] {
            var next = file.offsets.lowerBound
            while let last = try file.batches(from: next, bytes: 1 << 20, in: path, fileSystem).last {
                next = last.offsets.upperBound
            }
        }
    }

    /// Records whether the folder has a base, after it has taken the place of another folder.
    package func recordPresence() throws(SegmentedLogError) {
        try onDisk { () throws(FileIOError) in try setEvidence(fileSystem.exists("\(path)/\(Self.manifestName)")) }
    }

    /// Makes a base from the good blocks of a damaged folder, in front of the log that was salvaged from it. The
    /// offsets of lost records become holes.
    /// - Returns: the ranges of offsets whose cleaned records are known to be lost.
    package func salvage(_ damaged: String?, before log: SegmentedLog) throws(SegmentedLogError) -> [Range<UInt64>] {
        let old = damaged.flatMap { try? readManifest(in: $0, on: fileSystem) }
        let names = try onDisk { () throws(FileIOError) in try damaged.map(fileSystem.list) ?? [] }
        var manifest = BaseManifest()
        var lost: [Range<UInt64>] = []
        for name in old?.files.map(\.name) ?? names.filter({ $0.hasPrefix(BaseFile.prefix) }).sorted(by: isEarlier) {
            lost += try copyGoodBlocks(of: name, listed: old?.files.first { $0.name == name }, into: &manifest)
        }
        func isEarlier(_ one: String, _ other: String) -> Bool { firstOffset(of: one) < firstOffset(of: other) }
        func firstOffset(of name: String) -> UInt64 {
            let head = try? fileSystem.open("\(damaged ?? "")/\(name)", .read).read(count: 8, at: 0)
            return head?.reduce(0) { $0 << 8 | UInt64($1) } ?? .max
        }
        func copyGoodBlocks(
            of name: String, listed: BaseFile?, into manifest: inout BaseManifest
        ) throws(SegmentedLogError) -> [Range<UInt64>] {
            guard let file = try? fileSystem.open("\(damaged ?? "")/\(name)", .read),
                let blocks = try? BaseFile.blocks(in: file)
            else { return listed.map { [$0.offsets] } ?? [] }
            return try copy(blocks, of: file, into: &manifest)
        }
        guard old?.holdsOffsets == true || !manifest.files.isEmpty else {
            try onDisk { () throws(FileIOError) in try setEvidence(false) }
            return lost
        }
        let end = max(old?.end ?? 0, manifest.end, log.firstOffset)
        manifest.replace(manifest.end..<end, by: nil, terms: old?.terms ?? [])
        manifest.note(start: old?.start ?? 0, round: CleaningRound())
        manifest.finish(CleaningRound(), time: 0)
        if log.nextOffset < end { try log.reset(to: log.lastIndex + 1, term: max(log.lastTerm, 1), nextOffset: end) }
        try onDisk { () throws(FileIOError) in try store(manifest) }
        return lost
    }

    private func copy(
        _ blocks: [BaseFile.Block], of file: any File, into manifest: inout BaseManifest
    ) throws(SegmentedLogError) -> [Range<UInt64>] {
        var writer = try onDisk { () throws(FileIOError) in try createNewFile() }
        var lost: [Range<UInt64>] = []
        for (position, block) in blocks.enumerated() where block.endOffset > manifest.end {
            guard let batches = try? BaseFile.batches(ofBlocks: position...position, blocks, in: file) else {
                lost.append(max(manifest.end, position == 0 ? 0 : blocks[position - 1].endOffset)..<block.endOffset)
                continue
            }
            for batch in batches where batch.offsets.lowerBound >= manifest.end {
                var tombstone: UInt64?
                SparseRecords(batch)?.visit { entry in
                    if entry.isTombstone { tombstone = entry.offset }
                    return tombstone == nil
                }
                try writer.append(batch, tombstone: tombstone)
            }
        }
        guard let copy = try writer.finish(as: manifest.nextNumber) else { return lost }
        try onDisk { () throws(FileIOError) in try adoptNewFile(as: copy) }
        manifest.replace(copy.offsets, by: copy, terms: [])
        return lost
    }
}
