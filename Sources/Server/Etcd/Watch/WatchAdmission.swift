// Lets the new watches of one stream wait for the rate of requests. A rate must never refuse a watch: etcd's clients
// resume all their watches at once, and take a refusal as final.
import FrontEndKit
import NIOCore

/// A queue, which ``EtcdWatchLimits/requestsMax`` bounds.
final class WatchAdmission {
    /// The oldest watch begins after this time even without room, which other requests may always take first.
    static let waitMax: TimeAmount = .seconds(1)
    private static let pause: TimeAmount = .milliseconds(50)

    private let caller: Caller
    private let loop: any EventLoop
    private var waiting: [() -> Void] = []
    private var waited: TimeAmount = .zero

    init(for caller: Caller, on loop: any EventLoop) {
        self.caller = caller
        self.loop = loop
    }

    /// Counts a request, and runs `begin` in its turn, perhaps inside the call.
    func enqueue(bytes: Int, begin: @escaping () -> Void) {
        caller.count(bytes: bytes)
        waiting.append(begin)
        if waiting.count == 1 { admit() }
    }

    func close() { waiting = [] }

    private func admit() {
        while !waiting.isEmpty, caller.admitIfWithinRates(bytes: nil, isUrgent: false) || waited >= Self.waitMax {
            waited = .zero
            waiting.removeFirst()()
        }
        guard !waiting.isEmpty else { return }
        waited += Self.pause
        loop.assumeIsolated().scheduleTask(in: Self.pause) { self.admit() }
    }
}
