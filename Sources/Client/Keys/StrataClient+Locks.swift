// Locks and elections, which are the same thing: an election is a lock whose holder publishes a value.
internal import Synchronization

/// A lock that this client holds, or an election that it has won.
public struct HeldLock: Hashable, Sendable {
    /// The name of the lock.
    public let name: String
    /// The holder's key.
    public let key: [UInt8]
    /// A number that is greater for each later holder.
    ///
    /// A holder may be paused beyond its lease without knowing. So send the token with each request to whatever the
    /// lock protects, and let that refuse lower tokens than it has seen.
    public let fencingToken: UInt64
    /// The lease that ends with the lock. Other keys may use it too.
    public let lease: KeyLease

    /// The condition that the lock is still held. It fences a transaction in the same cluster.
    public var isHeld: KeyPredicate { .modRevision(of: .key(key), .equal, fencingToken) }
}

/// The winner of an election.
public struct ElectedLeader: Hashable, Sendable {
    /// The value with which it campaigned.
    public var value: [UInt8]
    /// A number that is greater for each later leader.
    public var fencingToken: UInt64

    /// The value as text. Bytes that are not UTF-8 become replacement characters.
    public var valueText: String { String(decoding: value, as: UTF8.self) }
}

extension StrataClient {
    /// Waits for a lock, runs `body`, and releases the lock. Contenders get it in the order of their arrival.
    ///
    /// ```swift
    /// try await client.withLock("locks/report") { lock in try await writeReport(token: lock.fencingToken) }
    /// ```
    ///
    /// `body` is cancelled when the lock may be lost. The lock is not reentrant. It excludes `etcdctl lock` with the
    /// same name.
    /// - Parameters:
    ///   - name: the contenders' keys begin with this and a slash.
    ///   - timeToLive: how long the lock outlasts a holder that has crashed or is cut off.
    ///   - waitingAtMost: nil waits as long as it takes; zero takes the lock only if it is free.
    ///   - body: the work that needs the lock.
    /// - Throws: ``ClientError/Reason/notAcquired`` after `waitingAtMost`; ``ClientError/Reason/leaseEnded`` if the
    ///   lock, or the place in its queue, may have been lost; `CancellationError` if the wait is cancelled.
    public func withLock<Value: Sendable>(
        _ name: String, timeToLive: Duration = .seconds(15), waitingAtMost: Duration? = nil,
        _ body: @escaping @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        try await withLeadership(of: name, as: "", timeToLive: timeToLive, waitingAtMost: waitingAtMost, body)
    }

    /// Campaigns in an election, runs `body` as the leader, and resigns.
    ///
    /// It is ``withLock(_:timeToLive:waitingAtMost:_:)`` with a `value` that others can read, such as an address. It
    /// takes part in the same election as `etcdctl elect` with the same name.
    public func withLeadership<Value: Sendable>(
        of name: String, as value: some KeyValueBytes, timeToLive: Duration = .seconds(15),
        waitingAtMost: Duration? = nil, _ body: @escaping @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        let queue = try LockQueue(self, name: name)
        let bytes = value.storedBytes
        // A longer wait would overflow the clock.
        let deadline = waitingAtMost.map { clock.now + min(max($0, .zero), .seconds(1 << 32)) }
        let hasBegun = Mutex(false)
        do {
            return try await withTerm(timeToLive: timeToLive) { term in
                let own = try await queue.acquire(with: term.lease, value: bytes, until: deadline)
                try term.check()
                hasBegun.withLock { $0 = true }
                let lock = HeldLock(name: name, key: own.key, fencingToken: own.arrival, lease: term.lease)
                let guardian: Task<Void, any Error> = Task { term.end(try await queue.loss(of: own)) }
                return try await self.run({ try await body(lock) }, cancelledAfter: guardian).get()
            }
        } catch {
            // A cancelled call fails in many ways.
            if !hasBegun.withLock({ $0 }) { try Task.checkCancellation() }
            throw error
        }
    }

    /// The current leader of an election, or the holder of a lock; nil if there is none.
    public func leader(of name: String) async throws -> ElectedLeader? {
        try await LockQueue(self, name: name).leader().leader
    }

    /// Reports the current leader of an election, and then each change; nil while there is none.
    ///
    /// A leader that comes and goes while the reader is busy is left out.
    public func leaders(of name: String) -> KeyWatchSequence<ElectedLeader?> {
        KeyWatchSequence { offer in try await LockQueue(self, name: name).observe(offer) }
    }
}
