// Cuts or flips a store's log at every byte, then opens the store. The result is a prefix or an error, never wrong
// data, and a flip never silently loses a durable write. The reopened store loses nothing in the next power cut.
import FileIO
import Memory
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct LogDamageTests {
    private static func options() -> StandaloneOptions {
        var options = StandaloneOptions()
        options.store.lsm.allocator = .system
        options.store.lsm.memtableBytes = 1 << 20
        options.logSegmentBytes = 4096
        return options
    }

    private static func open(_ system: SimulatedFileSystem) throws -> StandaloneStore {
        try StandaloneStore.open(directory: "data", fileSystem: system, options: options())
    }

    /// Files of a store that wrote `levels.count` keys and was killed.
    private struct Sample {
        var files: [(path: String, bytes: [UInt8])] = []
        var logs: [Int] = []
        /// Newest write that was acknowledged as durable.
        var durable = 0

        init(_ levels: [WriteDurability], valueBytes: Int) throws {
            let system = SimulatedFileSystem(seed: 1)
            let store = try LogDamageTests.open(system)
            for (number, level) in levels.enumerated() {
                var batch = WriteBatch()
                try batch.put(key: paddedKey(number + 1), value: [UInt8](repeating: 7, count: valueBytes))
                try store.write(batch, durability: level)
                if level == .power { durable = number + 1 }
            }
            for folder in ["data/store", "data/log"] {
                for path in try system.files(in: folder) {
                    if path.hasSuffix(".log") { logs.append(files.count) }
                    files.append((path, try system.bytes(path)))
                }
            }
            store.close()
        }

        /// Opens a copy in which one file holds `bytes`.
        /// - Returns: the newest write, nil when the store is refused.
        func open(_ place: Int, with bytes: [UInt8], _ note: String) throws -> Int? {
            let system = SimulatedFileSystem(seed: 1)
            for folder in ["data/store", "data/log"] { try system.createDirectory(folder) }
            for (position, file) in files.enumerated() {
                try system.setBytes(file.path, position == place ? bytes : file.bytes)
            }
            let store: StandaloneStore
            do {
                store = try LogDamageTests.open(system)
            } catch is StorageError {
                return nil
            }
            let last = try prefix(of: store, note)
            var batch = WriteBatch()
            try batch.put(key: paddedKey(last + 1), value: [1])
            try store.write(batch, durability: .power)
            store.close()
            system.crash()
            let again = try LogDamageTests.open(system)
            #expect(try prefix(of: again, note) == last + 1, "\(note), opened again")
            again.close()
            return last
        }

        private func prefix(of store: StandaloneStore, _ note: String) throws -> Int {
            let keys = try store.scan(from: [], to: nil, limit: .max).map(\.key)
            #expect(keys == keys.indices.map { paddedKey($0 + 1) }, "\(note): not a prefix")
            return keys.count
        }
    }

    private static let step = isLongTier ? 1 : 7

    @Test(arguments: [
        [WriteDurability.process, .power, .process, .process, .power, .process], [.power, .power, .power],
    ])
    func everyFlipInTheNewestSegment(levels: [WriteDurability]) throws {
        let sample = try Sample(levels, valueBytes: 20)
        let place = try #require(sample.logs.last)
        let whole = sample.files[place].bytes
        let end = try #require(whole.lastIndex { $0 != 0 })
        for position in stride(from: 0, through: end, by: Self.step) {
            var bytes = whole
            bytes[position] ^= UInt8(1) << (position % 8)
            if let last = try sample.open(place, with: bytes, "byte \(position)") {
                #expect(last >= sample.durable, "byte \(position): \(last)")
            }
        }
    }

    @Test func everyCutOfTheNewestSegment() throws {
        let sample = try Sample([.process, .power, .process, .process], valueBytes: 20)
        let place = try #require(sample.logs.last)
        let whole = sample.files[place].bytes
        let end = try #require(whole.lastIndex { $0 != 0 })
        for cut in stride(from: 0, through: end + 1, by: Self.step) {
            // After the cut, the file either ends or has the zeros of reserved space.
            for rest in [0, whole.count - cut] {
                let bytes = whole[..<cut] + [UInt8](repeating: 0, count: rest)
                _ = try sample.open(place, with: Array(bytes), "cut \(cut), \(rest) zeros")
            }
        }
    }

    @Test func everyCutAndFlipInFrontOfASuccessor() throws {
        let levels = [WriteDurability](repeating: .process, count: 12)
        let sample = try Sample(levels, valueBytes: 700)
        #expect(sample.logs.count > 1)
        let whole = sample.files[sample.logs[0]].bytes
        for position in stride(from: 0, to: whole.count, by: 20 * Self.step + 1) {
            var bytes = whole
            bytes[position] ^= 4
            #expect(try sample.open(sample.logs[0], with: bytes, "flip \(position)") == nil, "flip \(position)")
            let cut = Array(whole[..<position])
            #expect(try sample.open(sample.logs[0], with: cut, "cut \(position)") == nil, "cut \(position)")
        }
    }
}
