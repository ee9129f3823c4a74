// Sends a group's messages: adds what only the host knows, and chooses the lane. It never gives the core an input.
import Raft
import SegmentedLog

extension Group {
    /// Hands a message to the outbox, with its frames when it carries entries.
    func send(_ message: Message) {
        let count = LogIndex(message.headers.count)
        guard count > 0 else {
            var message = message
            // In a heartbeat, `rejectHint` carries the first offset kept, so that a full follower can free space.
            // `logTerm` carries the commit index, so that a follower knows how far it is behind. Without `reject`, a
            // follower of 0.19.0 would take the heartbeat for the permission to give up its files.
            if message.kind == .heartbeat {
                (message.rejectHint, message.logTerm) = (machine.startOffset, applier.committed)
                message.reject = true
            }
            guard mustStayBehindEntries(message) else { return outbox.add(control: message, of: id) }
            return sendInOrder(message, frames: nil)
        }
        // Drop the message if its frames were evicted. The follower's next answer makes the core resend them.
        guard let frames = log.frames(from: message.index + 1, through: message.index + count) else { return }
        sendInOrder(message, frames: frames)
    }

    /// Queues a message behind earlier entries. While processors are short, an append that no commit needs may wait.
    private func sendInOrder(_ message: Message, frames: FrameBatch?) {
        guard context.isShortOfProcessors, message.kind == .append, let delay = spareTime(for: message.to),
            ask({ $0.isSpare(message.to) })
        else { return outbox.add(message, of: id, frames: frames) }
        HostCounters.add(to: context.counters.spareAppends)
        outbox.add(spare: message, of: id, frames: frames, due: context.now + delay)
    }

    /// How long an append that no commit needs may wait; nil if requests on the follower may be waiting for it.
    private func spareTime(for follower: NodeID) -> UInt64? {
        guard machine.isReadOnFollowers else { return Outbox.spareTimeMax }
        return id == .keyValue && !outbox.isAsking(follower, now: context.now) ? Outbox.keysSpareTimeMax : nil
    }

    /// Whether a message without entries must not overtake those that carry some.
    private func mustStayBehindEntries(_ message: Message) -> Bool {
        var isAhead: Bool { message.index > ask { $0.matchIndex(of: message.to) } ?? 0 }
        switch message.kind {
        // A member obeys TimeoutNow only if it already has the log end that the message names.
        case .timeoutNow: return isAhead
        // The follower rejects an append or probe that overtakes entries still in transit, and the leader would then
        // resend those entries.
        case .append: return isAhead || ask { $0.isProbing(message.to) }
        default: return false
        }
    }
}
