// Counts the proposals that a node has accepted and not answered. Large writes wait before they come here, so its bound
// is a last resort, as for a flood of small ones. Large proposals can't take the space that small ones need.
import Synchronization

/// The bytes of the unanswered proposals of one origin. Any thread may use it.
final class WriteAccount: Sendable {
    /// The most bytes of a node's unanswered proposals, or the share and the ceiling of writes less the reserve if that
    /// is less. Each counts as its payload plus a fixed overhead. A further one is refused as unavailable, and is not
    /// written. From two thirds on, a leader returns forwarded writes to their senders.
    static let clientBytesMax: Int = 256 * 1024 * 1024
    /// The most bytes of writes that the followers forward to a leader together, or the share for writes if that is
    /// less. Further ones wait on their follower.
    static let forwardedBytesMax: Int = 32 * 1024 * 1024
    /// Small proposals are accepted although large ones fill the memory, up to a quarter of the share for writes and at
    /// most this many bytes. Further ones are refused as unavailable.
    static let smallReserveBytesMax: Int = 16 * 1024 * 1024

    private let counters: HostCounters
    private let memory: MemoryBudget
    private let bytesMax: Int
    private let largeBytes: Atomic<Int> = Atomic(0)
    private let smallBytes: Atomic<Int> = Atomic(0)

    init(bytesMax: Int, counters: HostCounters, memory: MemoryBudget) {
        (self.bytesMax, self.counters, self.memory) = (bytesMax, counters, memory)
    }

    static func clientBytes(in memory: MemoryBudget) -> Int {
        min(totalBytes(in: memory) - reserveBytes(in: memory), clientBytesMax)
    }

    private static func totalBytes(in memory: MemoryBudget) -> Int {
        memory.shareBytes(of: .writes) + memory.ceilingBytes(of: .writes)
    }

    private static func reserveBytes(in memory: MemoryBudget) -> Int {
        min(memory.shareBytes(of: .writes) / 4, smallReserveBytesMax)
    }

    static func forwardedBytes(in memory: MemoryBudget) -> Int {
        min(memory.shareBytes(of: .writes), forwardedBytesMax)
    }

    /// Counts a proposal, unless there is no space for it. Any size is accepted while little else of its origin waits.
    /// Once the reserve is used up too, an origin has one at a time. Threads that ask at once may each succeed.
    func admit(_ bytes: Int) -> Bool {
        if case let used = memory.usedBytes(of: .writes), used + bytes > bytesMax {
            let (small, isSmall) = (smallBytes.load(ordering: .relaxed), bytes <= MemoryBudget.smallBytesMax)
            let total = small + largeBytes.load(ordering: .relaxed)
            let isReserved = total <= bytesMax / 6 || isSmall && small + bytes <= Self.reserveBytes(in: memory)
            guard isReserved && used <= Self.totalBytes(in: memory) || (isSmall ? small : total) == 0 else {
                return false
            }
        }
        count(bytes, times: 1)
        return true
    }

    func refund(_ bytes: Int) { count(bytes, times: -1) }

    private func count(_ bytes: Int, times sign: Int) {
        let (_, left) =
            bytes > MemoryBudget.smallBytesMax
            ? largeBytes.add(sign * bytes, ordering: .relaxed) : smallBytes.add(sign * bytes, ordering: .relaxed)
        assert(left >= 0, "a proposal is answered only once")
        counters.clientBytes.wrappingAdd(UInt64(truncatingIfNeeded: sign * bytes), ordering: .relaxed)
        memory.change(.writes, by: sign * bytes)
    }
}
