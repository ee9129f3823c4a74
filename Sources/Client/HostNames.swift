// Resolves host names, separately from connecting. The system's resolver blocks, can take many seconds, and can't be
// cancelled. So each name has at most one lookup, on a thread of its own, and no name ever waits for another. A name
// keeps its last good addresses while its lookups are slow or fail.
internal import Foundation
internal import Synchronization
internal import UserInput

/// The IP addresses of host names. Safe from every thread.
package final class HostNames: Sendable {
    /// The system's resolver, for the whole process.
    package static let shared = HostNames()
    /// How long a dial waits for a name that has never been resolved. The next dial waits for the same lookup.
    package static let lookupWaitMax = Duration.seconds(10)
    /// The most names that are remembered. Beyond it, those without a running lookup are forgotten.
    static let namesMax = 1024

    struct Timing {
        /// How long a result is used without a new lookup, whether good or bad.
        var reuse = Duration.milliseconds(500)
        /// How long a lookup is awaited before the last good addresses are used.
        var freshWait = Duration.milliseconds(100)
    }

    package enum Failure: Error, CustomStringConvertible {
        case unknown, slow

        package var description: String {
            self == .unknown ? "its name can't be resolved" : "the lookup of its name gets no answer"
        }
    }

    private struct Name {
        /// The last good result. The address that last accepted a connection comes first.
        var addresses: [String] = []
        var isLookingUp = false
        /// When the running lookup began, or the last one ended.
        var since = ContinuousClock.now
    }

    private let names = Mutex<[String: Name]>([:])
    private let timing: Timing
    private let lookUp: @Sendable (String) -> [String]

    /// - Parameter lookUp: blocks, and returns no address if it fails.
    init(timing: Timing = Timing(), lookUp: @escaping @Sendable (String) -> [String] = { resolve($0) }) {
        self.timing = timing
        self.lookUp = lookUp
    }

    /// Returns at least one IP address of a host, which may itself be one.
    /// - Parameter timeout: how long to wait for a name that has never been resolved.
    /// - Throws: ``Failure``, or `CancellationError`.
    package func addresses(of host: String, timeout: Duration = lookupWaitMax) async throws -> [String] {
        guard ResolvedAddress.all(of: host, flags: AI_NUMERICHOST).isEmpty else { return [host] }
        refresh(host)
        let deadline = ContinuousClock.now + timeout
        var pause = Duration.milliseconds(1)
        while true {
            let (name, now) = (names.withLock { $0[host] } ?? Name(), ContinuousClock.now)
            let isOver = !name.isLookingUp || now >= deadline
            if !name.addresses.isEmpty, isOver || now >= name.since + timing.freshWait { return name.addresses }
            if isOver { throw name.isLookingUp ? Failure.slow : Failure.unknown }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(20))
        }
    }

    /// Puts the address that has accepted a connection first, so that a dead one before it delays only one dial.
    package func prefer(_ address: String, for host: String) {
        names.withLock { names in
            guard let place = names[host]?.addresses.firstIndex(of: address) else { return }
            names[host]?.addresses.swapAt(0, place)
        }
    }

    /// Starts a lookup, unless one runs or has just ended.
    private func refresh(_ host: String) {
        let isDue = names.withLock { names in
            if let name = names[host], name.isLookingUp || .now < name.since + timing.reuse { return false }
            if names[host] == nil, names.count >= Self.namesMax { names = names.filter(\.value.isLookingUp) }
            names[host] = Name(addresses: names[host]?.addresses ?? [], isLookingUp: true)
            return true
        }
        guard isDue else { return }
        Thread.detachNewThread { [self] in
            var found = lookUp(host)
            names.withLock { names in
                let known = names[host]?.addresses ?? []
                if let place = found.firstIndex(where: { $0 == known.first }) { found.swapAt(0, place) }
                names[host] = Name(addresses: found.isEmpty ? known : found)
            }
        }
    }

    private static func resolve(_ host: String) -> [String] {
        ResolvedAddress.all(of: host).compactMap(\.host).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }
}
