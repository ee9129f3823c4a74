// Why a command or a question about a consumer group is refused. Every case has Kafka's error number and a message; a
// refused command has changed nothing.

/// A refusal by ``GroupCoordinator``.
package enum GroupError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The member is not in the group: its session ended, it left, or it never joined.
    case unknownMember(group: String, member: String)
    /// The member's epoch is neither its present nor its previous one, or it owns partitions that are not its own.
    case fencedMemberEpoch(member: String, epoch: Int32)
    /// The commit's epoch is not the member's current epoch.
    case staleEpoch(member: String, epoch: Int32, current: Int32)
    /// A classic member's generation is not the group's current one.
    case illegalGeneration(group: String, generation: Int32, current: Int32)
    /// A classic group waits for its members to join again.
    case rebalanceInProgress(group: String)
    /// The join names no protocol or protocol type, differs from the members in group type or protocol type, or offers
    /// no protocol that they all know.
    case inconsistentProtocol(group: String, reason: String)
    /// The member is in the group under another instance id.
    case unreleasedInstanceID(member: String, instance: String)
    /// Another member has the instance id, and has not left.
    case instanceInUse(instance: String, member: String)
    /// A subscription's regular expression can't be used.
    case invalidPattern(String)
    /// A newer member has taken the instance id over.
    case fencedInstanceID(instance: String, member: String)
    /// The group's name is empty or too long.
    case invalidGroup(String)
    /// The request is for groups without members only.
    case groupNotEmpty(group: String, members: Int)
    /// There is no such group.
    case groupNotFound(String)
    /// A member commits an offset of a partition that it does not own.
    case notAssigned(member: String, topic: String, partition: UInt32)
    /// The group has as many members as it may have.
    case groupFull(group: String, membersMax: Int)
    /// The named assignor does not exist.
    case unsupportedAssignor(String)
    /// A session time-out outside of the limits.
    case invalidSessionTimeout(milliseconds: UInt32, allowed: ClosedRange<UInt32>)
    /// The text beside a committed offset is too long.
    case offsetMetadataTooLarge(bytes: Int, bytesMax: Int)
    /// Another limit of ``GroupLimits``.
    case limitExceeded(String, max: Int)
    /// The request contradicts itself.
    case invalidRequest(String)
    /// A stored record can't be read.
    case corruptRecord(String)

    /// The error number of Kafka's protocol.
    package var code: Int16 {
        switch self {
        case .unknownMember: 25
        case .fencedMemberEpoch: 110
        case .staleEpoch: 113
        case .illegalGeneration: 22
        case .rebalanceInProgress: 27
        case .inconsistentProtocol: 23
        case .unreleasedInstanceID, .instanceInUse: 111
        case .invalidPattern: 128
        case .fencedInstanceID: 82
        case .invalidGroup: 24
        case .groupNotEmpty: 68
        case .groupNotFound: 69
        case .notAssigned, .invalidRequest: 42
        case .groupFull: 81
        case .unsupportedAssignor: 112
        case .invalidSessionTimeout: 26
        case .offsetMetadataTooLarge: 12
        case .limitExceeded: 44
        case .corruptRecord: -1
        }
    }

    /// A message for the client, in most cases with a remedy.
    package var description: String {
        switch self {
        case .unknownMember(let group, let member):
            "member \(member) is not in group \(group); give up all partitions and join again"
        case .fencedMemberEpoch(let member, let epoch):
            "member \(member) is fenced with epoch \(epoch); give up all partitions and join again with epoch 0"
        case .staleEpoch(let member, let epoch, let current):
            "member \(member) has epoch \(current), not \(epoch); send a heartbeat and commit with the new epoch"
        case .illegalGeneration(let group, let generation, let current):
            "group \(group) is in generation \(current), not \(generation); join again"
        case .rebalanceInProgress(let group):
            "group \(group) is rebalancing; join again"
        case .inconsistentProtocol(let group, let reason):
            "group \(group) can't take this member: \(reason)"
        case .unreleasedInstanceID(let member, let instance):
            "member \(member) is already in the group, but not as instance \(instance); leave first"
        case .instanceInUse(let instance, let member):
            "member \(member) is instance \(instance); close it, or start again when its session has ended"
        case .invalidPattern(let reason):
            "the pattern of topics is refused: \(reason)"
        case .fencedInstanceID(let instance, let member):
            "instance \(instance) now belongs to member \(member); give each process its own instance id"
        case .invalidGroup(let reason):
            "the group's name is invalid: \(reason)"
        case .groupNotEmpty(let group, let members):
            "group \(group) has \(members) members; stop its consumers first"
        case .groupNotFound(let group):
            "there is no group \(group)"
        case .notAssigned(let member, let topic, let partition):
            "partition \(partition) of topic \(topic) is not assigned to member \(member); commit only what it owns"
        case .groupFull(let group, let membersMax):
            "group \(group) has \(membersMax) members, which is the limit; use fewer consumers"
        case .unsupportedAssignor(let name):
            "there is no assignor \(name); use uniform or range"
        case .invalidSessionTimeout(let milliseconds, let allowed):
            "a session time-out of \(milliseconds) ms is refused; use \(allowed.lowerBound) to \(allowed.upperBound) ms"
        case .offsetMetadataTooLarge(let bytes, let bytesMax):
            "an offset's metadata has \(bytes) bytes; at most \(bytesMax) are kept"
        case .limitExceeded(let what, let max):
            "too many \(what): at most \(max)"
        case .invalidRequest(let reason):
            "invalid request: \(reason)"
        case .corruptRecord(let reason):
            "a stored consumer group is damaged (\(reason)); restore this node's data folder from a backup"
        }
    }
}
