// The bounds of the RESP front end. Those that all listeners share are in `ConnectionLimits`.
import KeyValue

/// Limits of one RESP connection and of the listener.
enum RESPLimits {
    /// One line of plain text: an inline command or the header of an array or a bulk string.
    static let lineBytesMax = 64 * 1024
    /// Elements of one command.
    static let argumentsMax = 1024 * 1024
    static let bulkBytesMax = KeyValueLimits.valueBytesMax
    /// The size of a whole command: the largest SET, plus room for a long DEL.
    static let commandBytesMax = KeyValueLimits.valueBytesMax + 1024 * 1024
    /// Keys of one DEL; each may cost a read and a write.
    static let keysPerDeleteMax = KeyValueLimits.keysPerDeleteMax
    /// Names or patterns that `CONFIG GET` and `COMMAND INFO` look at.
    static let namesMax = 128
    /// One pattern of `CONFIG GET`.
    static let patternBytesMax = 256
    /// The length of a client's name (`CLIENT SETNAME`, `SETINFO`, `HELLO SETNAME`).
    static let clientNameBytesMax = 1024
    /// Requests of one connection without a written answer; at this many the server stops reading from the socket.
    static let pipelinedRequestsMax = 1024
    /// Bytes of keys and values that one connection may have in flight before the server stops reading.
    static let pipelinedBytesMax = 32 * 1024 * 1024
    /// Bytes of answers that wait for an earlier one before the server stops starting requests and reading values.
    static let heldReplyBytesMax = 4 * 1024 * 1024
    /// Open connections. A further one gets an error and is closed.
    static let connectionsMax = 10_000
    /// An output buffer that grew beyond this is given back when it's empty.
    static let idleBufferBytesMax = 16 * 1024
    /// After the last answer the server waits this long for the client to close first, because a reset could discard
    /// answers.
    static let lingerMillisecondsMax: Int64 = 1000
    /// The same while the server shuts down.
    static let shutdownLingerMillisecondsMax: Int64 = 100
    /// How long a request waits for the store. Also how long a client may take to read the last answers.
    static let answerMillisecondsMax: Int64 = 15_000
    /// Bytes of answers that are collected into one write.
    static let outputBytesMax = 1024 * 1024
    /// How long `close()` waits for requests in flight.
    static let shutdownMillisecondsMax: Int64 = 5000
}
