// Asks partitions for their open transactions. A coordinator's list would not show one that it has forgotten.

extension StrataClient {
    /// Returns where the oldest open transaction begins, for each partition of these topics that has one.
    /// - Throws: ``ClientError/Code/unavailable`` if a partition's leader does not answer in time.
    package func firstOpenOffsets(of topics: [String]) async throws(ClientError) -> [GroupOffset] {
        var found: [GroupOffset] = []
        for topic in try await describeTopics(topics, withFirstOpen: true, until: newDeadline) {
            for partition in topic.partitions {
                guard partition.isFromLeader else {
                    throw ClientError(
                        .unavailable, "the leader of \(topic.name)-\(partition.partition) could not be reached")
                }
                guard let offset = partition.firstOpen else { continue }
                found.append(GroupOffset(topic: topic.name, partition: partition.partition, offset: offset))
            }
        }
        return found
    }
}
