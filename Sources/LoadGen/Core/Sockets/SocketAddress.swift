// Where a listener is: an IPv4 address and a port, ready for connect(2).
import Glibc
import UserInput

/// A host and port as written by people, and resolved.
package struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
    package let host: String
    package let port: UInt16
    /// The bytes of the resolver's `sockaddr_in`, port included.
    private let address: SIMD16<UInt8>

    package var description: String { "\(host):\(port)" }

    /// Accepts `host:port` and `:port` (loopback), also after `http://`. Names are resolved here, once.
    package init(parsing text: String) throws(LoadGenError) {
        let parts = TypedValue.endpoint(text).address.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let port = UInt16(parts[1]), port > 0 else {
            throw LoadGenError.usage("'\(text)' is not an address; write host:port, for example 127.0.0.1:7001")
        }
        try self.init(host: parts[0].isEmpty ? "127.0.0.1" : String(parts[0]), port: port)
    }

    package init(host: String, port: UInt16) throws(LoadGenError) {
        var hints = addrinfo()
        hints.ai_family = AF_INET
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, String(port), &hints, &found) == 0, let found else {
            throw LoadGenError.usage("the host name '\(host)' can't be resolved to an IPv4 address; check its spelling")
        }
        defer { freeaddrinfo(found) }
        guard let resolved = found.pointee.ai_addr else {
            throw LoadGenError.usage("the host name '\(host)' has no IPv4 address")
        }
        self.host = host
        self.port = port
        // Unsafe: with AF_INET the resolver's address has 16 bytes.
        address = UnsafeRawPointer(resolved).loadUnaligned(as: SIMD16<UInt8>.self)
    }

    private func call(_ function: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
        // Unsafe: a `sockaddr` has the same 16 bytes.
        withUnsafePointer(to: unsafeBitCast(address, to: sockaddr.self)) {
            function($0, socklen_t(MemoryLayout<sockaddr>.size))
        }
    }

    /// Opens a non-blocking TCP socket and begins to connect it, with Nagle's delay off.
    /// - Returns: the descriptor, or -1 with errno set when the peer refuses at once or no socket can be had.
    package func beginConnect() -> Int32 {
        let socket = Glibc.socket(
            AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return -1 }
        var one: Int32 = 1
        setsockopt(socket, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
        let result = call { connect(socket, $0, $1) }
        if result != 0, errno != EINPROGRESS {
            let code = errno
            close(socket)
            errno = code
            return -1
        }
        return socket
    }

    /// A non-blocking listener here, or -1 with errno set.
    package func listen() -> Int32 {
        let socket = Glibc.socket(
            AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return -1 }
        var one: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
        let result = call { bind(socket, $0, $1) }
        guard result == 0, Glibc.listen(socket, 128) == 0 else {
            let code = errno
            close(socket)
            errno = code
            return -1
        }
        return socket
    }

    /// Makes an accepted socket non-blocking and close-on-exec, with Nagle's delay off.
    package static func prepare(_ socket: Int32) {
        _ = fcntl(socket, F_SETFL, fcntl(socket, F_GETFL) | O_NONBLOCK)
        _ = fcntl(socket, F_SETFD, FD_CLOEXEC)
        var one: Int32 = 1
        setsockopt(socket, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
    }
}
