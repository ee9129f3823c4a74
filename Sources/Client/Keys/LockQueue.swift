// The queue of a lock, by etcd's recipe. Each contender writes the key NAME/LEASE, with its lease's id in hexadecimal.
// The oldest key holds the lock. Each other contender watches only the key before its own, so a release wakes one.
internal import Synchronization

struct LockQueue: Sendable {
    /// A holder begins to watch its own key after this time, so that a short hold needs no watch.
    static let guardDelay: Duration = .milliseconds(100)

    private let client: StrataClient
    private let name: String
    private let prefix: [UInt8]

    init(_ client: StrataClient, name: String) throws(ClientError) {
        guard !name.isEmpty else { throw ClientError(.invalid, "a lock or an election needs a name") }
        self.client = client
        self.name = name
        prefix = Array(name.utf8) + [UInt8(ascii: "/")]
    }

    /// Joins the queue and waits until the new key is the oldest. The end of the lease leaves the queue.
    func acquire(with lease: KeyLease, value: [UInt8], until deadline: ClientClock.Instant?) async throws -> StoredKey {
        let key = prefix + String(lease.id, radix: 16).utf8
        let entry = TransactionPlan(
            conditions: [.isAbsent(.key(key))], success: [.put(key, value, lease: lease.id)], failure: [])
        _ = try await client.run(entry, isIdempotent: true)
        while true {
            try Task.checkCancellation()
            let isLate = deadline.map { client.clock.now >= $0 } ?? false
            do {
                // One read shows that no older key is left, and that this contender's key still exists.
                let (queue, revision) = try await contenders(keysOnly: true)
                guard let place = queue.firstIndex(where: { $0.key == key }) else { throw keyLoss }
                if place == 0 { return queue[0] }
                if let deadline, client.clock.now >= deadline { break }
                try await waitForChange(of: queue[place - 1].key, after: revision, until: deadline)
            } catch let error as ClientError where error.isPassing && !isLate {
                // The lease's term limits how long this goes on.
                try await client.clock.sleep(for: client.options.retryPause)
            }
        }
        throw ClientError(.unavailable, "somebody else holds '\(name)', and the wait timed out", reason: .notAcquired)
    }

    /// Waits until somebody deletes or overwrites the holder's key, which renewals of the lease would not notice.
    /// - Throws: only when the task is cancelled.
    func loss(of own: StoredKey) async throws -> ClientError {
        while true {
            try await client.clock.sleep(for: Self.guardDelay)
            guard let page = try? await client.page(of: .key(own.key), options: KeyReadOptions(keysOnly: true))
            else { continue }
            guard page.records.first?.modRevision == own.modRevision else { return keyLoss }
            if (try? await waitForChange(of: own.key, after: page.revision, until: nil)) != nil { return keyLoss }
        }
    }

    func leader() async throws -> (leader: ElectedLeader?, revision: UInt64) {
        let (queue, revision) = try await contenders(keysOnly: false)
        return (queue.first.map { ElectedLeader(value: $0.value, fencingToken: $0.arrival) }, revision)
    }

    /// Reports the leader, and again whenever it has changed.
    func observe(_ report: @escaping @Sendable (ElectedLeader?) async -> Void) async throws {
        let reported: Mutex<ElectedLeader??> = Mutex(.none)
        let check: @Sendable () async throws -> UInt64 = {
            let (current, revision): (ElectedLeader?, UInt64) = try await leader()
            let last: ElectedLeader?? = reported.withLock { exchange(&$0, with: .some(current)) }
            if last != .some(current) { await report(current) }
            return revision
        }
        while true {
            let revision = try await check()
            do {
                try await ResumingWatch(client, .prefix(prefix), from: revision + 1).run { batch in
                    // A check that fails ends the watch, and is repeated above.
                    batch.changes.isEmpty ? true : (try? await check()) != nil
                }
            } catch let error as ClientError where error.reason == .compacted {
                try await client.clock.sleep(for: client.options.retryPause)
            }
        }
    }

    private var keyLoss: ClientError { .lost("'\(name)' is lost, because this client's key was deleted or changed") }

    /// The contenders' keys, oldest first. Keys without a lease and those of locks with longer names are no contenders.
    private func contenders(keysOnly: Bool) async throws -> ([StoredKey], revision: UInt64) {
        let page = try await client.page(of: .prefix(prefix), options: KeyReadOptions(keysOnly: keysOnly))
        let queue = page.records.filter {
            $0.lease != nil && !$0.key.dropFirst(prefix.count).contains(UInt8(ascii: "/"))
        }
        return (queue.sorted { $0.arrival < $1.arrival }, page.revision)
    }

    /// Returns when the key has changed, or at the deadline.
    private func waitForChange(of key: [UInt8], after revision: UInt64, until deadline: ClientClock.Instant?)
        async throws
    {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await ResumingWatch(client, .key(key), from: revision + 1).run { $0.changes.isEmpty } }
            if let deadline { group.addTask { try await client.clock.sleep(until: deadline) } }
            try await group.next()
            group.cancelAll()
        }
    }
}

extension StoredKey {
    /// When a contender joined the queue. Without history, it is the revision of the key's only write.
    var arrival: UInt64 { createRevision ?? modRevision }
}

extension ClientError {
    /// Whether the error is transient, so that another check of the queue may succeed.
    fileprivate var isPassing: Bool { code == .unavailable || reason == .compacted }
}
