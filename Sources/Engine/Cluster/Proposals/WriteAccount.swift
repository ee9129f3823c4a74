// Counts the proposals that a node has accepted and not answered, and decides which it accepts. Large proposals can't
// take the space that small ones need, and writes that wait elsewhere can't take the whole share from either.
import Synchronization

/// The bytes of a node's unanswered proposals. Any thread may use it.
final class WriteAccount: Sendable {
    /// Small proposals are accepted although large ones fill the memory, up to a quarter of the share for writes and at
    /// most this many bytes. Further ones are refused as unavailable.
    static let smallReserveBytesMax: Int = 16 * 1024 * 1024

    private let counters: HostCounters
    private let memory: MemoryBudget
    private let largeBytes: Atomic<Int> = Atomic(0)

    init(counters: HostCounters, memory: MemoryBudget) { (self.counters, self.memory) = (counters, memory) }

    /// Counts a proposal, unless there is no space for it. Any size is accepted while little else waits.
    func admit(_ bytes: Int) -> Bool {
        let total = Int(counters.clientBytes.add(UInt64(bytes), ordering: .relaxed).newValue)
        guard hasSpace(for: bytes, total: total) else {
            counters.clientBytes.subtract(UInt64(bytes), ordering: .relaxed)
            return false
        }
        if bytes > MemoryBudget.smallBytesMax { largeBytes.add(bytes, ordering: .relaxed) }
        memory.change(.writes, by: bytes)
        return true
    }

    /// - Parameter total: the bytes of all proposals, with this one.
    private func hasSpace(for bytes: Int, total: Int) -> Bool {
        let share = memory.shareBytes(of: .writes)
        if total <= HostInbox.clientBytesMax {
            if total <= share || total - bytes <= share / 2 || bytes <= memory.availableBytes(for: .writes) {
                return true
            }
        }
        guard bytes <= MemoryBudget.smallBytesMax else { return false }
        let small = total - largeBytes.load(ordering: .relaxed)
        return small <= max(bytes, min(share / 4, Self.smallReserveBytesMax))
    }

    func refund(_ bytes: Int) {
        if bytes > MemoryBudget.smallBytesMax { largeBytes.subtract(bytes, ordering: .relaxed) }
        let charged = counters.clientBytes.subtract(UInt64(bytes), ordering: .relaxed).oldValue
        assert(charged >= bytes, "a proposal is answered only once")
        memory.change(.writes, by: -bytes)
    }
}
