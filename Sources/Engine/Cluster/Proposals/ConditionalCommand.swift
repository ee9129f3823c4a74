// A command for the controller that its proposer has judged by the state after one entry. The leader appends it
// directly behind that entry, or not at all. The condition travels to the leader only, and must never reach the log.
import Base
package import Raft

/// `u8 255 | u64 index | command`. No command of the controller begins with 255.
package struct ConditionalCommand {
    private static let tag: UInt8 = 255

    /// The answer if another entry came first. The proposer may catch up and judge again.
    package static let overtaken = RequestError.unavailable("another change of the cluster came first; try again")

    /// The entry that must be the last one in the leader's log.
    let previous: LogIndex
    let command: [UInt8]

    package init(_ command: [UInt8], behind previous: LogIndex) {
        self.command = command
        self.previous = previous
    }

    /// Nil if the payload has no condition.
    init?(_ payload: borrowing [UInt8], for group: GroupID) {
        guard group == .controller, payload.first == Self.tag else { return nil }
        var reader = ByteReader((copy payload).dropFirst())
        guard let previous = reader.read(UInt64.self) else { return nil }
        self.init(Array(reader.rest), behind: previous)
    }

    /// The payload of the proposal.
    package var encoded: [UInt8] {
        var writer = ByteWriter(bytes: [Self.tag])
        writer.write(previous)
        return writer.bytes + command
    }
}
