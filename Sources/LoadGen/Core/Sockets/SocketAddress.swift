// Where a listener is: an IPv4 or IPv6 address and a port, ready for connect(2).
import Glibc
import UserInput

/// A host and port as written by people, and resolved.
package struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
    /// Without brackets.
    package let host: String
    package let port: UInt16
    private let address: ResolvedAddress

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Accepts `host:port`, `[IPv6]:port` and `:port` (loopback), also after `http://`. Names are resolved here, once.
    package init(parsing text: String) throws(LoadGenError) {
        try Self.refuseCredentials(in: text)
        guard let parts = TypedValue.endpoint(text).address.wholeMatch(of: /(?:\[([^\[\]]+)\]|([^:\[\]]*)):([^:]*)/),
            let port = UInt16(parts.3), port > 0
        else {
            throw LoadGenError.usage(
                "'\(text)' is not an address; write host:port, for example 127.0.0.1:7001 or [::1]:7001")
        }
        let host = parts.1 ?? parts.2 ?? ""
        try self.init(host: host.isEmpty ? "127.0.0.1" : String(host), port: port)
    }

    /// Refuses addresses with a user or a password, without quoting them. Call it before a list is split at its commas,
    /// because a password may have one.
    package static func refuseCredentials(in text: String) throws(LoadGenError) {
        guard text.contains("@") else { return }
        throw .usage("an address can't hold a user or a password; write host:port, and give --user and --password-file")
    }

    /// A name with addresses of both kinds stands for its IPv4 address.
    /// - Parameter host: an IPv6 address may have its brackets, as some brokers advertise it.
    package init(host: String, port: UInt16) throws(LoadGenError) {
        let host = host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
        let found = ResolvedAddress.all(of: host, port: Int(port))
        guard let address = found.first(where: { $0.family == AF_INET }) ?? found.first else {
            throw LoadGenError.usage("the host name '\(host)' can't be resolved to an address; check its spelling")
        }
        (self.host, self.port, self.address) = (host, port, address)
    }

    /// The 4 or 16 bytes of the host's address, in network byte order.
    package var hostBytes: [UInt8] { Array(address.bytes[address.family == AF_INET ? 4..<8 : 8..<24]) }

    /// Whether the host is this machine.
    package var isLocal: Bool { address.host.map(ResolvedAddress.isOwn) ?? false }

    /// Replaces the host of an address that stands for all interfaces, such as `0.0.0.0:9092`, with this one.
    package func replacingWildcard(in other: String) -> String {
        guard let wildcard = ["0.0.0.0:", "[::]:"].first(where: other.hasPrefix) else { return other }
        return String(description.dropLast(String(port).count) + other.dropFirst(wildcard.count))
    }

    /// Opens a non-blocking TCP socket and begins to connect it, with Nagle's delay off.
    /// - Returns: the descriptor, or -1 with errno set when the peer refuses at once or no socket can be had.
    package func beginConnect() -> Int32 {
        openSocket(level: Int32(IPPROTO_TCP), option: TCP_NODELAY) { socket in
            address.call { connect(socket, $0, $1) } == 0 || errno == EINPROGRESS
        }
    }

    /// A non-blocking listener here, or -1 with errno set.
    package func listen() -> Int32 {
        openSocket(level: SOL_SOCKET, option: SO_REUSEADDR) { socket in
            address.call { bind(socket, $0, $1) } == 0 && Glibc.listen(socket, 128) == 0
        }
    }

    /// Opens a non-blocking TCP socket with one option on. If `start` fails, closes it and keeps errno.
    private func openSocket(level: Int32, option: Int32, start: (Int32) -> Bool) -> Int32 {
        let socket = Glibc.socket(
            address.family, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return -1 }
        var one: Int32 = 1
        setsockopt(socket, level, option, &one, socklen_t(MemoryLayout<Int32>.size))
        guard start(socket) else {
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
