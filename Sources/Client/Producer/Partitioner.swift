// Chooses a record's partition. By default, keys land where Kafka's Java client puts them, so that both kinds of
// producer can share a topic. That choice may depend only on the key and the number of partitions.

/// Chooses the partition of a record that names none.
public enum Partitioner: Hashable, Sendable, CaseIterable {
    /// Records with the same key go to the same partition until partitions are added: murmur2, as Kafka's Java client
    /// does. Those without a key go as with ``sticky``.
    case keyHash
    /// Each record goes to the next partition, whatever its key.
    case roundRobin
    /// Records go to one partition for 1 MiB, then to the next, whatever their keys. This gives fewer and larger
    /// batches than ``Partitioner/roundRobin``.
    case sticky

    /// Returns the partition of a key. `count` is the number of partitions and must be at least 1.
    ///
    /// The same as `toPositive(murmur2(key)) % count` in Kafka's `BuiltInPartitioner`.
    public static func partition(ofKey key: some Collection<UInt8>, among count: UInt32) -> UInt32 {
        precondition(count > 0, "a topic has at least one partition")
        return UInt32(bitPattern: murmur2(key) & .max) % count
    }

    /// MurmurHash2 with the seed that Kafka uses.
    static func murmur2(_ key: some Collection<UInt8>) -> Int32 {
        key.withContiguousStorageIfAvailable { murmur2(UnsafeRawBufferPointer($0)) }
            ?? Array(key).withUnsafeBytes { murmur2($0) }
    }

    private static func murmur2(_ key: UnsafeRawBufferPointer) -> Int32 {
        let factor: UInt32 = 0x5bd1_e995
        var hash = 0x9747_b28c ^ UInt32(truncatingIfNeeded: key.count)
        let tail = key.count & ~3
        for place in stride(from: 0, to: tail, by: 4) {
            var word = UInt32(littleEndian: key.loadUnaligned(fromByteOffset: place, as: UInt32.self)) &* factor
            word ^= word >> 24
            hash = hash &* factor ^ word &* factor
        }
        if tail < key.count {
            for place in tail..<key.count { hash ^= UInt32(key[place]) << UInt32(8 * (place - tail)) }
            hash = hash &* factor
        }
        hash ^= hash >> 13
        hash = hash &* factor
        return Int32(bitPattern: hash ^ hash >> 15)
    }
}

/// A partitioner's state for one topic.
struct PartitionChooser {
    /// Bytes after which records without a key go to the next partition. This is several batches, because each change
    /// splits the records of concurrent senders over two disk writes.
    static let stickyBytes = 1024 * 1024

    private let partitioner: Partitioner
    private var current: UInt32
    private var bytesLeft = stickyBytes

    /// - Parameter first: where it begins, so that many short-lived producers do not all begin at partition 0.
    init(_ partitioner: Partitioner, first: UInt32 = .random(in: 0..<(1 << 16))) {
        self.partitioner = partitioner
        current = first
    }

    /// Chooses among `count` partitions, at least 1, for a record of `byteCount` bytes.
    mutating func choose(key: [UInt8]?, byteCount: Int, among count: UInt32) -> UInt32 {
        if partitioner == .keyHash, let key { return Partitioner.partition(ofKey: key, among: count) }
        if partitioner == .roundRobin || bytesLeft <= 0 {
            current &+= 1
            bytesLeft = Self.stickyBytes
        }
        bytesLeft -= byteCount
        return current % count
    }
}
