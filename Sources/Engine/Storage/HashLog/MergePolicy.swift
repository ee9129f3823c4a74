// Files are merged when they are mostly dead, or small. After many deletes that would leave two things behind: the
// active file, and deletes that an older, mostly live file keeps in force. So each has a rule of its own.
internal import FileIO

/// Chooses the files that a hash log merges. It does no I/O, and expects the files in the order of their numbers.
struct MergePolicy {
    let options: HashLogOptions
    /// Nil if the disk has no limit.
    let space: DiskSpace?

    /// The fewest bytes of deletes that start a merge. Fewer wait until a file is merged for its share of dead bytes.
    static let deletedBytesMin: UInt64 = 64 << 10
    /// Live bytes that may be copied for each byte of deletes that is dropped.
    static let copiesPerDelete: UInt64 = 4
    /// On a tight disk, a file with this share of dead bytes is merged.
    private static let deadShareWhileTight: Double = 1.0 / 32
    private static let victimsMax: Int = 16

    /// The share of dead bytes from which a file is merged.
    private var deadShareMin: Double {
        space?.isTight == true ? min(options.mergeDeadShare, Self.deadShareWhileTight) : options.mergeDeadShare
    }

    /// The files that are worth merging into one, as far as the disk has space for that one.
    func victims(among files: [FileState]) -> [UInt32] {
        let scratch = space?.scratchBytes ?? .max
        let settled = files.filter { $0.phase == .settled }
        // Merged files span sequences that other files have too, so a delete may be older than the oldest file's end
        // and still hide something elsewhere. Counting it as dead would copy the same file for ever.
        let bases = files.map(\.data.baseSequence).sorted()
        func kept(_ file: FileState) -> UInt64 {
            let isFirst = file.data.baseSequence == bases.first
            let isAlone = isFirst && (bases.count < 2 || file.sequenceMax < bases[1])
            return file.liveBytes + (isAlone ? 0 : file.tombstoneBytes)
        }
        func deadShare(_ file: FileState) -> Double {
            let all = file.bytes - UInt64(DataFile.headerBytes)
            return all == 0 ? 1 : 1 - Double(min(kept(file), all)) / Double(all)
        }
        let dead = settled.filter { deadShare($0) >= deadShareMin && kept($0) <= scratch }
            .sorted { (deadShare($0), $1.number) > (deadShare($1), $0.number) }
        let small = settled.filter { file in
            file.bytes < UInt64(options.fileBytes / 8) && !dead.contains { $0.number == file.number }
        }
        guard !dead.isEmpty || small.count > 1 else { return [] }
        var victims: [UInt32] = []
        var bytes: UInt64 = 0
        var (low, high) = (UInt64.max, UInt64(0))
        for file in dead + small where victims.count < Self.victimsMax && bytes + kept(file) <= scratch {
            let span = (min(low, file.data.baseSequence), max(high, file.sequenceMax))
            if !victims.isEmpty, bytes + kept(file) > UInt64(options.fileBytes) || span.1 - span.0 >= 1 << 32 {
                continue
            }
            bytes += kept(file)
            (low, high) = span
            victims.append(file.number)
        }
        // One small file alone would be copied again and again.
        return dead.isEmpty && victims.count < 2 ? [] : victims
    }

    /// Whether the active file is dead enough to be sealed early, so that it can be merged.
    func isWorthSealing(_ file: FileState) -> Bool {
        let dead = file.bytes - file.liveBytes
        return (file.tombstoneBytes > 0 || space?.isTight == true) && dead >= Self.deletedBytesMin
            && Double(dead) >= deadShareMin * Double(file.bytes)
    }

    /// The next file to merge so that deletes can be dropped; nil if they are too few.
    ///
    /// The goal is the file with the most deletes. Each file that may hold records that these deletes hide is merged
    /// first, once.
    static func fileToPurge(among files: [FileState]) -> FileState? {
        let settled = files.filter { $0.phase == .settled }
        let deletes = settled.reduce(0) { $0 + $1.tombstoneBytes }
        let live = settled.reduce(0) { $0 + $1.liveBytes }
        guard deletes >= Self.deletedBytesMin, deletes * Self.copiesPerDelete >= live,
            let goal = settled.max(by: { $0.tombstoneBytes < $1.tombstoneBytes })
        else { return nil }
        let older = files.filter { $0.number != goal.number && $0.firstHidingSequence <= goal.sequenceMax }
        let next = older.min(by: { $0.firstHidingSequence < $1.firstHidingSequence }) ?? goal
        return next.phase == .settled ? next : nil
    }
}
