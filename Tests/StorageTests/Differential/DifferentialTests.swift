// Runs the same histories with many option sets, both engines, all disks and all allocators. Every answer must match a
// sorted map. STRATA_HISTORY_SEED sets the first seed, and STRATA_HISTORIES the number of seeds.
import Base
import FileIO
import Glibc
import Memory
import PosixIO
import SimulatedIO
import SuiteTraits
import Testing
import UringIO

@testable import Storage

@Suite(.shared) struct DifferentialTests {
    private enum Backend: String, CaseIterable { case simulated, posix, uring }

    /// One way to set a store up.
    private struct Setup: CustomStringConvertible {
        var options = StandaloneOptions()
        var backend: Backend
        var description: String { "\(backend), \(options)" }
    }

    private static func number(_ name: String) -> UInt64? { getenv(name).flatMap { UInt64(String(cString: $0)) } }

    private static let steps = isLongTier ? 300 : 70
    private static let count: UInt64 = isLongTier ? 12 : 1

    private static let seeds: [UInt64] = {
        let first = number("STRATA_HISTORY_SEED") ?? 1
        return Array(first..<first + (number("STRATA_HISTORIES") ?? count))
    }()

    /// Combines option values at random, so that every pair of values occurs given enough seeds.
    private static func setups(_ engine: StorageEngineKind, _ random: inout SeededRandom) -> [Setup] {
        let backends = Backend.allCases.filter { $0 != .uring || hasUring }
        let count = engine == .lsm ? 12 : 6
        return (0..<count).map { number in
            // Cycles through the values, with a random shift half of the time.
            func pick<Value>(_ values: [Value], _ random: inout SeededRandom) -> Value {
                values[(number + random.below(2) * random.below(values.count)) % values.count]
            }
            var setup = Setup(backend: pick(backends, &random))
            setup.options.engine = engine
            setup.options.logSegmentBytes = pick([32 << 10, 1 << 20, 70_000], &random)
            setup.options.groupBytesMax = pick([1, 4 << 10, 1 << 20], &random)
            setup.options.store.lsm = tree(number, &random)
            setup.options.store.lsm.allocator = pick([.arena, .jemalloc, .system], &random)
            setup.options.store.hashLog.allocator = pick([.system, .arena, .jemalloc], &random)
            setup.options.store.hashLog.fileBytes = pick([1 << 10, 16 << 10, 1 << 20], &random)
            setup.options.store.hashLog.writeBufferBytes = pick([1, 500, 64 << 10], &random)
            setup.options.store.hashLog.mergeDeadShare = pick([0.1, 0.5, 0.9], &random)
            setup.options.store.hashLog.mergeStepBytes = pick([100, 4 << 10], &random)
            return setup
        }
    }

    private static func tree(_ number: Int, _ random: inout SeededRandom) -> LSMOptions {
        func pick<Value>(_ values: [Value], _ random: inout SeededRandom) -> Value {
            values[(number + random.below(2) * random.below(values.count)) % values.count]
        }
        var options = LSMOptions()
        options.memtableBytes = pick([16 << 10, 64 << 10, 1 << 20], &random)
        // No cache at all, one that is always full, one that holds everything.
        options.memoryBudgetBytes = pick([0, 3 * options.memtableBytes + (8 << 10), 64 << 20], &random)
        options.memtableHashIndex = pick([false, true], &random)
        options.sealedMemtablesMax = pick([1, 2, 4], &random)
        options.blockBytes = pick([64, 256, 4096, 64 << 10], &random)
        options.indexBytes = pick([128 << 10, 0, 600], &random)
        options.bloomBitsPerKey = pick([10, 1, 32], &random)
        options.compression = pick(BlockCompression.allCases, &random)
        options.levelBaseBytes = UInt64(pick([8 << 10, 64 << 10, 256 << 20], &random))
        options.tableBytes = UInt64(pick([4 << 10, 1 << 10, 64 << 20], &random))
        (options.level0Trigger, options.level0Slow, options.level0Stop) = pick(
            [(2, 6, 12), (1, 2, 3), (4, 20, 36)], &random)
        options.seed = random.next()
        return options
    }

    private static let hasUring: Bool = {
        if case .available = UringProbe.run() { return true }
        return false
    }()

    @Test(arguments: StorageEngineKind.allCases, seeds) func everySetupGivesTheSameAnswers(
        engine: StorageEngineKind, seed: UInt64
    ) throws {
        // Both engines run the unordered history. Only the LSM tree runs the ordered one.
        for isOrdered in engine == .lsm ? [true, false] : [false] {
            let history = try History(seed: seed, count: Self.steps, isOrdered: isOrdered)
            let expected = Model.transcript(of: history)
            var random = SeededRandom(seed: seed ^ 0x5E7)
            var hashes: Set<UInt64> = []
            // The LSM tree runs the unordered history with only three setups, because less can differ.
            let setups = Self.setups(engine, &random)
            for setup in isOrdered || engine == .hashlog ? setups : Array(setups.prefix(3)) {
                let note = "STRATA_HISTORY_SEED=\(seed), ordered \(isOrdered), \(setup)"
                hashes.insert(try Self.play(history, expected, setup, note))
            }
            #expect(hashes.count == 1, "STRATA_HISTORY_SEED=\(seed): other contents")
        }
    }

    private static func play(
        _ history: History, _ expected: [HistoryAnswer], _ setup: Setup, _ note: String
    ) throws -> UInt64 {
        let folder = TemporaryFolder.make()
        let system: any FileSystem =
            switch setup.backend {
            case .simulated: SimulatedFileSystem(seed: history.seed)
            case .posix: PosixFileSystem()
            case .uring: UringFileSystem()
            }
        defer { try? PosixFileSystem().removeTree(folder) }
        let subject = try HistorySubject(folder + "/store", system, setup.options)
        defer { subject.close() }
        for (number, step) in history.steps.enumerated() {
            let answer = try subject.answer(step)
            try #require(answer == expected[number], "step \(number) \(step): \(note)")
        }
        return try subject.stateHash
    }
}
