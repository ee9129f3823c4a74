// The interface between an ``HTTP2Session`` and its user.

/// Is told what a session reads and writes, inside `receive` and `drainFrames`. The session knows the one
/// class that conforms, so that it can call it without a retain.
protocol HTTP2SessionDelegate: AnyObject {
    func streamOpened(_ stream: HTTP2Stream, with headers: HeaderBlock)
    /// A part of a DATA frame.
    func streamReceived(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream)
    /// A DATA frame is complete, or the request has ended.
    func frameEnded(on stream: HTTP2Stream)
    /// Bytes have left the stream's outbox for the socket.
    func streamSent(bytes: Int, on stream: HTTP2Stream)
    /// The client has changed the window of this stream, or of all streams if it is nil.
    func windowChanged(of stream: HTTP2Stream?)
    /// The client has reset the stream, or has provoked that. `streamClosed` follows.
    func streamCancelled(_ stream: HTTP2Stream)
    /// The stream is closed. The bytes in its outbox are never sent, and the delegate must drop them.
    func streamClosed(_ stream: HTTP2Stream)
    /// The library answers the client's pings.
    func pingReceived(_ data: UInt64, isAnswer: Bool)
}

/// The error codes that the server sends (RFC 9113 §7).
enum HTTP2Code: UInt32 {
    case noError = 0, protocolError = 1, internalError = 2, refusedStream = 7, cancel = 8, enhanceYourCalm = 11
}

/// The sizes that depend on the node's memory.
struct HTTP2Limits {
    /// The bytes that a client may send on a new stream.
    let streamWindowBytes: Int
    /// The largest frame that the server sends. The library keeps a buffer of that size for good.
    let sentFrameBytesMax: Int
}
