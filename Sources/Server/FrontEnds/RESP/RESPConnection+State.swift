// The two states that decide when a connection starts its next command, and what follows from a connection's state.
// Nothing here changes that state.
import Base
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

extension RESPConnection {
    /// The kind of the requests in flight. A read that goes through the log counts as a write.
    enum Phase {
        case reading
        case writing
        case scripting
    }

    /// Whether the next command may start. The socket is read only while it may.
    enum Intake {
        case open
        /// The command waits for earlier answers, or for the client to read them. Each pass tries it again.
        case stalled
        /// The command waits for a sign-in, a count of the keys or other event loops, until ``resume(with:)``.
        case suspended
    }
}

extension RESPConnection {
    var takesInput: Bool { intake == .open }
    var isAnswered: Bool { answers.count == 0 }

    var nextRequest: (number: UInt64, isUnfinished: Bool) {
        (answers.oldest, intake == .open && parser.bufferedBytes > 0)
    }

    func countMemory() {
        let buffered = parser.bufferedBytes
        // A few bytes are usually still in the channel's own buffer.
        let bufferBytes = buffered > MemoryBudget.smallBytesMax ? parser.capacityBytes : 0
        flow.holdInput(
            bytes: buffered + transaction.queuedBytes + answers.inFlightBytes,
            awaitsAnswer: intake != .open || !isAnswered,
            memoryBytes: bufferBytes + transaction.memoryBytes + (phase == .writing ? 0 : answers.inFlightBytes))
        flow.holdAnswers(bytes: answers.heldBytes)
    }

    /// Whether the next reads may be answered straight from the store, without a ticket or a place in the queue.
    var mayGetAtOnce: Bool {
        answers.count == 0 && held == nil && access.isIdentified && !transaction.isOpen
            && (transaction.database ?? client.database) == .zero
    }

    var loopTime: NIODeadline { flow.channel?.eventLoop.now ?? .distantPast }

    /// Whether more commands of a pipeline that has begun may come. If not, the client has paused with nothing unread.
    var mayBeInPipeline: Bool {
        parser.bufferedBytes > 0 || !flow.isFlushed || answers.inFlightBytes > MemoryBudget.smallBytesMax
            || answers.next > 0 && MonotonicClock.now() - now < RESPPipeline.pauseTime.nanoseconds
    }

    /// The error for the commands that have not started when the connection must end.
    var inputRefusal: String {
        if client.isKilled { return "ERR an operator has killed this connection; the command has not run" }
        return flow.isStopping ? "TRYAGAIN the node stops; nothing was written" : "ERR " + InputOverflow.message
    }

    var mayOverdraw: Bool { flow.mayOverdraw }
    var rank: Claimant.Rank { flow.rank }

    func firstUnanswered(from tag: UInt64) -> UInt64 { answers.firstUnanswered(from: tag) }

    /// Whether a request is a script that is not part of a pipeline.
    func isLoneScript(_ tag: UInt64) -> Bool {
        tag == pipeline.start && answers.count == 1 && answers.isScript(tag) && !isParsing && parser.bufferedBytes == 0
    }

    /// Whether the request layer holds reads back. A read waits until it is next in order and this connection can
    /// buffer its answer.
    var hasWaitingReads: Bool { readOrder?.isEmpty == false }
}
