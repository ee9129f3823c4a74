// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.
internal import Synchronization

/// The former name of ``MemoryAllocation``.
@available(*, deprecated, renamed: "MemoryAllocation")
public typealias MemoryPiece = MemoryAllocation

extension Arena {
    /// Allocates while other threads do the same, but not beside ``allocate(bytes:)``. Returns 0 if the arena is full.
    @available(*, deprecated, message: "an arena has one writer at a time; call allocate(bytes:)")
    public func allocateConcurrently(bytes: Int) -> UInt32 {
        while true {
            let start = cursor.pointee.load(ordering: .relaxed)
            let end = start &+ UInt64(truncatingIfNeeded: (bytes &+ 7) >> 3)
            guard bytes >= 0, start <= end, end <= limit else { return 0 }
            if cursor.pointee.compareExchange(expected: start, desired: end, ordering: .relaxed).exchanged {
                return UInt32(truncatingIfNeeded: start)
            }
        }
    }
}
