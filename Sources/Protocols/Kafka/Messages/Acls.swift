// DescribeAcls, CreateAcls and DeleteAcls: Kafka's access control lists. A binding allows or denies a principal one
// operation on the resources that match a pattern.

/// The numbers in the fields of bindings and filters. In each field, 0 stands for an unknown value.
package enum KafkaAcl {
    /// In a filter, it matches every value of its field.
    package static let any: Int8 = 1
    /// The name of a literal pattern that matches every resource, and the host that matches every client.
    package static let wildcard: String = "*"
    /// The name of the resource of the type `cluster`.
    package static let clusterName: String = "kafka-cluster"

    package enum ResourceType: Int8, Sendable {
        case topic = 2, group, cluster, transactionalID
    }

    package enum PatternType: Int8, Sendable {
        /// Only in a filter: every pattern that applies to the filter's name.
        case match = 2
        case literal, prefixed
    }

    package enum Operation: Int8, Sendable {
        case all = 2, read, write, create, delete, alter, describe, clusterAction, describeConfigs, alterConfigs
    }

    package enum PermissionType: Int8, Sendable {
        case deny = 2, allow
    }
}

/// A filter for bindings, in which nil matches everything. A binding has the same fields, without nil.
package struct KafkaAclFilter: KafkaStructure {
    package var resourceType: Int8 = KafkaAcl.any
    package var resourceName: String?
    package var patternType: Int8 = KafkaAcl.PatternType.literal.rawValue
    package var principal: String?
    package var host: String?
    package var operation: Int8 = KafkaAcl.any
    package var permissionType: Int8 = KafkaAcl.any

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&resourceType)
        coder.field(&resourceName)
        coder.field(&patternType, from: 1)
        coder.field(&principal)
        coder.field(&host)
        coder.field(&operation)
        coder.field(&permissionType)
    }
}

package struct DescribeAclsRequest: KafkaRequest {
    package typealias Response = DescribeAclsResponse
    package static let key: KafkaAPIKey = .describeAcls
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 2

    package var filter: KafkaAclFilter = KafkaAclFilter()

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        filter.code(&coder)
    }
}

package struct DescribeAclsResponse: KafkaResponse {
    package struct Entry: KafkaStructure {
        package var principal: String = ""
        package var host: String = ""
        package var operation: Int8 = 0
        package var permissionType: Int8 = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&principal)
            coder.field(&host)
            coder.field(&operation)
            coder.field(&permissionType)
        }
    }

    package struct AclResource: KafkaStructure {
        package var type: Int8 = 0
        package var name: String = ""
        package var patternType: Int8 = KafkaAcl.PatternType.literal.rawValue
        package var entries: [Entry] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&type)
            coder.field(&name)
            coder.field(&patternType, from: 1)
            coder.field(&entries)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var resources: [AclResource] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&resources)
    }
}

package struct CreateAclsRequest: KafkaRequest {
    package typealias Response = CreateAclsResponse
    package static let key: KafkaAPIKey = .createAcls
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 2

    package var bindings: [KafkaAclFilter] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&bindings)
    }
}

package struct CreateAclsResponse: KafkaResponse {
    package struct Outcome: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var outcomes: [Outcome] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&outcomes)
    }
}

package struct DeleteAclsRequest: KafkaRequest {
    package typealias Response = DeleteAclsResponse
    package static let key: KafkaAPIKey = .deleteAcls
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 2

    package var filters: [KafkaAclFilter] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&filters)
    }
}

package struct DeleteAclsResponse: KafkaResponse {
    package struct Match: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var binding: KafkaAclFilter = KafkaAclFilter()

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
            binding.code(&coder)
        }
    }

    package struct Outcome: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var matches: [Match] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
            coder.field(&matches)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var outcomes: [Outcome] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&outcomes)
    }
}
