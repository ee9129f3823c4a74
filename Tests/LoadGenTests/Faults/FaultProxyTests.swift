// Tests how the proxy between nodes forwards, blocks and delays bytes, and how it breaks connections.
import Base
import Glibc
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LoadCore

@Suite(.exclusive) struct FaultProxyTests {
    /// Milliseconds; only a test that hangs waits this long.
    private static let waitMax: Int32 = 100_000

    /// A proxy between two ends: node 0 calls node 1. Node 2 calls itself, to learn when the proxy has seen a change.
    private final class Ends {
        let proxy: FaultProxy
        let client: Int32
        private(set) var server: Int32 = -1
        private let listener: Int32
        private let listen: SocketAddress
        private let probe: ProxyLink
        private var others: [Int32] = []

        init(cutFirst: LinkCut? = nil) throws {
            let ports = [UInt16(try freePort()), UInt16(try freePort())]
            let target = try SocketAddress(host: "127.0.0.1", port: ports[0])
            listen = try SocketAddress(host: "127.77.1.2", port: ports[0])
            probe = ProxyLink(
                from: 2, to: 2, listen: try SocketAddress(host: "127.77.3.3", port: ports[1]),
                target: try SocketAddress(host: "127.0.0.1", port: ports[1]))
            listener = target.listen()
            try #require(listener >= 0)
            proxy = try FaultProxy(
                [ProxyLink(from: 0, to: 1, listen: listen, target: target), probe], nodes: 3, seed: 1)
            if let cutFirst { proxy.cut(from: 1, to: 0, cutFirst) }
            client = listen.beginConnect()
            try #require(client >= 0)
            if cutFirst == nil { try #require(accept()) }
        }

        deinit {
            proxy.stop()
            for descriptor in [client, server, listener] + others where descriptor >= 0 { close(descriptor) }
        }

        func accept(milliseconds: Int32 = waitMax) -> Bool {
            guard wait(listener, milliseconds) else { return false }
            server = Glibc.accept(listener, nil, nil)
            return server >= 0
        }

        /// One more connection from node 0 to node 1.
        func connect() throws -> Int32 {
            let socket = listen.beginConnect()
            try #require(socket >= 0)
            others.append(socket)
            return socket
        }

        /// Waits until the proxy has accepted the connections so far and obeys its newest rules. It has done both when
        /// it puts a new connection through.
        func waitForProxy() throws {
            let listener = probe.target.listen()
            try #require(listener >= 0)
            others += [listener, probe.listen.beginConnect()]
            try #require(wait(listener, waitMax))
        }

        /// Bytes that were sent and not acknowledged (SIOCOUTQ).
        func unacknowledged(_ socket: Int32) -> Int32 {
            var count: Int32 = -1
            return ioctl(socket, 0x5411, &count) == 0 ? count : -1
        }

        func wait(_ socket: Int32, _ milliseconds: Int32, for events: Int32 = POLLIN) -> Bool {
            var waiting = pollfd(fd: socket, events: Int16(events), revents: 0)
            return poll(&waiting, 1, milliseconds) == 1
        }

        func send(_ text: String, from socket: Int32) {
            let bytes = Array(text.utf8)
            #expect(Glibc.send(socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
        }

        /// Returns the received text: nil on a time-out or an error, empty at the end of the stream.
        func receive(_ socket: Int32, milliseconds: Int32 = waitMax) -> String? {
            guard wait(socket, milliseconds) else { return nil }
            var bytes = [UInt8](repeating: 0, count: 256)
            let count = recv(socket, &bytes, bytes.count, 0)
            return count < 0 ? nil : String(decoding: bytes.prefix(count), as: UTF8.self)
        }
    }

    /// Milliseconds; how long a blocked link is watched. A slow machine can hide a fault here, but not invent one.
    private let quiet: Int32 = 60

    @Test func bytesPassBothWaysAndSoDoesTheEnd() throws {
        let ends = try Ends()
        ends.send("to", from: ends.client)
        #expect(ends.receive(ends.server) == "to")
        ends.send("fro", from: ends.server)
        #expect(ends.receive(ends.client) == "fro")
        shutdown(ends.server, Int32(SHUT_RDWR))
        #expect(ends.receive(ends.client) == "")
    }

    @Test func aCutHoldsOneDirectionAndHealingDeliversIt() throws {
        let ends = try Ends()
        ends.proxy.cut(from: 0, to: 1)
        ends.send("late", from: ends.client)
        ends.send("prompt", from: ends.server)
        #expect(ends.receive(ends.client) == "prompt")
        #expect(ends.receive(ends.server, milliseconds: quiet) == nil)
        ends.proxy.heal()
        #expect(ends.receive(ends.server) == "late")
    }

    @Test func noConnectionIsMadeAcrossACut() throws {
        let ends = try Ends(cutFirst: .held)
        #expect(!ends.accept(milliseconds: quiet))
        ends.proxy.heal()
        #expect(ends.accept())
        ends.send("hello", from: ends.client)
        #expect(ends.receive(ends.server) == "hello")
    }

    @Test func delayedBytesArriveLaterAndInOrder() throws {
        let ends = try Ends()
        ends.proxy.change { $0[0][1].delayNanoseconds = 50_000_000 }
        // The rule applies once the proxy's thread has seen it. A byte in the opposite direction confirms that.
        ends.send("x", from: ends.server)
        #expect(ends.receive(ends.client) == "x")
        let start = MonotonicClock.now()
        ends.send("a", from: ends.client)
        ends.send("b", from: ends.client)
        var text = ""
        while text.count < 2, let more = ends.receive(ends.server), !more.isEmpty { text += more }
        #expect(text == "ab")
        #expect(MonotonicClock.now() - start >= 50_000_000)
    }

    @Test func aResetEndsBothSides() throws {
        let ends = try Ends()
        ends.proxy.change { $0[0][1].resetsPerMillion = 1_000_000 }
        ends.send("x", from: ends.server)
        #expect(ends.receive(ends.client) == "x")
        ends.send("y", from: ends.client)
        #expect(ends.receive(ends.server) == "")
    }

    /// The sender's kernel gets no acknowledgement and sends again by its own timer, also after the healing.
    @Test func aBlackHoleTakesBytesUntilTheKernelSendsThemAgain() throws {
        let ends = try Ends()
        ends.send("x", from: ends.client)
        #expect(ends.receive(ends.server) == "x")
        try eventually("the byte is acknowledged") { ends.unacknowledged(ends.client) == 0 }
        ends.proxy.cut(from: 0, to: 1, .blackHole)
        ends.proxy.cut(from: 1, to: 0, .blackHole)
        try ends.waitForProxy()
        ends.send("late", from: ends.client)
        ends.send("too", from: ends.server)
        #expect(ends.receive(ends.server, milliseconds: 4 * quiet) == nil)
        #expect(ends.unacknowledged(ends.client) == 4 && ends.unacknowledged(ends.server) == 3)
        ends.proxy.heal()
        #expect(ends.receive(ends.server) == "late")
        #expect(ends.receive(ends.client) == "too")
    }

    @Test func aSocketTurnsDeafOnlyWhenItsBytesAreAcknowledged() throws {
        let ends = try Ends()
        ends.proxy.cut(from: 0, to: 1)
        try ends.waitForProxy()
        var chunk = [UInt8](repeating: 1, count: 1 << 20)
        while Glibc.send(ends.client, chunk, chunk.count, Int32(MSG_DONTWAIT)) > 0 {}
        #expect(!Deafness.set(true, on: ends.client))
        ends.proxy.heal()
        try eventually("the bytes are acknowledged") {
            while recv(ends.server, &chunk, 1 << 20, Int32(MSG_DONTWAIT)) > 0 {}
            return ends.unacknowledged(ends.client) == 0
        }
        #expect(Deafness.set(true, on: ends.client))
    }

    @Test func anAttemptToConnectIntoABlackHoleHangs() throws {
        let ends = try Ends()
        ends.proxy.cut(from: 0, to: 1, .blackHole)
        try ends.waitForProxy()
        let next = try ends.connect()
        #expect(!ends.wait(next, 2 * quiet, for: POLLOUT), "neither made nor refused")
        ends.proxy.heal()
        #expect(ends.wait(next, Self.waitMax, for: POLLOUT), "its first packet is sent again")
        #expect(ends.accept())
        ends.send("hello", from: next)
        #expect(ends.receive(ends.server) == "hello")
    }

    @Test func aCallerThatGaveUpIsNotPutThrough() throws {
        let ends = try Ends(cutFirst: .held)
        try ends.waitForProxy()
        shutdown(ends.client, Int32(SHUT_RDWR))
        ends.proxy.heal()
        #expect(!ends.accept(milliseconds: 2 * quiet))
        _ = try ends.connect()
        #expect(ends.accept())
    }

    @Test func aCutThatClosesEndsConnectionsAndRefusesNewOnes() throws {
        let ends = try Ends()
        ends.send("x", from: ends.server)
        #expect(ends.receive(ends.client) == "x")
        ends.proxy.cut(from: 0, to: 1, .closed)
        #expect(ends.receive(ends.client) == "")
        #expect(ends.receive(ends.server) == "")
        let next = try ends.connect()
        #expect(ends.receive(next) ?? "" == "", "it ends without a byte")
        ends.proxy.heal()
        let last = try ends.connect()
        #expect(ends.accept())
        ends.send("again", from: last)
        #expect(ends.receive(ends.server) == "again")
    }

    @Test func bytesAreCountedByDirection() throws {
        let ends = try Ends()
        ends.send("seven b", from: ends.client)
        #expect(ends.receive(ends.server) == "seven b")
        ends.send("two", from: ends.server)
        #expect(ends.receive(ends.client) == "two")
        #expect(ends.proxy.bytesSent == [[0, 7, 0], [3, 0, 0], [0, 0, 0]])
    }

    @Test func aLineThatLosesAndIsUnevenKeepsTheOrder() throws {
        let ends = try Ends()
        ends.proxy.change { rules in
            rules[0][1].delayNanoseconds = 5_000_000
            rules[0][1].jitterNanoseconds = 5_000_000
            rules[0][1].lossPerMillion = 200_000
        }
        ends.send("x", from: ends.server)
        #expect(ends.receive(ends.client) == "x")
        let letters = (0..<20).map { String(Character(UnicodeScalar(UInt8(97 + $0)))) }
        for (number, letter) in letters.enumerated() {
            ends.send(letter, from: ends.client)
            try eventually("the proxy has read the letter") { ends.proxy.bytesSent[0][1] > number }
        }
        var text = ""
        while text.count < letters.count, let more = ends.receive(ends.server), !more.isEmpty {
            text += more
        }
        #expect(text == letters.joined())
    }
}
