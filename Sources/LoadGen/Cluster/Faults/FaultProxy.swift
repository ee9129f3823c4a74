// A TCP proxy for all connections between the nodes of the embedded cluster. It can cut or delay one direction and
// break connections, without root. Each directed pair of nodes has its own loopback address, so the proxy knows sender
// and receiver without parsing traffic. A cut that leaves connections open (`LinkCut`) loses no bytes: they arrive
// after it heals, as with TCP retransmission.
import Base
import Glibc
import LabKit
import LoadCore
import Synchronization

/// One listener: connections from one node to one port of another.
struct ProxyLink: Hashable, Sendable {
    /// `from` and `to` are node indices.
    var from: Int
    var to: Int
    var listen: SocketAddress
    var target: SocketAddress
}

/// Forwards connections on a thread of its own, by rules that any thread may change.
package final class FaultProxy: Sendable {
    private struct Shared {
        /// By sender, then receiver.
        var rules: [[LinkRules]]
        var isStopping = false
    }

    private let shared: Mutex<Shared>
    private let wakeUp: Int32
    private let end = Occurrence()
    /// The rules without a fault.
    private let healthy: [[LinkRules]]
    private let bytes: LinkBytes

    /// Listens for all links, then forwards until ``stop()``.
    /// - Parameter delayNanoseconds: the delay of each link while it has no fault.
    init(_ links: [ProxyLink], nodes: Int, seed: UInt64, delayNanoseconds: UInt64 = 0) throws(LoadGenError) {
        let rules = LinkRules(delayNanoseconds: delayNanoseconds)
        healthy = Array(repeating: Array(repeating: rules, count: nodes), count: nodes)
        bytes = LinkBytes(nodes: nodes)
        shared = Mutex(Shared(rules: healthy))
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            throw LoadGenError.failed("no socket for the fault proxy: \(String(cString: strerror(errno)))")
        }
        wakeUp = ends[1]
        var listeners: [Int32] = []
        for link in links {
            let listener = link.listen.listen()
            guard listener >= 0 else {
                let why = String(cString: strerror(errno))
                for descriptor in listeners + ends { close(descriptor) }
                throw LoadGenError.cluster("the fault proxy can't listen on \(link.listen): \(why)")
            }
            listeners.append(listener)
        }
        let sockets = listeners
        let waking = ends[0]
        WorkerThread(name: "proxy") { [self] in
            var loop = ProxyLoop(links, listeners: sockets, waking: waking, seed: seed, bytes: bytes)
            while loop.step({ self.current }) {}
            loop.close()
            end.happen()
        }
    }

    private var current: [[LinkRules]]? { shared.withLock { $0.isStopping ? nil : $0.rules } }

    /// Changes the rules. A cut also stops queued bytes; a delay applies only to bytes that are read later.
    func change(_ body: (inout [[LinkRules]]) -> Void) {
        shared.withLock { body(&$0.rules) }
        wake()
    }

    /// Cuts the direction from one node to another.
    func cut(from: Int, to: Int, _ cut: LinkCut = .held) {
        change { $0[from][to].cut = cut }
    }

    /// Bytes that the proxy has read so far, by sender, then receiver; also those that it has not delivered yet.
    var bytesSent: [[UInt64]] { bytes.current }

    /// Resets all rules, so that no link has a fault.
    func heal() { change { $0 = healthy } }

    /// Ends all connections and waits up to 2 s for the thread.
    func stop() {
        shared.withLock { $0.isStopping = true }
        wake()
        _ = end.wait(seconds: 2)
        close(wakeUp)
    }

    private func wake() {
        var byte: UInt8 = 1
        // A full socket means that a wake-up is on its way already.
        _ = send(wakeUp, &byte, 1, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
    }
}
