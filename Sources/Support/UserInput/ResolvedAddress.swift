// The system's resolver, for callers that need all addresses or one family. SwiftNIO's gives only the first: for
// `localhost` that may be `::1`, where a default server does not listen.
package import Glibc

/// An IPv4 or IPv6 address with a port, as the kernel takes it.
package struct ResolvedAddress: Hashable, Sendable {
    package let family: Int32
    /// A `sockaddr_in` or `sockaddr_in6`.
    package let bytes: [UInt8]

    /// Returns a host's addresses; none if the lookup fails. Blocks, except with `AI_NUMERICHOST`.
    package static func all(of host: String, port: Int = 0, family: Int32 = AF_UNSPEC, flags: Int32 = 0) -> [Self] {
        var hints = addrinfo()
        (hints.ai_family, hints.ai_socktype, hints.ai_flags) = (family, Int32(SOCK_STREAM.rawValue), flags)
        // Unsafe: getaddrinfo allocates the list, which is freed below, and gives each address's length.
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, String(port), &hints, &list) == 0, let list else { return [] }
        defer { freeaddrinfo(list) }
        return sequence(first: list.pointee, next: { $0.ai_next?.pointee }).map {
            let bytes = UnsafeRawBufferPointer(start: $0.ai_addr, count: Int($0.ai_addrlen))
            return Self(family: $0.ai_family, bytes: Array(bytes))
        }
    }

    /// Whether a name or an address is one of this machine's, because only those can be bound. May block.
    package static func isOwn(_ host: String) -> Bool { all(of: host).first?.bindFailure == 0 }

    /// The address without its port. An IPv6 address keeps its zone.
    package var host: String? {
        var text = [UInt8](repeating: 0, count: Int(NI_MAXHOST))
        let code = call { getnameinfo($0, $1, &text, socklen_t(NI_MAXHOST), nil, 0, NI_NUMERICHOST) }
        return code == 0 ? String(decoding: text.prefix { $0 != 0 }, as: UTF8.self) : nil
    }

    /// The number of the error with which a listener here would fail; 0 if it would not.
    package var bindFailure: Int32 {
        let probe = socket(family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return errno }
        defer { close(probe) }
        var isReused: Int32 = 1
        setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &isReused, socklen_t(MemoryLayout<Int32>.size))
        return call { bind(probe, $0, $1) == 0 ? 0 : errno }
    }

    /// This machine's address on the route to this one. Nothing is sent: connecting a UDP socket only asks the kernel.
    package var source: ResolvedAddress? {
        let probe = socket(family, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return nil }
        defer { close(probe) }
        guard call({ connect(probe, $0, $1) }) == 0 else { return nil }
        var (own, length) = (bytes, socklen_t(bytes.count))
        // Unsafe: the kernel writes at most `length` bytes, which is the size of this family's addresses.
        let code = own.withUnsafeMutableBytes {
            getsockname(probe, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), &length)
        }
        return code == 0 ? Self(family: family, bytes: own) : nil
    }

    /// Passes the address to a system call. Unsafe: the pointer is valid only during the call.
    package func call(_ function: (UnsafePointer<sockaddr>?, socklen_t) -> Int32) -> Int32 {
        bytes.withUnsafeBytes { function($0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
    }
}
