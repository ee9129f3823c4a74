// Changes existing topics: deletion, more partitions, settings and placement. Deleting a topic and adding partitions
// are not retried after an unknown outcome; a second deletion could hit a recreated topic.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol
internal import SwiftProtobuf

/// A partition that moves to other members.
public struct ReplicaMove: Hashable, Sendable {
    /// Name of the topic.
    public var topic: String
    /// Number of the partition in its topic, from 0 on.
    public var partition: UInt32
    /// The members that hold the partition before the move, the preferred leader first.
    public var before: [String]
    /// The members that hold the partition after the move, the preferred leader first.
    public var after: [String]
}

extension StrataClient {
    /// Deletes a topic with all its records.
    /// - Throws: ``ClientError/Code/unknownTopic`` when there is none.
    public func deleteTopic(_ name: String) async throws(ClientError) {
        var request = Strata_V1_DeleteTopicRequest()
        request.name = name
        let _: Strata_V1_DeleteTopicResponse = try await administer(
            request, Method.DeleteTopic.descriptor, isRepeatable: false)
    }

    /// Raises a topic's number of partitions to `count`. Keys may land in other partitions from then on.
    public func addPartitions(to topic: String, count: UInt32) async throws(ClientError) {
        var request = Strata_V1_AddPartitionsRequest()
        request.name = topic
        request.count = count
        let _: Strata_V1_AddPartitionsResponse = try await administer(
            request, Method.AddPartitions.descriptor, isRepeatable: false, extraTime: Self.openingTime(of: count))
    }

    /// Changes settings of a topic, and its replication factor.
    ///
    /// An empty value in `settings` restores that setting's default. A nil `replicationFactor` keeps the current one.
    public func changeTopic(
        _ name: String, settings: [String: String] = [:], replicationFactor: UInt32? = nil
    ) async throws(ClientError) {
        var request = Strata_V1_ChangeTopicRequest()
        request.name = name
        request.settings = settings
        request.replicationFactor = replicationFactor ?? 0
        let _: Strata_V1_ChangeTopicResponse = try await administer(request, Method.ChangeTopic.descriptor)
    }

    /// Removes a partition's records below `offset`, on all replicas. The partition's end offset removes all records.
    /// - Returns: the first offset that is left.
    /// - Throws: ``ClientError/Code/offsetOutOfRange`` when the partition ends before that offset.
    @discardableResult
    public func deleteRecords(
        of topic: String, partition: UInt32, before offset: UInt64
    ) async throws(ClientError) -> UInt64 {
        var request = Strata_V1_DeleteRecordsRequest()
        request.topic = topic
        request.partition = partition
        request.beforeOffset = offset
        let response: Strata_V1_DeleteRecordsResponse = try await administer(request, Method.DeleteRecords.descriptor)
        return response.logStartOffset
    }

    /// Places a partition on `members`, the preferred leader first. New replicas catch up in the background.
    ///
    /// With `isDryRun`, it only checks the placement. A server that is too old for the check fails the call.
    public func place(
        topic: String, partition: UInt32, on members: [String], isDryRun: Bool = false
    ) async throws(ClientError) {
        var request = Strata_V1_PlacePartitionRequest()
        request.topic = topic
        request.partition = partition
        request.nodes = members
        let _: Strata_V1_PlacePartitionResponse = try await administer(
            request, isDryRun ? Method.CheckPlacement.descriptor : Method.PlacePartition.descriptor,
            effect: isDryRun ? .none : .write)
    }

    /// Spreads all replicas evenly over the members; they move in the background.
    /// - Parameter isDryRun: returns the moves without making them.
    public func balanceReplicas(isDryRun: Bool) async throws(ClientError) -> [ReplicaMove] {
        var request = Strata_V1_BalanceReplicasRequest()
        request.dryRun = isDryRun
        let response: Strata_V1_BalanceReplicasResponse = try await administer(
            request, Method.BalanceReplicas.descriptor, effect: isDryRun ? .none : .write)
        return response.moves.map {
            ReplicaMove(topic: $0.topic, partition: $0.partition, before: $0.before, after: $0.after)
        }
    }

    private typealias Method = Strata_V1_Admin.Method

    /// Asks one member after another.
    /// - Parameter isRepeatable: goes on after an attempt that may have been carried out.
    private func administer<Request: Message, Response: Message>(
        _ request: Request, _ method: MethodDescriptor, isRepeatable: Bool = true, effect: RequestEffect = .write,
        extraTime: Duration = .zero
    ) async throws(ClientError) -> Response {
        try await retrying(
            first: nil, until: newDeadline, isRepeatable: isRepeatable, effect: effect, extraTime: extraTime
        ) { (address, options) async -> Attempt<Response> in
            let sent = SentFlag()
            do {
                let connection = try self.pool.connection(to: address)
                return .done(try await connection.once(request, method, options: options, sent: sent))
            } catch {
                return self.judge(error, from: address, wasSent: sent.isSet, isIdempotent: isRepeatable)
            }
        }
    }
}
