// A host and a port as people type them: `:7001`, `host:7001`, `7001`, `[::1]:7001`. An empty host means loopback,
// never "all interfaces": a node is not opened to the network by leaving something out.
import Glibc
import NIOCore
import UserInput

/// Where a listener is bound, or where a client connects.
package struct ListenAddress: Hashable, Sendable, CustomStringConvertible {
    static let loopback = "127.0.0.1"
    /// RFC 1035, 2.3.4.
    static let hostBytesMax = 253

    /// A name or an address, without the brackets of IPv6.
    package var host: String
    /// 0 asks the kernel for a free port; it is of use to listeners only.
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Reads an address as people type it. It may have blanks around it, or be a URL such as `http://host:80/`.
    package init(parsing text: String) throws(CommandError) {
        let address = TypedValue.endpoint(text).address
        if address.utf8.contains(UInt8(ascii: ",")) {
            throw .usage("\(TypedValue.quoted(text)) is a list; give one address")
        }
        if address.utf8.contains(UInt8(ascii: "/")) {
            throw .usage(
                "\(TypedValue.quoted(text)) has a path, a user, an unknown scheme or no valid port; write host:port")
        }
        try self.init(exactly: address)
    }

    /// Reads `:7001`, `7001`, `host:7001` or `[v6]:7001`, and nothing else.
    package init(exactly text: String) throws(CommandError) {
        let bytes = Array(text.utf8)
        guard !bytes.isEmpty else {
            throw .usage("the address is empty; write host:port, for example 127.0.0.1:7001")
        }
        if bytes[0] == UInt8(ascii: "[") {
            guard let end = bytes.lastIndex(of: UInt8(ascii: "]")) else {
                throw .usage(
                    "\(TypedValue.quoted(text)) is not an address: the bracket is never closed; write [::1]:7001")
            }
            let host = bytes[1..<end]
            guard end + 1 < bytes.count, bytes[end + 1] == UInt8(ascii: ":") else {
                throw .usage("\(TypedValue.quoted(text)) has no port; write [host]:port, for example [::1]:7001")
            }
            guard host.contains(UInt8(ascii: ":")), host.allSatisfy(Self.isIPv6Byte) else {
                throw .usage(
                    "\(TypedValue.quoted(text)) is not an address: brackets hold an IPv6 address, as in [::1]:7001")
            }
            self.init(
                host: String(decoding: host, as: UTF8.self), port: try Self.port(bytes[(end + 2)...], of: text))
            return
        }
        guard let colon = bytes.lastIndex(of: UInt8(ascii: ":")) else {
            guard bytes.allSatisfy(Self.isDigit) else {
                let host = bytes.count <= 64 ? text : "localhost"
                throw .usage(
                    "\(TypedValue.quoted(text)) has no port; write host:port, for example \(host):7001"
                )
            }
            self.init(host: Self.loopback, port: try Self.port(bytes[...], of: text))
            return
        }
        let host = bytes[..<colon]
        guard !host.contains(UInt8(ascii: ":")) else {
            throw .usage("\(TypedValue.quoted(text)) is not an address: put an IPv6 host in brackets, as in [::1]:7001")
        }
        guard host.count <= Self.hostBytesMax, host.allSatisfy(Self.isHostByte) else {
            throw .usage(
                "\(TypedValue.quoted(text)) is not an address: a host name has letters, digits, dots and dashes only")
        }
        self.init(
            host: host.isEmpty ? Self.loopback : String(decoding: host, as: UTF8.self),
            port: try Self.port(bytes[(colon + 1)...], of: text))
    }

    /// Whether a client can connect to this address: its host is no wildcard and its port is not 0.
    package var isDialable: Bool { port != 0 && host != "0.0.0.0" && host != "::" }

    /// As it is typed: host:port, an IPv6 host in brackets.
    package var description: String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    private static func port(_ digits: ArraySlice<UInt8>, of text: String) throws(CommandError) -> Int {
        guard !digits.isEmpty else {
            throw .usage(
                "\(TypedValue.quoted(text)) has no port after the colon; write host:port, for example 127.0.0.1:7001")
        }
        guard digits.count <= 5, digits.allSatisfy(isDigit), let port = Int(String(decoding: digits, as: UTF8.self)),
            port <= UInt16.max
        else {
            throw .usage("\(TypedValue.quoted(text)) has no valid port: a port is a number from 0 to 65535")
        }
        return port
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9")
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        let lower = byte | 0x20
        return lower >= UInt8(ascii: "a") && lower <= UInt8(ascii: "z")
    }

    private static func isHostByte(_ byte: UInt8) -> Bool {
        isDigit(byte) || isLetter(byte) || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "-")
            || byte == UInt8(ascii: "_")
    }

    private static func isIPv6Byte(_ byte: UInt8) -> Bool {
        // A zone, as in fe80::1%eth0, has letters of its own.
        isHostByte(byte) || byte == UInt8(ascii: ":") || byte == UInt8(ascii: "%")
    }
}

// MARK: - Sockets

extension ListenAddress {
    /// Returns the error for a failed bind. It names the listener, the reason, and the option to change.
    package func unusable(by listener: String, because error: any Error, option: String) -> CommandError {
        let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
        return unusable(by: listener, because: reason, option: option)
    }

    private func unusable(by listener: String, because reason: String, option: String) -> CommandError {
        .failed("the \(listener) listener can't use \(self): \(reason); give another address with \(option)")
    }

    /// Throws if a listener can't be bound here: the host doesn't resolve or is another machine, or the port is in use
    /// or not allowed. Binds a socket briefly, and may block on the resolver.
    /// - Parameter mayBeInUse: accepts a port that another process holds.
    func checkListener(_ listener: String, option: String, mayBeInUse: Bool = false) throws(CommandError) {
        guard let failure = ResolvedAddress.all(of: host, port: port).first?.bindFailure else {
            throw unusable(by: listener, because: "the name '\(host)' can't be resolved", option: option)
        }
        if failure != 0, !(mayBeInUse && failure == EADDRINUSE) {
            throw unusable(by: listener, because: String(cString: strerror(failure)), option: option)
        }
    }

    /// Whether two listeners would ask for the same port of one address. May block on the resolver.
    func overlaps(_ other: ListenAddress) -> Bool {
        guard port == other.port, port != 0 else { return false }
        let hosts = [host, other.host].map { (name: String) -> String in
            ResolvedAddress.all(of: name).first?.host ?? name
        }
        let isIPv4 = hosts.allSatisfy { !$0.utf8.contains(UInt8(ascii: ":")) }
        return hosts[0] == hosts[1] || isIPv4 && hosts.contains("0.0.0.0")
    }
}
