// The batches in a stand-alone store's log, and a store that replays a damaged log.
import FileIO
import Memory
import SegmentedLog
import SimulatedIO

@testable import Storage

func logTargets(_ corpus: Corpus) throws -> [FuzzTarget] {
    let files = try corpus.load("Storage/log")
    guard let place = files.firstIndex(where: { $0.name.hasPrefix("log-") }) else {
        throw StorageError.missingFile(path: "log-00000000000000000001.log")
    }
    let batches = payloads(files[place].bytes)
    return [
        FuzzTarget(name: "batch") { mutator in
            var bytes = mutator.pick(batches)
            mutator.reshape(&bytes, donor: mutator.pick(batches))
            let batch = try WriteBatch(validating: bytes)
            var sum = 0
            for operation in batch { sum &+= operation.key.count &+ operation.value.count }
            withExtendedLifetime(sum) {}
        },
        FuzzTarget(name: "log") { mutator in
            var files = files
            damageFrames(&files[place].bytes, &mutator)
            try useStandalone(try disk(files, folders: ["store", "log"]))
        },
    ]
}

private func payloads(_ segment: [UInt8]) -> [[UInt8]] {
    var payloads: [[UInt8]] = []
    var position = 0
    while position + FrameHeader.byteCount <= segment.count {
        let start = position + FrameHeader.byteCount
        position = start + Int(segment.integer(at: position + 8, as: UInt32.self))
        if position > start, position <= segment.count { payloads.append(Array(segment[start..<position])) }
    }
    return payloads
}

func useStandalone(_ system: SimulatedFileSystem) throws {
    var options = StandaloneOptions()
    options.store.lsm.allocator = .system
    options.store.lsm.memtableBytes = 32 << 10
    options.store.lsm.memoryBudgetBytes = 128 << 10
    options.logSegmentBytes = 32 << 10
    _ = try? StorageInspection.verify("data", fileSystem: system)
    let store = try StandaloneStore.open(directory: "data", fileSystem: system, options: options)
    defer { store.close() }
    var batch = WriteBatch()
    try batch.put(key: [1], value: [2])
    try store.write(batch, durability: .power)
    _ = try store.scan(from: [], to: nil, limit: .max)
    try store.flush()
    while try store.performMaintenance() {}
}
