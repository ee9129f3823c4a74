// The segmented log: encoding one frame, and appending 100 frames.
import FileIO
import SegmentedLog
import SimulatedIO

private let payload = [UInt8](repeating: 0x5A, count: 256)

private func batch(from index: UInt64, count: UInt64) -> FrameBatch {
    var batch = FrameBatch()
    for offset in 0..<count {
        batch.append(
            kind: .records, index: index + offset, term: 1, baseOffset: index + offset - 1, recordCount: 1,
            payload: payload)
    }
    return batch
}

private func emptyLog() throws -> SegmentedLog {
    let disk = SimulatedFileSystem(seed: 1)
    return try SegmentedLog.open(directory: "log", fileSystem: disk)
}

let logPaths = [
    HotPath(name: "encode-frame", count: 20_000) {
        var batch = FrameBatch()
        return { number in
            if number % 100 == 0 { batch = FrameBatch() }
            let index = UInt64(number + 1)
            batch.append(
                kind: .records, index: index, term: 1, baseOffset: index - 1, recordCount: 1, payload: payload)
        }
    },
    HotPath(name: "append-100-frames", count: 100) {
        let log = try emptyLog()
        return { number in
            try log.append(batch(from: UInt64(number * 100 + 1), count: 100), durability: .process)
        }
    },
]
