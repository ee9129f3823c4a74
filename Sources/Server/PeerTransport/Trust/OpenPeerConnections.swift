// Knows the open connections of each member, so that those of a removed member can be closed.
import Cluster
import NIOCore
package import Raft
import Synchronization

/// The open connections from and to members. Each one leaves the table when it ends.
package final class OpenPeerConnections: Sendable {
    /// A removed member's connections are closed once this many checks in a row find that no group needs it. A member
    /// that behaves correctly has stopped by then.
    static let farewellChecks = 3

    private struct Entry {
        var peer: NodeID
        var close: @Sendable () -> Void
        var checks = 0
    }

    private let entries = Mutex<[UInt64: Entry]>([:])
    private let lastNumber = Atomic<UInt64>(0)

    package var peers: Set<NodeID> { entries.withLock { Set($0.values.map(\.peer)) } }

    /// - Returns: the number for ``forget(_:)``.
    package func add(_ peer: NodeID, close: @escaping @Sendable () -> Void) -> UInt64 {
        let number = lastNumber.wrappingAdd(1, ordering: .relaxed).newValue
        entries.withLock { $0[number] = Entry(peer: peer, close: close) }
        return number
    }

    func forget(_ number: UInt64) { entries.withLock { $0[number] = nil } }

    /// Counts one check, and closes the connections whose time is over.
    /// - Returns: the peers that have lost connections.
    package func check(unneeded: Set<NodeID>) -> Set<NodeID> {
        let due = entries.withLock { entries -> [Entry] in
            var due: [Entry] = []
            for (number, var entry) in entries {
                entry.checks = unneeded.contains(entry.peer) ? entry.checks + 1 : 0
                entries[number] = entry.checks < Self.farewellChecks ? entry : nil
                if entry.checks >= Self.farewellChecks { due.append(entry) }
            }
            return due
        }
        for entry in due { entry.close() }
        return Set(due.map(\.peer))
    }
}
