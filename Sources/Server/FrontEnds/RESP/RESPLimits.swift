// The bounds of the RESP front end. Those that all listeners share are in `ConnectionLimits`.
import FrontEndKit
import KeyValue
import NIOCore

/// Limits of one RESP connection and of the listener.
enum RESPLimits {
    /// The longest line of plain text: an inline command, or the header of an array or a bulk string. A longer one is a
    /// protocol error, which closes the connection.
    static let lineBytesMax = 64 * 1024
    /// The most elements of one command. More are a protocol error, which closes the connection.
    static let argumentsMax = 1024 * 1024
    static let bulkBytesMax = KeyValueLimits.valueBytesMax
    /// The size of a whole command: the largest SET, plus space for a long DEL. A larger one is a protocol error.
    static let commandBytesMax = KeyValueLimits.valueBytesMax + 1024 * 1024
    /// Keys of a DEL that takes the short path. A longer one is a transaction.
    static let keysPerDeleteMax = KeyValueLimits.keysPerDeleteMax
    /// Keys of a read that is answered from borrowed values, on the event loop. A longer one is a transaction.
    static let keysAtOnceMax: Int = 256
    /// Keys of one command.
    static let keysMax: Int = KeyspaceLimits.stepsMax
    /// Commands between MULTI and EXEC, where a command counts once for each key; and the bytes of their arguments.
    static let queuedStepsMax: Int = KeyspaceLimits.stepsMax
    static let queuedBytesMax: Int = commandBytesMax
    /// The most keys that one connection watches, and their bytes. A further WATCH fails, and the next EXEC answers
    /// null.
    static let watchedKeysMax: Int = 4096
    static let watchedBytesMax: Int = 1024 * 1024
    /// The most writes and scripts of one connection that are in flight and return values. At this many the server
    /// stops reading. Their answers take memory as soon as they are applied, whether or not the client reads them.
    static let writesWithValuesMax: Int = 16
    /// A write does not count there if the values that it returns are small now, and the requests in flight have at
    /// most this many bytes on average.
    static let smallRequestBytesMax: Int = 1024
    /// The longest pattern of SCAN or KEYS. A longer one gets an error.
    static let keyPatternBytesMax: Int = KeyValueLimits.keyBytesMax
    /// Matching a page of keys against a pattern may take this many steps, and `matchStepsPerByteMax` more for each
    /// byte of the keys. A pattern that needs more gets an error.
    static let matchStepsMin: Int = 65_536
    static let matchStepsPerByteMax: Int = 16
    /// The most steps for a page of any size, because matching runs on the event loop.
    static let matchStepsMax: Int = 32 << 20
    /// The bytes that INFO or CLIENT counts in the queue of MULTI, because EXEC builds all their replies at once.
    static let reportBytes: Int = 16 << 10
    /// The same for SLOWLOG.
    static let slowLogBytes: Int = 256 << 10
    /// How long CLIENT LIST and CLIENT KILL wait for the other event loops. After that they answer with an error.
    static let visitTimeMax: TimeAmount = .seconds(5)
    /// How long INFO waits for a new count of the keys. After that it shows the previous count.
    static let censusMillisecondsMax: Int64 = 250
    /// A listener remembers at least this many unused cursors of SCAN, or `cursorBytesMax` bytes of their keys. A
    /// forgotten cursor gets the error "invalid cursor".
    static let cursorsMax: Int = 16_384
    static let cursorBytesMax: Int = 4 * 1024 * 1024
    /// The most names or patterns in one `CONFIG GET`, `COMMAND` or `INFO`. A command with more gets an error.
    static let namesMax = 128
    /// The longest pattern of `CONFIG GET` or `COMMAND LIST`. A longer one gets an error.
    static let patternBytesMax = 256
    /// The longest name of a client (`CLIENT SETNAME`, `SETINFO`, `HELLO SETNAME`). A longer one gets an error.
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
    /// How long a closing connection waits for its client to read the last answers, and then to close. After that the
    /// server cuts the connection.
    static let timeouts: ConnectionFlow.Timeouts = ConnectionFlow.Timeouts(
        closing: .milliseconds(answerMillisecondsMax), silence: .seconds(1), linger: .seconds(1),
        lingerAtStop: .milliseconds(100))
    /// How long a request waits for the store. Then a read gets `TRYAGAIN`, and a write gets `UNKNOWN`. Also how
    /// long a client may take to read the last answers.
    static let answerMillisecondsMax: Int64 = 15_000
    /// The time after a lone script's `UNKNOWN` in which the next command is refused. django-redis would go on at
    /// once, and do the script's work again with GET and SET.
    static let scriptFallbackTime: TimeAmount = .seconds(1)
    /// Bytes of answers that are collected into one write; the last value may exceed it. While the socket has not
    /// accepted this many, the server starts no requests and reads no values for the connection.
    static let outputBytesMax = 1024 * 1024
    /// Replaces ``outputBytesMax`` while half of the node's memory for answers is in use. One value may exceed it.
    /// Further answers wait for the socket, and writes that return values run one at a time.
    static let scarceOutputBytesMax: Int = 64 * 1024
    /// How long `close()` waits for requests in flight.
    static let shutdownMillisecondsMax: Int64 = 5000
    /// How long a node that stops still starts the commands of a pipeline. The rest gets `TRYAGAIN`.
    static let pipelineAtStopMax: TimeAmount = .seconds(1)
}
