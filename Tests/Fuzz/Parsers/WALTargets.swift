// The migration of a stand-alone store whose `wal` folder is damaged, and the tools that read such a folder.
import FileIO
import SimulatedIO

@testable import Storage

func walTargets(_ corpus: Corpus) throws -> [FuzzTarget] {
    let folders = ["store", "wal"]
    let files: Corpus.Folder = try folders.flatMap { folder in
        try corpus.load("Releases/21de153/standalone-unsynced/" + folder).map { (folder + "-" + $0.name, $0.bytes) }
    }
    let logs = files.indices.compactMap { place in
        WALFolder.number(of: String(files[place].name.dropFirst("wal-".count))).map { (place: place, number: $0) }
    }
    return [
        FuzzTarget(name: "wal") { mutator in
            var files = files
            let log = mutator.pick(logs)
            damage(&files[log.place].bytes, number: log.number, &mutator)
            let system = try disk(files, folders: folders)
            _ = try? StorageInspection.dumpWAL(
                WALFolder("data/wal", system).path(of: log.number), fileSystem: system, limit: 10)
            try useStandalone(system)
        }
    ]
}

/// Damages one frame. It usually repairs the checksum, so that the damage reaches the code behind it.
private func damage(_ bytes: inout [UInt8], number: UInt64, _ mutator: inout Mutator) {
    if mutator.chance(1, in: 4) { return mutator.reshape(&bytes, donor: bytes) }
    var frames: [Range<Int>] = []
    bytes.withUnsafeBytes { file in
        var position = 0
        while let frame = WALFrame(file, at: position, number: number) {
            frames.append(position..<frame.payload.upperBound)
            position = WALFrame.start(from: frame.end)
        }
    }
    let frame = mutator.pick(frames)
    // Headers, preambles and the start of a batch have the fields; the rest is mostly values.
    mutator.damage(&bytes, in: frame.dropFirst(4).prefix(96))
    let count = Int(bytes.integer(at: frame.lowerBound + 4, as: UInt16.self))
    let end = min(bytes.count, frame.lowerBound + WALFrame.headerBytes + count)
    bytes.put(crc(bytes[frame.lowerBound + 4..<end]), at: frame.lowerBound)
}
