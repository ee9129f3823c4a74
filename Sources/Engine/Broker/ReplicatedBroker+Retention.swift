// Removes old records, by a topic's retention settings or on request. Either way the partition's leader writes an entry
// to the partition's own log.
package import Cluster
import SegmentedLog

extension ReplicatedBroker {
    /// Starts retention, cleaning, interval syncs and the disk space check when they are due. Returns at once. Call
    /// it several times a second.
    /// - Parameters:
    ///   - now: nanoseconds of the clock that the broker was given.
    ///   - time: milliseconds since 1970 on this machine's clock. The majority's time is used if that differs.
    package func maintainLogs(now: UInt64, time: Int64) {
        let reading = wallClock.read()
        let time = time &+ reading.correction
        disk.poll(now: now)
        retention.poll(now: now, time: time, isAgreed: reading.standing == .agreed, disk: disk)
        cleaner.poll(now: now, time: time)
        intervalFlush.poll(now: now)
        transactionWatch.poll(now: now, time: time)
    }

    /// Removes a partition's records before an offset, on all replicas. Only the leader accepts the request.
    ///
    /// `offset` is at most the high watermark, which removes all records. Completes with the new log start offset.
    package func deleteRecords(
        topic: String, partition number: UInt32, before offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        locate(topic, number, timeout: Self.confirmationTimeout, completion) { [self] group in
            do throws(RequestError) {
                guard topics.record(topic)?.settings.deletes != false else {
                    throw .invalid(
                        .compactedTopic,
                        "topic \(topic) has cleanup.policy=compact, which keeps every key; set compact,delete first")
                }
                let partition = try readable(group, topic, number, from: .leader)
                confirmEnd(of: partition, from: .leader, completion) { [self] in
                    deleteRecords(of: $0, before: offset, completion)
                }
            } catch {
                completion(.failure(error))
            }
        }
    }

    private func deleteRecords(
        of partition: Partition, before offset: UInt64,
        _ completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        let (start, end) = (partition.logStartOffset, partition.highWatermark)
        guard offset <= end else {
            let why =
                "\(partition.title) ends at offset \(end), so nothing can be removed before \(offset); "
                + "give \(end) to remove all its records"
            return completion(.failure(.invalid(.offsetOutOfRange, why)))
        }
        guard offset > start else { return completion(.success(start)) }
        let (segments, removals, log) = (partition.extents, topics.removals, inbox.diagnostics)
        PrefixTrim(offset: offset).propose(to: partition.group, through: inbox) { result in
            if case .success = result {
                removals.count(.request, in: partition, from: start, to: offset, of: segments, reportingTo: log)
            }
            completion(result.map { partition.logStartOffset })
        }
    }
}
