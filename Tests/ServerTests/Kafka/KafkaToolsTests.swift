// What tools are told: roles as bindings, the sizes of replicas, a member's host and the cluster's id.
import AccessControl
import FrontEndKit
import KafkaProtocol
import SuiteTraits
import Testing

@testable import Broker
@testable import KafkaFrontEnd

@Suite(.shared) struct KafkaToolsTests {
    private func table() throws -> AccessTable {
        let filler = [UInt8](repeating: 1, count: 16)
        let password = PasswordHash(rounds: 2, blockSize: 1, parallelism: 1, salt: filler, digest: filler)
        let texts = [
            "read:topic:shop-*", "write:topic:shop-*", "write:topic:orders", "read:group:*", "read:key:*",
            "manage:group:%2A", "manage:group:%FF", "write:group:pay-*",
        ]
        let changes: [AccessChange] = [
            .bootstrap(name: "root", password: password),
            .setRole(.init(name: "app", permissions: texts.compactMap { Permission($0) })),
            .addUser(name: "ada", password: nil, roles: ["app"]),
        ]
        var table = AccessTable()
        for change in changes { try table.apply(change, at: table.version + 1) }
        return table
    }

    /// Each pattern as `type name kind: operations`, in Kafka's numbers.
    private func bindings(_ narrow: (inout KafkaAclFilter) -> Void) throws -> [String] {
        var filter = KafkaAclFilter()
        filter.patternType = KafkaAcl.any
        narrow(&filter)
        return try AclBindings.matching(filter, in: table()).get().map { resource in
            let operations = resource.entries.map(\.operation).sorted()
            return "\(resource.type) \(resource.name) \(resource.patternType): \(operations)"
        }
    }

    @Test func rolesAreShownAsBindings() throws {
        let ada = try bindings { $0.principal = "User:ada" }
        let groups = ["3 * 3: [3, 8]", "3 pay- 4: [8]", "5 pay- 4: [4, 8]"]
        #expect(ada == ["2 shop- 4: [3, 4, 8, 10]", "2 orders 3: [4, 8, 10]"] + groups)
        let root = try bindings { $0.principal = "User:root" }
        #expect(root == ["2 * 3: [2]", "3 * 3: [2]", "5 * 3: [2]", "4 kafka-cluster 3: [2]"])
    }

    @Test func filtersFollowKafkasRules() throws {
        let (shop, all) = ("2 shop- 4: [3, 4, 8, 10]", "2 * 3: [2]")
        let cases: [((inout KafkaAclFilter) -> Void, [String])] = [
            ({ $0.resourceName = "shop-" }, [shop]), ({ $0.resourceName = "shop-1" }, []),
            ({ ($0.resourceType, $0.patternType) = (2, 4) }, [shop]),
            ({ ($0.patternType, $0.resourceName) = (3, "shop-") }, []),
            ({ ($0.resourceType, $0.patternType, $0.resourceName) = (2, 2, "shop-1") }, [shop, all]),
            ({ $0.resourceType = 3 }, ["3 * 3: [2, 3, 8]", "3 pay- 4: [8]"]), ({ $0.resourceType = 6 }, []),
            ({ $0.resourceType = 5 }, ["5 pay- 4: [4, 8]", "5 * 3: [2]"]),
            ({ $0.operation = 4 }, ["2 shop- 4: [4]", "2 orders 3: [4]", "5 pay- 4: [4]"]),
            ({ $0.permissionType = 2 }, []),
            ({ $0.host = "10.0.0.7" }, []), ({ $0.principal = "ada" }, []),
        ]
        for (narrow, expected) in cases {
            let found = try bindings(narrow)
            #expect(found == expected)
        }
        #expect(throws: KafkaFailure.self) { try bindings { $0.operation = 0 } }
        let many = AclBindings.matching(KafkaAclFilter(), in: try table(), countMax: 2)
        #expect(many.errorCode == .invalidRequest)
    }

    @Test func aFolderListsTheReplicasThatWereAskedFor() {
        let replicas: [StoredReplicas.Replica] = [
            .init(topic: "b", partition: 1, sizeBytes: 7), .init(topic: "b", partition: 0, sizeBytes: 5),
            .init(topic: "a", partition: 2, sizeBytes: 9),
        ]
        func sizes(_ asked: [DescribeLogDirsRequest.Topic]?) -> [String] {
            let folder = DescribeLogDirsResponse.Folder(StoredReplicas(replicas: replicas, diskBytes: nil), of: asked)
            #expect(folder.totalBytes == -1 && folder.usableBytes == -1)
            return folder.topics.flatMap { topic in topic.partitions.map { "\(topic.name)-\($0.index) \($0.sizeBytes)" }
            }
        }
        var topic = DescribeLogDirsRequest.Topic()
        (topic.name, topic.partitions) = ("b", [1, 1, 2, -1])
        #expect(sizes(nil) == ["a-2 9", "b-0 5", "b-1 7"])
        #expect(sizes([topic, topic]) == ["b-1 7"])
        #expect(sizes([]).isEmpty)
        let folder = DescribeLogDirsResponse.Folder(StoredReplicas(replicas: [], diskBytes: (.max, 3)), of: nil)
        #expect(folder.totalBytes == .max && folder.usableBytes == 3)
    }

    @Test func aMembersHostHasNoPort() {
        let hosts = ["127.0.0.1:5", "[::1]:5", "::1", "10.0.0.7", ""].map { DescribeGroupsResponse.Member.host(of: $0) }
        #expect(hosts == ["/127.0.0.1", "/::1", "/::1", "/10.0.0.7", ""])
    }

    @Test func aClustersIDIsAUuidOfJava() {
        #expect(KafkaUUID(high: 0, low: 1).text == "AAAAAAAAAAAAAAAAAAAAAQ")
        #expect(KafkaUUID(high: 0xfbf0 << 48, low: 0).text == "-_AAAAAAAAAAAAAAAAAAAA")
        let texts = (0..<500).map { KafkaUUID(cluster: "cluster \($0)").text }
        #expect(Set(texts).count == texts.count)
        #expect(texts.allSatisfy { $0.count == 22 && $0.first != "-" && Base64.decoded(Array($0.utf8))?.count == 16 })
        #expect(KafkaUUID(cluster: "a").text == "V7HuJkMA9kYInEMHtUWWtw", "tools keep the id, so it must never change")
    }
}
