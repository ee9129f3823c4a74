// Keeps two spellings of a name, such as é as one code point and as two, from becoming one group. The coordinator's
// state knows the groups that exist; this remembers those whose first command may still be on its way into the log.
import Cluster
import ConsumerGroups

/// A leader's check of names.
struct GroupSpellings: Sendable {
    /// Milliseconds for which a new name is remembered; longer than a proposal waits.
    static let milliseconds: UInt64 = 30_000
    /// New names that are remembered. One more makes the leader forget them.
    static let namesMax = 10_000

    private var newNames: [String: (spelling: String, until: UInt64)] = [:]

    /// Why a request may not use this name; nil if it may.
    mutating func refusal(of group: String, in groups: GroupCoordinator, now: UInt64) -> RequestError? {
        let known = groups.spelling(of: group) ?? claim(group, now: now)
        guard !known.utf8.elementsEqual(group.utf8) else { return nil }
        return RequestError(
            .invalidGroup("another group has the same name in a different Unicode normalization; choose another name"))
    }

    /// Returns the spelling that came first.
    private mutating func claim(_ group: String, now: UInt64) -> String {
        guard group.utf8.count <= GroupLimits.groupNameBytesMax else { return group }
        if let first = newNames[group], now < first.until { return first.spelling }
        if newNames.count >= Self.namesMax { newNames.removeAll() }
        newNames[group] = (group, now + Self.milliseconds)
        return group
    }
}

extension RequestError {
    /// A member id or an instance id is another spelling of one in the group.
    static let lookalikeMember = RequestError(
        .invalidRequest("another member has the same id in a different Unicode normalization; choose another id"))
}
