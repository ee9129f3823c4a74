// Decides whether a password is right, cheaply for a client that repeats it and slowly for one that guesses. An unknown
// user takes the same path as a wrong password. No password is kept: the cache holds digests under a key of this
// process.
//
// The cache must not let a guesser around the throttle. So only an address that has given the right password before
// skips the throttle; every other attempt is counted before the cache is asked. A guesser may share that address, so
// its throttled attempts are counted too, and too many of them suspend the exception.
import AccessControl
import Crypto
import Foundation
import Synchronization

/// The cache and the throttle in front of a ``PasswordHasher``.
final class PasswordChecks: Sendable {
    /// The result of an attempt.
    enum Verdict: Sendable {
        case right, wrong
        /// The password was not verified: too many attempts have failed, or the hasher's queue is full.
        case throttled
    }

    /// The most digests of verified passwords. One more replaces an arbitrary one, whose next check costs a slow hash.
    static let cachedMax = 16_384
    /// Failed attempts a second from one address, also with bootstrap tokens. Further attempts are throttled. A name
    /// may have twice as many, so one address can't lock it.
    static let failuresPerSecond: UInt64 = 2
    /// The failures of this many seconds may come at once.
    static let burstSeconds: UInt64 = 15

    private typealias Digest = HMAC<SHA256>.MAC

    private struct State {
        var verified: Set<Digest> = []
        /// The pairs of address and name that may skip the throttle; at most `cachedMax`.
        var clients: Set<String> = []
        /// Throttled attempts of `clients` only, so that unauthenticated callers can't fill the table and its shared
        /// bucket.
        var misses = RateTable(perSecond: failuresPerSecond, burstSeconds: burstSeconds)
        /// Bounded by the hasher's queue: a check that finds it full ends at once.
        var running: [Digest: Task<Verdict, Never>] = [:]
        var hosts = RateTable(perSecond: failuresPerSecond, burstSeconds: burstSeconds)
        var names = RateTable(perSecond: 2 * failuresPerSecond, burstSeconds: burstSeconds)

        mutating func remember(_ client: String) {
            if clients.count >= cachedMax { clients.removeFirst() }
            clients.insert(client)
        }
    }

    private enum Step: Sendable {
        case answer(Verdict)
        case wait(Task<Verdict, Never>)
    }

    private let hasher: PasswordHasher
    private let now: @Sendable () -> UInt64
    private let key = SymmetricKey(size: .bits256)
    private let state = Mutex(State())

    init(hasher: PasswordHasher, now: @escaping @Sendable () -> UInt64) {
        self.hasher = hasher
        self.now = now
    }

    /// Checks a password. Identical concurrent attempts from one address share one hash, unless it is suspended.
    /// - Parameter stored: nil if there is no such user, or if the user has no password.
    func check(_ password: [UInt8], of name: String, stored: PasswordHash?, from host: String) async -> Verdict {
        guard AccessLimits.isName(name), password.count <= PasswordHasher.passwordBytesMax else { return .wrong }
        let hash = stored ?? hasher.decoy
        let attempt = digest(host, name, hash, password)
        let client = Self.client(host, name)
        let step: Step = state.withLock { state in
            let now = now()
            let isClient = state.clients.contains(client)
            let isSuspended = isClient && state.misses.isFull(client, now: now)
            if !isSuspended {
                if isClient, state.verified.contains(attempt) { return .answer(.right) }
                if let running = state.running[attempt] { return .wait(running) }
            }
            if state.hosts.isFull(host, now: now) || state.names.isFull(name, now: now) {
                if isClient, !isSuspended { state.misses.add(1, to: client, now: now) }
                return .answer(.throttled)
            }
            // It counts as a failure until it is known to be right, or many at once would all pass.
            state.hosts.add(1, to: host, now: now)
            state.names.add(1, to: name, now: now)
            let running = start(attempt, host, name, hash, password)
            state.running[attempt] = running
            return .wait(running)
        }
        switch step {
        case .answer(let verdict): return verdict
        case .wait(let running): return await running.value
        }
    }

    /// Counts an attempt whose check costs no slow hash, such as a proof of SCRAM. The same throttle applies.
    func count(isRight: Bool, of name: String, from host: String) -> Verdict {
        guard AccessLimits.isName(name) else { return .wrong }
        let client = Self.client(host, name)
        return state.withLock { state in
            let now = now()
            let maySkip = state.clients.contains(client) && !state.misses.isFull(client, now: now)
            if maySkip, isRight { return .right }
            if state.hosts.isFull(host, now: now) || state.names.isFull(name, now: now) {
                if maySkip { state.misses.add(1, to: client, now: now) }
                return .throttled
            }
            guard isRight else {
                state.hosts.add(1, to: host, now: now)
                state.names.add(1, to: name, now: now)
                return .wrong
            }
            state.remember(client)
            return .right
        }
    }

    /// The delay of the answer to a failed attempt: 50 ms, and up to about a second more as failures add up.
    func delay(for name: String?, from host: String) -> Duration {
        let now = now()
        let level = state.withLock { max($0.hosts.level(of: host, now: now), $0.names.level(of: name ?? "", now: now)) }
        return .milliseconds(50) + .nanoseconds(level / Self.burstSeconds)
    }

    private func start(
        _ attempt: Digest, _ host: String, _ name: String, _ hash: PasswordHash, _ password: [UInt8]
    ) -> Task<Verdict, Never> {
        Task.detached { [self] in
            let anywhere = digest("*", name, hash, password)
            let isKnown = state.withLock { $0.verified.contains(anywhere) }
            let isRight = isKnown ? true : await hasher.verify(password, against: hash)
            let now = now()
            return state.withLock { state in
                state.running[attempt] = nil
                guard let isRight else { return .throttled }
                guard isRight else { return .wrong }
                state.hosts.add(-1, to: host, now: now)
                state.names.add(-1, to: name, now: now)
                while state.verified.count + 2 > Self.cachedMax { state.verified.removeFirst() }
                state.verified.formUnion([attempt, anywhere])
                state.remember(Self.client(host, name))
                return .right
            }
        }
    }

    private static func client(_ host: String, _ name: String) -> String { "\(host) \(name)" }

    /// The stored hash is a part of it, so that a changed password leaves nothing usable in the cache.
    private func digest(_ host: String, _ name: String, _ hash: PasswordHash, _ password: [UInt8]) -> Digest {
        var bytes = Array("\(host) \(name) ".utf8)
        bytes += hash.digest
        bytes += password
        return HMAC<SHA256>.authenticationCode(for: bytes, using: key)
    }
}
