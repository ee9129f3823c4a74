// A loopback port that refuses every connection. The test process holds it, so no other program can listen there.
import Glibc

public enum ClosedPort {
    /// Bound, and never listened on.
    public static let number: UInt16 = {
        let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var local = sockaddr_in()
        local.sin_family = sa_family_t(AF_INET)
        local.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &local) {
            // The socket calls take every kind of address as a `sockaddr`.
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, size) == 0 && getsockname(socket, $0, &size) == 0
            }
        }
        precondition(isBound, "no loopback port is free")
        return UInt16(bigEndian: local.sin_port)
    }()

    public static var address: String { "127.0.0.1:\(number)" }
}
