// Ports for the embedded nodes. They are taken from below the kernel's range for outgoing connections: a port from that
// range could be taken by any client while its node is down, and the node could not come back.
import Glibc
import LabKit
package import LoadCore
import Synchronization

package enum FreePorts {
    private static let lowest: UInt16 = 17_000
    /// The most ports that this process reserves; beyond that, the oldest reservation ends. The number is enough for
    /// the largest cluster several times over, so the oldest reservation belongs to a cluster that has ended.
    private static let reservationsMax: Int = 256
    /// The sockets that hold this process's reservations, oldest first.
    private static let reservations: Mutex<[Int32]> = Mutex([])

    /// `count` different loopback ports on which nobody listens now, and which no other LoadGen has reserved.
    package static func find(_ count: Int, seed: UInt64) throws(LoadGenError) -> [UInt16] {
        let end = min(outgoingRangeStart(), 32_768)
        guard end > lowest, Int(end - lowest) > count * 4 else {
            throw LoadGenError.cluster(
                "the kernel's range of outgoing ports (net.ipv4.ip_local_port_range) leaves no ports for listeners "
                    + "above \(lowest); raise its lower bound to 32768")
        }
        let span = Int(end - lowest)
        var candidate = Int(seed % UInt64(span))
        var ports: [UInt16] = []
        for _ in 0..<span where ports.count < count {
            let port = lowest + UInt16(candidate)
            if isFree(port), reserve(port) { ports.append(port) }
            candidate = (candidate + 1) % span
        }
        guard ports.count == count else {
            throw LoadGenError.cluster("fewer than \(count) free ports between \(lowest) and \(end) on 127.0.0.1")
        }
        return ports
    }

    private static func outgoingRangeStart() -> UInt16 {
        UInt16(SystemFiles.text("/proc/sys/net/ipv4/ip_local_port_range").prefix(while: \.isNumber)) ?? 32_768
    }

    /// Keeps other LoadGens off a port, also before its node listens and while that is down. The reservation is a name
    /// in the abstract socket namespace: it needs no file, belongs to the network namespace, and ends with the process.
    /// - Returns: false if the port is reserved already.
    private static func reserve(_ port: UInt16) -> Bool {
        let socket = Glibc.socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        // A sandbox may forbid such sockets. The port is still free.
        guard socket >= 0 else { return true }
        var name = sockaddr_un()
        name.sun_family = sa_family_t(AF_UNIX)
        // Unsafe: the name is shorter than `sun_path`, and `bind` takes every address as a `sockaddr`.
        withUnsafeMutableBytes(of: &name.sun_path) { $0.copyBytes(from: "\0strata-loadgen-port-\(port)".utf8) }
        let code = withUnsafePointer(to: &name) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0 ? 0 : errno
            }
        }
        guard code == 0 else {
            close(socket)
            return code != EADDRINUSE
        }
        reservations.withLock { held in
            held.append(socket)
            if held.count > reservationsMax { close(held.removeFirst()) }
        }
        return true
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return false }
        defer { close(socket) }
        var target = sockaddr_in()
        target.sin_family = sa_family_t(AF_INET)
        target.sin_port = port.bigEndian
        target.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        return withUnsafePointer(to: &target) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
