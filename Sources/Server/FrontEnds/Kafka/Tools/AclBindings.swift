// The permissions of users as the bindings of Kafka's access control lists, and Kafka's rules for filters. Every
// binding allows, and holds for every host. Permissions for keys and for users have no counterpart, and are left out.
import AccessControl
import KafkaProtocol

enum AclBindings {
    /// The resources to which a binding applies.
    private struct Pattern: Hashable {
        let type: KafkaAcl.ResourceType
        /// UTF-8, compared byte by byte.
        let name: [UInt8]
        let kind: KafkaAcl.PatternType
    }

    private static let wildcard: [UInt8] = Array(KafkaAcl.wildcard.utf8)

    /// The bindings that pass a filter, grouped by their pattern, in the order of the users' names.
    static func matching(
        _ filter: KafkaAclFilter, in table: AccessTable, countMax: Int = KafkaLimits.aclBindingsMax
    ) -> Result<[DescribeAclsResponse.AclResource], KafkaFailure> {
        guard [filter.resourceType, filter.patternType, filter.operation, filter.permissionType].allSatisfy({ $0 > 0 })
        else { return .failure(KafkaFailure(.invalidRequest, "the filter has an UNKNOWN element; use ANY")) }
        let allow = KafkaAcl.PermissionType.allow.rawValue
        guard passes(allow, filter.permissionType), passes(KafkaAcl.wildcard, filter.host) else { return .success([]) }
        var resources: [DescribeAclsResponse.AclResource] = []
        var places: [Pattern: Int] = [:]
        var count = 0
        for user in table.users where passes("User:" + user.name, filter.principal) {
            var entry = DescribeAclsResponse.Entry()
            (entry.principal, entry.host, entry.permissionType) = ("User:" + user.name, KafkaAcl.wildcard, allow)
            for (pattern, operations) in bindings(of: table.grants(of: user.name)) where passes(pattern, filter) {
                for operation in operations where passes(operation.rawValue, filter.operation) {
                    if places[pattern] == nil {
                        places[pattern] = resources.count
                        resources.append(resource(pattern))
                    }
                    entry.operation = operation.rawValue
                    resources[places[pattern, default: 0]].entries.append(entry)
                    count += 1
                }
            }
            guard count <= countMax else {
                return .failure(
                    KafkaFailure(
                        .invalidRequest, "more than \(countMax) bindings match; name a principal or a resource"))
            }
        }
        return .success(resources)
    }

    private static func resource(_ pattern: Pattern) -> DescribeAclsResponse.AclResource {
        var resource = DescribeAclsResponse.AclResource()
        (resource.type, resource.patternType) = (pattern.type.rawValue, pattern.kind.rawValue)
        resource.name = String(decoding: pattern.name, as: UTF8.self)
        return resource
    }

    // MARK: Permissions as bindings

    /// What one user may do. No operation occurs twice for the same pattern.
    private static func bindings(of grants: Grants) -> [(Pattern, [KafkaAcl.Operation])] {
        var seen: [Pattern: Set<KafkaAcl.Operation>] = [:]
        // An administrator's other roles add nothing.
        let permissions = grants.isAdministrator ? Role.admin.permissions : grants.permissions
        return permissions.flatMap { (permission) -> [(Pattern, [KafkaAcl.Operation])] in
            guard let own = pattern(of: permission) else { return [] }
            // Transactional ids share their names with groups.
            let ids = Pattern(type: .transactionalID, name: own.name, kind: own.kind)
            return (own.type == .group && permission.action == .write ? [own, ids] : [own]).map { pattern in
                let allowed = grants.isAdministrator ? [.all] : operations(permission.action, on: pattern.type)
                return (pattern, allowed.filter { seen[pattern, default: []].insert($0).inserted })
            }
        }
    }

    /// Nil if Kafka can't express the pattern.
    private static func pattern(of permission: Permission) -> Pattern? {
        let type: KafkaAcl.ResourceType
        switch permission.kind {
        case .topic: type = .topic
        case .group: type = .group
        case .cluster: return Pattern(type: .cluster, name: Array(KafkaAcl.clusterName.utf8), kind: .literal)
        case .key, .users: return nil
        }
        let name = permission.pattern
        if name.isEmpty { return Pattern(type: type, name: wildcard, kind: .literal) }
        // A permission for the one name `*` would look like a permission for all.
        guard String(validating: name, as: UTF8.self) != nil, permission.isPrefix || name != wildcard else {
            return nil
        }
        return Pattern(type: type, name: name, kind: permission.isPrefix ? .prefixed : .literal)
    }

    /// The same operations as in ``KafkaContext/authorizedOperations(on:)``.
    private static func operations(_ action: Action, on type: KafkaAcl.ResourceType) -> [KafkaAcl.Operation] {
        switch (type, action) {
        case (.topic, .read): [.read, .describe, .describeConfigs]
        case (.topic, .write): [.write, .describe, .describeConfigs]
        case (.topic, .manage): [.create, .delete, .alter, .describe, .describeConfigs, .alterConfigs]
        case (.group, .read): [.read, .describe]
        case (.group, .write): [.describe]
        case (.group, .manage): [.delete, .describe]
        case (.transactionalID, _): [.write, .describe]
        case (.cluster, .read): [.describe, .describeConfigs]
        case (.cluster, .write): []
        case (.cluster, .manage): [.alter]
        }
    }

    // MARK: Filters

    private static func passes(_ value: Int8, _ wanted: Int8) -> Bool { wanted == KafkaAcl.any || wanted == value }

    private static func passes(_ value: String, _ wanted: String?) -> Bool {
        wanted?.utf8.elementsEqual(value.utf8) ?? true
    }

    /// The rule of Kafka's `ResourcePatternFilter`.
    private static func passes(_ pattern: Pattern, _ filter: KafkaAclFilter) -> Bool {
        let isMatch = filter.patternType == KafkaAcl.PatternType.match.rawValue
        guard passes(pattern.type.rawValue, filter.resourceType),
            isMatch || passes(pattern.kind.rawValue, filter.patternType)
        else { return false }
        guard let name = filter.resourceName?.utf8 else { return true }
        if name.elementsEqual(pattern.name) { return true }
        return isMatch && (pattern.kind == .prefixed ? name.starts(with: pattern.name) : pattern.name == wildcard)
    }
}
