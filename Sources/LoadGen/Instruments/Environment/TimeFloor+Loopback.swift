// How long a request and its answer take on this machine when the server does nothing: one byte to another thread and
// back, over TCP on 127.0.0.1.
import Base
internal import Glibc

extension TimeFloor {
    /// Makes `count` round trips, one after the other, or as many as fit into half a second.
    /// - Returns: nil when the connection fails.
    public static func loopback(count: Int = 1000) -> TimeFloor? {
        guard let (client, server) = connectedPair() else { return nil }
        let echo = WorkerThread(name: "loopback") {
            while receiveByte(server), sendByte(server) {}
            shutdown(server, Int32(SHUT_RDWR))
        }
        defer {
            shutdown(client, Int32(SHUT_RDWR))
            echo.join()
            close(client)
            close(server)
        }
        let end = MonotonicClock.now() + 500_000_000
        var times: [Double] = []
        repeat {
            let start = MonotonicClock.now()
            guard sendByte(client), receiveByte(client) else { return nil }
            times.append(MonotonicClock.seconds(from: start, to: MonotonicClock.now()))
        } while times.count < count && MonotonicClock.now() < end
        return of(times)
    }

    /// Nagle's algorithm delays nothing here: each answer acknowledges the only byte under way.
    private static func sendByte(_ socket: Int32) -> Bool {
        var byte: UInt8 = 0
        return send(socket, &byte, 1, Int32(MSG_NOSIGNAL)) == 1
    }

    private static func receiveByte(_ socket: Int32) -> Bool {
        var byte: UInt8 = 0
        while true {
            let count = recv(socket, &byte, 1, 0)
            if count >= 0 || errno != EINTR { return count == 1 }
        }
    }

    private static func connectedPair() -> (client: Int32, server: Int32)? {
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let listener = socket(AF_INET, kind, 0)
        guard listener >= 0 else { return nil }
        defer { close(listener) }
        let client = socket(AF_INET, kind, 0)
        guard client >= 0 else { return nil }
        var local = sockaddr_in()
        local.sin_family = sa_family_t(AF_INET)
        local.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var address = unsafeBitCast(local, to: sockaddr.self)
        var length = socklen_t(MemoryLayout<sockaddr>.size)
        if bind(listener, &address, length) == 0, listen(listener, 1) == 0,
            getsockname(listener, &address, &length) == 0, connect(client, &address, length) == 0
        {
            let server = accept(listener, nil, nil)
            if server >= 0 { return (client, server) }
        }
        close(client)
        return nil
    }
}
