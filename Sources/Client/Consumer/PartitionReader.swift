// Fetches one partition for a member of a consumer group, for as long as the member owns it. It never stops silently:
// it retries and reports the problem, or fails the consumer.

struct PartitionReader {
    /// The pause before a failed read is retried.
    private static let retryPause = Duration.milliseconds(100)

    let client: StrataClient
    let ownership: Ownership
    let partition: OwnedPartition
    let options: ConsumerOptions

    /// Reads until the task is cancelled, the partition is no longer owned, or the consumer has failed.
    func run(from first: ConsumeStart) async {
        var reading = ReadOptions()
        reading.allowsFollowers = options.allowsFollowers
        reading.readsUncommitted = options.readsUncommitted
        reading.bufferBytesMax = 1 << 20
        var start = first
        // Set by the first stream. It detects a recreated topic, whose offsets mean other records.
        var partitionID: UInt64 = 0
        var deniedSince: ClientClock.Instant?
        let hasBegun = SentFlag()
        while !Task.isCancelled {
            let position = ConsumePosition(start, of: partitionID) { offset in
                if !hasBegun.isSet { ownership.noteStart(of: partition, at: offset) }
                hasBegun.set()
                ownership.noteProblem(of: partition, nil)
            } onHole: {
                ownership.noteHole(of: partition, $0)
            }
            do throws(ClientError) {
                let records = client.records(
                    of: partition.topic, partition: partition.number, at: position, options: reading)
                for try await record in records {
                    guard await ownership.offer(record, of: partition) else { return }
                    start = .offset(record.offset + 1)
                    deniedSince = nil
                }
            } catch {
                guard !Task.isCancelled else { return }
                deniedSince = error.code == .unknownTopic ? deniedSince ?? client.clock.now : nil
                guard goesOn(after: error, deniedSince: deniedSince) else { return }
                // Retention has removed records that the group had not read, or the log has lost its end.
                if error.code == .offsetOutOfRange {
                    start = error.nextOffset.map { .offset($0) } ?? .earliest
                    ownership.noteHole(of: partition, nil)
                }
            }
            switch start {
            // Keep the offset that this read resolved. Resolving it again would skip the records committed in between.
            case .latest, .timestamp: start = position.start
            case .earliest, .offset: break
            }
            partitionID = position.partitionID
            try? await client.clock.sleep(for: Self.retryPause)
        }
    }

    /// Reports a failed read, and returns whether to try again.
    private func goesOn(after error: ClientError, deniedSince: ClientClock.Instant?) -> Bool {
        var problem = error
        problem.description = "\(partition.topic)-\(partition.number) can't be read: \(error)"
        // The coordinator learns of a deleted topic too, and then takes its partitions away. If the member still
        // owns an unknown partition after this time, the consumer fails with `unknownTopic`.
        let timeout = options.sessionTimeout + client.options.requestTimeout
        let isDeniedForGood = deniedSince.map { client.clock.now - $0 >= timeout } ?? false
        switch error.code {
        case .offsetOutOfRange: return true
        case .unavailable, .unknown, .storage, .unknownTopic:
            guard isDeniedForGood else {
                ownership.noteProblem(of: partition, problem)
                return true
            }
            ownership.fail(problem)
        default: ownership.fail(error)
        }
        return false
    }
}
