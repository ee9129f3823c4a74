// The bounds of the RESP front end. Those that all listeners share are in `ConnectionLimits`.
import FrontEndKit
import KeyValue
import NIOCore

/// Limits of one RESP connection and of the listener.
enum RESPLimits {
    /// One line of plain text: an inline command or the header of an array or a bulk string.
    static let lineBytesMax = 64 * 1024
    /// Elements of one command.
    static let argumentsMax = 1024 * 1024
    static let bulkBytesMax = KeyValueLimits.valueBytesMax
    /// The size of a whole command: the largest SET, plus room for a long DEL.
    static let commandBytesMax = KeyValueLimits.valueBytesMax + 1024 * 1024
    /// Keys of a DEL that takes the short path. A longer one is a transaction.
    static let keysPerDeleteMax = KeyValueLimits.keysPerDeleteMax
    /// Keys of one command.
    static let keysMax: Int = KeyspaceLimits.stepsMax
    /// Commands between MULTI and EXEC, where a command counts once for each key; and the bytes of their arguments.
    static let queuedStepsMax: Int = KeyspaceLimits.stepsMax
    static let queuedBytesMax: Int = commandBytesMax
    /// Keys that one connection watches, and their bytes.
    static let watchedKeysMax: Int = 4096
    static let watchedBytesMax: Int = 1024 * 1024
    /// Writes of one connection that are in flight and return values. Their answers can't wait once they are made.
    static let writesWithValuesMax: Int = 16
    /// One pattern of SCAN or KEYS.
    static let keyPatternBytesMax: Int = KeyValueLimits.keyBytesMax
    /// Matching a page of keys may take this many steps, and some more for each byte of the keys.
    static let matchStepsMin: Int = 65_536
    static let matchStepsPerByteMax: Int = 16
    /// The most steps for a page, however large: they run on the event loop.
    static let matchStepsMax: Int = 32 << 20
    /// What INFO and CLIENT count in the queue of MULTI, because EXEC builds all their replies at once.
    static let reportBytes: Int = 16 << 10
    /// How long INFO waits for a new count of the keys.
    static let censusMillisecondsMax: Int64 = 250
    /// A listener remembers at least this many unused cursors of SCAN, or this many bytes of their keys.
    static let cursorsMax: Int = 16_384
    static let cursorBytesMax: Int = 4 * 1024 * 1024
    /// Names or patterns that `CONFIG GET`, `COMMAND` and `INFO` look at.
    static let namesMax = 128
    /// One pattern of `CONFIG GET` or `COMMAND LIST`.
    static let patternBytesMax = 256
    /// The length of a client's name (`CLIENT SETNAME`, `SETINFO`, `HELLO SETNAME`).
    static let clientNameBytesMax = 1024
    /// Requests of one connection without a written answer; at this many the server stops reading from the socket.
    static let pipelinedRequestsMax = 1024
    /// Bytes of keys and values that one connection may have in flight before the server stops reading.
    static let pipelinedBytesMax = 32 * 1024 * 1024
    /// Bytes of answers that wait for an earlier one before the server stops starting requests.
    static let heldReplyBytesMax = 4 * 1024 * 1024
    /// Open connections. A further one gets an error and is closed.
    static let connectionsMax = 10_000
    /// An output buffer that grew beyond this is given back when it's empty.
    static let idleBufferBytesMax = 16 * 1024
    static let timeouts: ConnectionFlow.Timeouts = ConnectionFlow.Timeouts(
        closing: .milliseconds(answerMillisecondsMax), silence: .seconds(1), linger: .seconds(1),
        lingerAtStop: .milliseconds(100))
    /// How long a request waits for the store. Also how long a client may take to read the last answers.
    static let answerMillisecondsMax: Int64 = 15_000
    /// Bytes of answers that are collected into one write.
    static let outputBytesMax = 1024 * 1024
    /// The same while half of the node's memory for answers is in use.
    static let scarceOutputBytesMax: Int = 64 * 1024
    /// How long `close()` waits for requests in flight.
    static let shutdownMillisecondsMax: Int64 = 5000
}
