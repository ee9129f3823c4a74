// One non-blocking connection, with TLS and RESP's sign-in. It knows nothing of operations, keys or clocks. It must
// not block, and must not allocate once its buffers have grown. Only the TLS library allocates for each request.
import Glibc
import NIOSSL
import StrataClient

/// Owned by one event loop thread; not for sharing.
final class Connection {
    enum State {
        case closed, connecting, open
    }

    /// The protocol that is set up once TCP is connected.
    enum Handshake {
        /// The connection signs in.
        case resp
        /// Each request carries the credentials.
        case http
        /// As `http`, and TLS asks for HTTP/2.
        case grpc
    }

    private(set) var state = State.closed
    private(set) var descriptor: Int32 = -1
    private var outgoing: UnsafeMutableRawBufferPointer
    private var outgoingStart = 0
    private var outgoingEnd = 0
    private var incoming: UnsafeMutableRawBufferPointer
    private var incomingStart = 0
    private var incomingEnd = 0
    private var tls: TLSSession?
    private let access = ClusterAccess.current
    private let handshake: Handshake
    private var address: SocketAddress?
    /// The socket is connected, and the answer to the greeting has not come yet.
    private var isGreeting = false
    /// Why a certificate or the credentials were last refused.
    private(set) var refusal: String?

    static let incomingBytesMax = RESPParser.bulkBytesMax + RESPParser.lineBytesMax

    init(_ handshake: Handshake, incomingBytes: Int = 4096) {
        self.handshake = handshake
        outgoing = .allocate(byteCount: 512, alignment: 16)
        incoming = .allocate(byteCount: incomingBytes, alignment: 16)
    }

    deinit {
        close()
        outgoing.deallocate()
        incoming.deallocate()
    }

    /// Begins to connect. False when that failed at once, or when the credentials may not be sent to `address`.
    func connect(to address: SocketAddress, on host: any LoopHost) -> Bool {
        close()
        guard access.mayConnect(to: address) else { return false }
        self.address = address
        descriptor = host.beginConnect(to: address)
        state = descriptor >= 0 ? .connecting : .closed
        return descriptor >= 0
    }

    /// Called when a connecting socket is ready. False when the connection could not be made. With TLS or credentials
    /// the state stays `connecting` until the server has accepted them.
    func finishConnecting() -> Bool {
        if isGreeting { return continueGreeting() }
        var code: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size) == 0, code == 0 else {
            close()
            return false
        }
        if let context = handshake == .grpc ? access.grpcContext : access.context, let address {
            tls = try? TLSSession(socket: descriptor, to: address, context: context)
            guard tls != nil else { return false }
        }
        guard handshake == .resp, let greeting = access.respGreeting else {
            state = .open
            return true
        }
        isGreeting = true
        write(greeting)
        return flush()
    }

    /// Why TLS has ended the connection, if a certificate was refused.
    var tlsRefusal: String? {
        guard let error = tls?.failure, let address else { return nil }
        return ClientError.tlsRefusal(error, by: "\(address)")?.description
    }

    private func continueGreeting() -> Bool {
        let isAlive = receive() && flush()
        if tls?.failure != nil { refusal = tlsRefusal }
        switch RESPParser.parse(received) {
        case .incomplete: return isAlive
        case .malformed: return false
        case .reply(let reply):
            if reply.kind == .error { refusal = String(decoding: reply.payload, as: UTF8.self) }
            guard reply.kind == .status else { return false }
            consume(bytes: reply.byteCount)
            isGreeting = false
            state = .open
            return isAlive
        }
    }

    func close() {
        if descriptor >= 0 {
            Glibc.close(descriptor)
        }
        descriptor = -1
        tls = nil
        isGreeting = false
        state = .closed
        outgoingStart = 0
        outgoingEnd = 0
        incomingStart = 0
        incomingEnd = 0
    }

    var hasUnsentBytes: Bool { tls?.hasUnsentBytes ?? (outgoingStart < outgoingEnd) }

    /// The bytes that were written and not flushed; valid until the next write.
    var unsent: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: outgoing[outgoingStart..<outgoingEnd]) }

    /// Lets `fill` append at most `bytesMax` bytes to what the next `flush()` sends; it returns how many it wrote. The
    /// requests in flight bound the buffer. Unsafe: `fill` must not keep the pointer.
    func write(bytesMax: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Int) {
        if outgoingEnd + bytesMax > outgoing.count {
            let unsent = unsent
            let larger = UnsafeMutableRawBufferPointer.allocate(
                byteCount: max(outgoing.count, 2 * unsent.count + bytesMax), alignment: 16)
            larger.copyMemory(from: unsent)
            outgoing.deallocate()
            (outgoing, outgoingStart, outgoingEnd) = (larger, 0, unsent.count)
        }
        outgoingEnd += fill(UnsafeMutableRawBufferPointer(rebasing: outgoing[outgoingEnd...]))
    }

    func write(_ bytes: [UInt8]) {
        write(bytesMax: bytes.count) { buffer in
            bytes.withUnsafeBytes { buffer.copyMemory(from: $0) }
            return bytes.count
        }
    }

    /// Sends as many bytes as the socket accepts. False when the connection is broken.
    func flush() -> Bool {
        if let tls {
            if outgoingEnd > 0 { tls.write(UnsafeRawBufferPointer(rebasing: outgoing[..<outgoingEnd])) }
            outgoingEnd = 0
            return tls.flush()
        }
        while outgoingStart < outgoingEnd {
            let count = send(
                descriptor, outgoing.baseAddress! + outgoingStart, outgoingEnd - outgoingStart,
                Int32(MSG_NOSIGNAL))
            if count < 0 {
                if errno == EINTR { continue }
                return errno == EAGAIN
            }
            outgoingStart += count
        }
        (outgoingStart, outgoingEnd) = (0, 0)
        return true
    }

    /// Reads once. False when the peer closed or the connection is broken.
    func receive() -> Bool {
        if let tls { return tls.receive(append) }
        makeSpace()
        while true {
            let count = recv(descriptor, incoming.baseAddress! + incomingEnd, incoming.count - incomingEnd, 0)
            if count > 0 {
                incomingEnd += count
                return true
            }
            if count < 0 {
                if errno == EINTR { continue }
                return errno == EAGAIN
            }
            return false
        }
    }

    /// The bytes that are not consumed yet; valid until the next read.
    var received: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: incoming[incomingStart..<incomingEnd]) }

    func consume(bytes: Int) {
        incomingStart += bytes
        if incomingStart == incomingEnd {
            incomingStart = 0
            incomingEnd = 0
        }
    }

    /// Adds decrypted bytes. False when the server has sent more than the longest reply.
    private func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard incomingEnd - incomingStart + bytes.count <= Self.incomingBytesMax else { return false }
        var rest = bytes[...]
        while !rest.isEmpty {
            makeSpace()
            let part = UnsafeRawBufferPointer(rebasing: rest.prefix(incoming.count - incomingEnd))
            UnsafeMutableRawBufferPointer(rebasing: incoming[incomingEnd...]).copyMemory(from: part)
            incomingEnd += part.count
            rest = rest.dropFirst(part.count)
        }
        return true
    }

    private func makeSpace() {
        if incomingEnd < incoming.count { return }
        let unread = incomingEnd - incomingStart
        if incomingStart > 0 {
            incoming.baseAddress!.copyMemory(from: incoming.baseAddress! + incomingStart, byteCount: unread)
        } else {
            precondition(incoming.count < Connection.incomingBytesMax, "the parser bounds a reply below the buffer")
            let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: incoming.count * 2, alignment: 16)
            larger.baseAddress!.copyMemory(from: incoming.baseAddress!, byteCount: unread)
            incoming.deallocate()
            incoming = larger
        }
        incomingStart = 0
        incomingEnd = unread
    }
}
