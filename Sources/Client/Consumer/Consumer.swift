// The public API of a consumer group's member: the records of its assigned partitions, and offset commits.

/// A record with its topic.
@dynamicMemberLookup
public struct ConsumedRecord: Hashable, Sendable {
    /// The topic that it was read from.
    public var topic: String
    /// The record, with its partition and offset.
    public var record: IncomingRecord

    /// Accesses the record's properties, such as `value`, `key` and `offset`.
    public subscript<Value>(dynamicMember member: KeyPath<IncomingRecord, Value>) -> Value { record[keyPath: member] }
}

/// The records that a group gives to one of its members; see
/// ``StrataClient/withConsumer(group:topics:options:_:)``. One task reads it.
///
/// A record counts as processed when the next one is requested. A rebalance does not pause the partitions that this
/// member keeps. If this member crashes or is cut off for longer than its session, another member resumes at the last
/// commit, so some records may be delivered twice. Without a commit, it begins at ``ConsumerOptions/start``.
public struct Consumer: AsyncSequence, Sendable {
    /// A record with its topic.
    public typealias Element = ConsumedRecord
    /// The error that the iteration throws.
    public typealias Failure = ClientError

    let membership: Membership

    /// Creates the iterator. Call it only once: a consumer supports one reader.
    public func makeAsyncIterator() -> Iterator { Iterator(ownership: membership.ownership) }

    /// An iterator over the records of the assigned partitions.
    public struct Iterator: AsyncIteratorProtocol {
        let ownership: Ownership

        /// The next record of any partition; nil when the task is cancelled.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(ClientError) -> ConsumedRecord? {
            try await ownership.next()
        }
    }

    /// Waits for a record, and returns it with those that are buffered behind it; nil when the task is cancelled.
    ///
    /// It is for ``TransactionalProducer/withTransaction(consuming:isolation:_:)`` or ``commit()``, and needs a
    /// ``ConsumerOptions/commitInterval`` of nil. A partition moves to another member only once its records are
    /// committed, or after ``ConsumerOptions/rebalanceTimeout``.
    public func nextRecords(atMost count: Int = 1_000) async throws(ClientError) -> [ConsumedRecord]? {
        try membership.keepUncommittedPartitions()
        guard let first = try await membership.ownership.next() else { return nil }
        var records = [first]
        while records.count < count, let record = membership.ownership.nextIfBuffered() { records.append(record) }
        return records
    }

    /// The partitions that are read at the moment.
    public var assignment: [AssignedPartition] {
        membership.ownership.assigned.map { AssignedPartition(topic: $0.topic, partition: $0.number) }
    }

    /// The problems that keep this member from reading at the moment; empty if there are none.
    ///
    /// The member waits for a coordinator or a partition that is unavailable, and goes on when it is back. A problem
    /// appears here once a request has timed out. Permanent problems end the sequence instead.
    public var problems: [ClientError] { membership.problems }

    /// Commits everything that was delivered, the newest record included.
    /// - Throws: ``ClientError/Code/sessionExpired`` if partitions have moved to other members meanwhile. Those members
    ///   receive the uncommitted records again.
    public func commit() async throws(ClientError) {
        try await membership.commit(.delivered)
        if membership.ownership.takeLoss() {
            throw ClientError(
                .sessionExpired, "partitions went to other members; some of their records will be read again")
        }
    }
}

extension StrataClient {
    /// Joins a consumer group while `body` runs.
    ///
    /// Afterwards it commits the processed records, unless ``ConsumerOptions/commitInterval`` is nil, and leaves. Other
    /// members get the partitions with their next heartbeats, except those of a static member. A topic that does not
    /// exist yet is read once it is created.
    ///
    /// ```swift
    /// try await client.withConsumer(group: "billing", topics: ["orders"]) { consumer in
    ///     for try await record in consumer { try await bill(record.value) }
    /// }
    /// ```
    /// - Throws: what `body` throws. The sequence throws ``ClientError/Code/invalid`` when the
    ///   group refuses this member, and ``ClientError/Code/sessionExpired`` when another process has taken its
    ///   ``ConsumerOptions/instanceID``.
    public func withConsumer<Value: Sendable>(
        group: String, topics: [String], options: ConsumerOptions = ConsumerOptions(),
        _ body: (Consumer) async throws -> Value
    ) async throws -> Value {
        let membership = Membership(client: self, group: group, topics: topics, options: options)
        let running = Task { await membership.run() }
        let result: Result<Value, any Error>
        var isDone = false
        do {
            result = .success(try await body(Consumer(membership: membership)))
            isDone = !Task.isCancelled
        } catch {
            result = .failure(error)
        }
        // A new task commits and leaves, within a bounded time, even if this task is cancelled.
        await Task { [isDone] in await membership.leave(running, isDone: isDone) }.value
        return try result.get()
    }
}
