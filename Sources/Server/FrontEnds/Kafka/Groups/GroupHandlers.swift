// ListGroups, DescribeGroups and DeleteGroups. Groups of Strata's own clients appear too, with their subscriptions and
// assignments in the format of Kafka's consumers. An answer names only groups and topics that the caller may see.
import AccessControl
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

/// The requests that administer groups.
enum GroupHandlers {
    static func list(_ request: ListGroupsRequest, _ context: KafkaContext) async -> ListGroupsResponse {
        let result = await KafkaCalls(context, .coordinators)
            .read(.listGroups) { $0.groups.listCoordinated(completion: $1) }
        let grants = context.caller.grants
        let states = Set(request.states.map { $0.lowercased() })
        let types = Set(request.types.map { $0.lowercased() })
        var response = ListGroupsResponse()
        response.errorCode = result.errorCode
        for group in (try? result.get()) ?? [] where grants.allowsAnyAction(on: .group(group.name)) {
            var listed = ListGroupsResponse.Group()
            (listed.groupID, listed.protocolType) = (group.name, group.kafkaProtocolType)
            (listed.state, listed.type) = (group.kafkaState, group.type == .consumer ? "consumer" : "classic")
            guard
                states.isEmpty
                    || [listed.state, group.state.rawValue].contains(where: { states.contains($0.lowercased()) }),
                types.isEmpty || types.contains(listed.type)
            else { continue }
            response.groups.append(listed)
        }
        return response
    }

    static func describe(_ request: DescribeGroupsRequest, _ context: KafkaContext) async -> DescribeGroupsResponse {
        let calls = KafkaCalls(context, .groups)
        var response = DescribeGroupsResponse()
        response.groups = await calls.each(request.groups.withoutRepeats { $0 }) {
            await describe(group: $0, withOperations: request.includeAuthorizedOperations, calls)
        }
        return response
    }

    private static func describe(
        group name: String, withOperations: Bool, _ calls: KafkaCalls
    ) async -> DescribeGroupsResponse.Group {
        let context = calls.context
        let result = await calls.read(.describeGroup(name)) {
            $0.groups.describe(name, completion: $1)
        }
        var answer = DescribeGroupsResponse.Group()
        answer.groupID = name
        switch result {
        case .success(let group):
            let grants = context.caller.grants
            (answer.state, answer.protocolType) = (group.kafkaState, group.kafkaProtocolType)
            answer.protocolName = group.members.isEmpty ? "" : group.assignor
            answer.members = group.members.map { member in
                DescribeGroupsResponse.Member(member, of: group, topicName: context.services.topicName) {
                    grants.allowsAnyAction(on: .topic($0))
                }
            }
        // Before version 6, this is how Kafka describes a group that does not exist.
        case .failure(let failure) where failure.code == .groupIDNotFound: answer.state = "Dead"
        case .failure(let failure): answer.errorCode = failure.code
        }
        if withOperations, answer.errorCode == .none {
            answer.authorizedOperations = context.authorizedOperations(on: .group(name))
        }
        return answer
    }

    static func delete(_ request: DeleteGroupsRequest, _ context: KafkaContext) async -> DeleteGroupsResponse {
        let calls = KafkaCalls(context, .groups)
        var response = DeleteGroupsResponse()
        response.groups = await calls.each(request.groups.withoutRepeats { $0 }) {
            (name) -> DeleteGroupsResponse.Group in
            let result = await calls.change(.deleteGroup(name)) {
                $0.groups.delete(name, completion: $1)
            }
            return DeleteGroupsResponse.Group(groupID: name, errorCode: result.errorCode)
        }
        return response
    }
}

extension GroupDescription {
    /// Most clients know only the states of classic groups.
    fileprivate var kafkaState: String { (state == .reconciling ? GroupState.completingRebalance : state).rawValue }

    /// Empty for a group that never had members. Below feature level 10, an empty classic group forgets its type.
    fileprivate var kafkaProtocolType: String {
        type == .simple ? "" : protocolType.isEmpty ? ConsumerProtocol.type : protocolType
    }
}

extension DescribeGroupsResponse.Member {
    /// Turns `10.0.0.7:51334` or `[::1]:51334` into Kafka's form: a slash, and the IP address without the port.
    static func host(of address: String) -> String {
        if address.hasPrefix("[") { return "/\(address.dropFirst().prefix { $0 != "]" })" }
        let parts = address.split(separator: ":", omittingEmptySubsequences: false)
        return address.isEmpty ? "" : "/\(parts.count == 2 ? parts[0] : address[...])"
    }

    /// Passes a classic member's bytes on, unless they name a topic that is not visible.
    fileprivate init(
        _ member: GroupMemberDescription, of group: GroupDescription, topicName: (UInt64) -> String?,
        isVisible: (String) -> Bool
    ) {
        var answer: Self = Self()
        (answer.memberID, answer.instanceID) = (member.id, member.instanceID)
        (answer.clientID, answer.clientHost) = (member.clientID, Self.host(of: member.clientHost))
        var parts: [ConsumerProtocol.Partitions] = []
        if group.type != .classic {
            let topics = Dictionary(grouping: member.assignment, by: \.topic)
            for (id, partitions) in topics.sorted(by: { $0.key < $1.key }) {
                guard let name = topicName(id) else { continue }
                parts.append(ConsumerProtocol.Partitions(topic: name, numbers: partitions.map(\.partition)))
            }
        } else if group.protocolType == ConsumerProtocol.type {
            parts = ConsumerProtocol.partitions(inAssignment: member.classicAssignment)
        }
        if group.type == .classic, (member.subscribedTopics + parts.map(\.topic)).allSatisfy(isVisible) {
            (answer.metadata, answer.assignment) = (member.classicMetadata, member.classicAssignment)
        } else {
            answer.metadata = ConsumerProtocol.subscription(to: member.subscribedTopics.filter(isVisible))
            answer.assignment = ConsumerProtocol.assignment(of: parts.filter { isVisible($0.topic) })
        }
        self = answer
    }
}
