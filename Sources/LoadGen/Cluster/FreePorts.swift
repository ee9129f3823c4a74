// Ports for the embedded nodes. They are taken from outside the kernel's range for outgoing connections, if possible: a
// port from that range could be taken by any client while its node is down, and the node could not come back.
import Glibc
import LabKit
package import LoadCore
import Synchronization

package enum FreePorts {
    private static let range: Range<UInt16> = 17_000..<32_768
    /// The most ports that this process reserves; beyond that, the oldest reservation ends. The number is enough for
    /// the largest cluster several times over, so the oldest reservation belongs to a cluster that has ended.
    private static let reservationsMax: Int = 256
    /// The sockets that hold this process's reservations, oldest first.
    private static let reservations: Mutex<[Int32]> = Mutex([])
    /// Prints at its first use.
    private static let warning: Void = StandardError.write(
        "warning: the nodes listen within net.ipv4.ip_local_port_range, so a client may take a stopped node's port\n")

    /// `count` different loopback ports on which nobody listens now, and which no other LoadGen has reserved.
    package static func find(_ count: Int, seed: UInt64) throws(LoadGenError) -> [UInt16] {
        let (all, isSafe) = candidates(for: count, outgoing: SystemFiles.text("/proc/sys/net/ipv4/ip_local_port_range"))
        if !isSafe { warning }
        let start = Int(seed % UInt64(all.count))
        var ports: [UInt16] = []
        for port in all[start...] + all[..<start] where ports.count < count {
            if try isFree(port), reserve(port) { ports.append(port) }
        }
        guard ports.count == count else {
            throw .cluster("fewer than \(count) free ports between \(all[0]) and \(all[all.count - 1]) on 127.0.0.1")
        }
        return ports
    }

    /// The ports outside the outgoing range. If these are too few, all ports: a listener may bind within it (ip(7)).
    /// - Parameter outgoing: the range's first and last port, as the kernel prints them.
    static func candidates(for count: Int, outgoing: String) -> (ports: [UInt16], isSafe: Bool) {
        let ends = outgoing.split(whereSeparator: \.isWhitespace).compactMap { UInt16($0) }
        let safe = range.filter { ends.count != 2 || $0 < ends[0] || $0 > ends[1] }
        return safe.count > count * 4 ? (safe, true) : (Array(range), false)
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

    private static func isFree(_ port: UInt16) throws(LoadGenError) -> Bool {
        let listener = try SocketAddress(host: "127.0.0.1", port: port).listen()
        if listener >= 0 { close(listener) }
        return listener >= 0
    }
}
