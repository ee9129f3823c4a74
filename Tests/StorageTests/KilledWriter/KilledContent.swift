// The killed writer's data depends only on a seed, a thread and a write number, so its parent can verify the store.

/// Each thread numbers its writes from 1. A write puts a value under the next key of the thread's ring, and puts its
/// number under the thread's `newestKey`.
public enum KilledContent {
    /// The number of keys in each thread's ring.
    public static let ring = 256

    /// The size of an acknowledgement: thread, durability and write number.
    public static let acknowledgementBytes = 16

    public static func newestKey(_ thread: Int) -> [UInt8] { Array("newest/\(thread)".utf8) }

    /// For example, the keys of thread 3 lie between `keyPrefix(3)` and `keyPrefix(4)`.
    public static func keyPrefix(_ thread: Int) -> [UInt8] { Array("ring/\(thread)/".utf8) }

    public static func key(_ thread: Int, slot: Int) -> [UInt8] {
        keyPrefix(thread) + [UInt8(truncatingIfNeeded: slot >> 8), UInt8(truncatingIfNeeded: slot)]
    }

    public static func value(seed: UInt64, _ thread: Int, _ number: Int) -> [UInt8] {
        var word = seed &+ UInt64(thread) << 32 &+ UInt64(number)
        func mix() -> UInt64 {
            word &+= 0x9e37_79b9_7f4a_7c15
            let half = (word ^ word >> 30) &* 0xbf58_476d_1ce4_e5b9
            return half ^ half >> 27
        }
        // Most values are small. Some have a few kilobytes, and one in 200 has 70 KB.
        let draw = mix() % 200
        let count = draw == 0 ? 70_000 : draw < 10 ? 3000 + Int(mix() % 3000) : Int(mix() % 300)
        let first = mix()
        return (0..<count).map { UInt8(truncatingIfNeeded: first &+ UInt64($0 &* 7 &+ $0 >> 8)) }
    }

    /// What the ring of a thread holds after its writes up to `newest`.
    public static func expected(seed: UInt64, _ thread: Int, newest: Int) -> [(key: [UInt8], value: [UInt8])] {
        let numbers = max(1, newest - ring + 1)..<newest + 1
        return numbers.sorted { $0 % ring < $1 % ring }.map {
            (key(thread, slot: $0 % ring), value(seed: seed, thread, $0))
        }
    }
}

/// The writer's options, convertible to and from its command line.
public struct KilledWriterOptions: Sendable, CustomStringConvertible {
    public var folder: String
    /// `lsm` or `hashlog`.
    public var engine: String
    /// `posix` or `uring`.
    public var backend = "posix"
    public var seed: UInt64
    public var threads: Int
    public var segmentBytes: Int
    public var memtableBytes: Int
    /// Every nth write of a thread uses durability `power`; 0 means never.
    public var powerEvery: Int

    public init(
        folder: String, engine: String, seed: UInt64, threads: Int, segmentBytes: Int, memtableBytes: Int,
        powerEvery: Int
    ) {
        self.folder = folder
        self.engine = engine
        self.seed = seed
        self.threads = threads
        self.segmentBytes = segmentBytes
        self.memtableBytes = memtableBytes
        self.powerEvery = powerEvery
    }

    public var arguments: [String] {
        [folder, engine, backend]
            + [Int(bitPattern: UInt(seed)), threads, segmentBytes, memtableBytes, powerEvery].map(String.init)
    }

    public init?(arguments: [String]) {
        let numbers = arguments.dropFirst(3).compactMap { Int($0) }
        guard arguments.count == 8, numbers.count == 5 else { return nil }
        self.init(
            folder: arguments[0], engine: arguments[1], seed: UInt64(UInt(bitPattern: numbers[0])), threads: numbers[1],
            segmentBytes: numbers[2], memtableBytes: numbers[3], powerEvery: numbers[4])
        backend = arguments[2]
    }

    public var description: String { arguments.dropFirst().joined(separator: " ") }
}
