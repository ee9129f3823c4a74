// Keeps the logs from filling the disk between two checks of its free space. Each check grants some bytes, and the
// host counts them down. The grant shrinks with the free space but never to nothing, so that deletions always pass.
package import FileIO
import Synchronization

/// The bytes that the logs may write until the next check of the disk. Any thread may use it.
package final class DiskBudget: Sendable {
    /// Negative if the last commands took more than was left.
    private let grantedBytes: Atomic<Int64> = Atomic(.max)
    private let commandLimit: Atomic<UInt64> = Atomic(.max)
    private let reserve: Atomic<UInt64> = Atomic(DiskSpace.reserveBytesMax)
    private let tight: Atomic<Bool> = Atomic(false)
    private let anyLow: Atomic<Bool> = Atomic(false)

    /// A check grants a third of the free space above half of the reserve. A command is stored twice, in the log and in
    /// a store, and the last third is for commands that are in flight during a check.
    private static let copies: UInt64 = 3
    /// The smallest grant is the reserve divided by this number.
    private static let leastPart: UInt64 = 1024
    /// A command that exceeds the grant delays the next one by at most this many checks.
    private static let debtChecksMax: Int64 = 8

    /// Adopts the result of a check; nil if the disk's size is unknown.
    package func renew(_ space: DiskSpace?) {
        let space = space ?? DiskSpace(freeBytes: .max, totalBytes: .max)
        let least = Int64(max(space.reserveBytes / Self.leastPart, 1))
        let debt = min(-min(grantedBytes.load(ordering: .relaxed), 0), Self.debtChecksMax * least)
        grantedBytes.store(max(Self.share(of: space), least) - debt, ordering: .relaxed)
        commandLimit.store(space.freeBytes(beyond: space.reserveBytes / 4) / 2, ordering: .relaxed)
        reserve.store(space.reserveBytes, ordering: .relaxed)
        tight.store(space.isTight, ordering: .relaxed)
    }

    /// Lowers the grant between two checks, because a store is taking the space that it was made for.
    package func restrict(to space: DiskSpace) { grantedBytes.min(Self.share(of: space), ordering: .relaxed) }

    private static func share(of space: DiskSpace) -> Int64 {
        Int64(space.freeBytes(beyond: space.reserveBytes / 2) / copies)
    }

    /// The bytes that are left of the grant. Commands wait while this is not positive.
    var remainingBytes: Int { Int(grantedBytes.load(ordering: .relaxed)) }

    func spend(_ bytes: Int) { grantedBytes.wrappingSubtract(Int64(bytes), ordering: .relaxed) }

    /// The largest command that may store data: half of the free space above a quarter of the reserve. A larger one is
    /// refused as unavailable.
    var commandBytesMax: UInt64 { commandLimit.load(ordering: .relaxed) }

    package var reserveBytes: UInt64 { reserve.load(ordering: .relaxed) }

    /// See `DiskSpace.isTight`.
    package var isTight: Bool { tight.load(ordering: .relaxed) }

    /// Whether the disk of any live member is nearly full.
    package var isAnyMemberLow: Bool { anyLow.load(ordering: .relaxed) }

    func note(isAnyMemberLow: Bool) { anyLow.store(isAnyMemberLow, ordering: .relaxed) }
}
