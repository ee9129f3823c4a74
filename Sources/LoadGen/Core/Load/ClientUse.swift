// Checks whether an open loop had enough clients. An operation that is due waits while all clients are busy, and that
// wait counts in its response time. The wait is the server's fault if the load makes the server slow. Otherwise it is
// LoadGen's fault.
package import LabKit

/// How the operations of an open loop used its clients.
package struct ClientUse: Sendable {
    /// The clients may be the limit if more than this share of operations waited for one. The p99 then includes a wait.
    private static let heldShareMax: Double = 0.01
    /// The clients must also have been busy for this share of the time, because a short stall of the server makes
    /// operations wait too.
    private static let busyShareMax: Double = 0.5

    private var clients: Int
    /// Two counts of the operations that were due in the window: all that began, and those that waited for a client.
    private var begun: UInt64 = 0
    private var held: UInt64 = 0
    private var busyNanoseconds: UInt64 = 0
    /// The fastest answer. It includes the warm-up, whose first operations meet an idle server.
    private var fastestNanoseconds: UInt64 = .max

    init(clients: Int) { self.clients = clients }

    mutating func begin(wasHeld: Bool) {
        begun += 1
        if wasHeld { held += 1 }
    }

    /// - Parameter nanoseconds: how long the operation occupied its client.
    mutating func succeed(after nanoseconds: UInt64, isInWindow: Bool) {
        fastestNanoseconds = min(fastestNanoseconds, nanoseconds)
        if isInWindow { busyNanoseconds &+= nanoseconds }
    }

    mutating func merge(_ other: ClientUse) {
        (clients, begun, held) = (clients + other.clients, begun + other.begun, held + other.held)
        busyNanoseconds &+= other.busyNanoseconds
        fastestNanoseconds = min(fastestNanoseconds, other.fastestNanoseconds)
    }

    /// A failed check if the clients were or may have been the limit; else nil.
    /// - Parameter perSecond: the operations that were due, a batch counted once.
    package func check(perSecond: Double, windowSeconds: Double) -> Check? {
        let enough = Self.busyShareMax * Double(clients)
        guard Double(held) > Self.heldShareMax * Double(begun), Double(busyNanoseconds) / 1e9 > enough * windowSeconds
        else { return nil }
        // By Little's law, this many operations would be in flight even if every answer were as fast as the fastest.
        let needed = perSecond * Double(fastestNanoseconds) / 1e9
        let waited =
            "\(NumberText.fixed(100 * Double(held) / Double(begun), 0)) % of the operations waited for one of "
            + "LoadGen's \(NumberText.counted(clients, "client"))"
        let advice =
            needed > enough
            ? ", which is its own limit, not the server's; give --clients \(NumberText.fixed(3 * needed, 0))"
            : "; if more --clients don't help, the server is the limit"
        return Check("enough_clients", passed: false, detail: waited + advice, voidsRun: needed > enough)
    }
}
