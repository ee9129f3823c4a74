// Compares the consumer groups, their members and their offsets with what the release was told to store.
import GRPCCore
import StrataClient
import StrataProtocol
import SwiftProtobuf
import Testing

extension OpenedCluster {
    func compareGroups() async throws {
        #expect(try await client.groups().map(\.name).sorted() == contents.groups.keys.sorted())
        for (name, written) in contents.groups {
            let group = try await askAround("the coordinator of \(name) answers") { connection, metadata in
                let answer = try await Strata_V1_ConsumerGroups.Client(wrapping: connection)
                    .describeGroup(.with { $0.group = name }, metadata: metadata)
                return answer.hasError ? nil : answer
            }
            let offsets = group.offsets.map {
                Contents.Offset(topic: $0.topic, partition: $0.partition, offset: $0.offset, metadata: $0.metadata)
            }
            #expect(Set(offsets) == Set(written.offsets), "\(name)")
            try #require(group.members.count == (written.member == nil ? 0 : 1), "\(name)")
            guard let member = written.member else { continue }
            let found = group.members[0]
            #expect(isRestored ? group.epoch > member.epoch : group.epoch == member.epoch, "\(name)")
            #expect(found.id == member.id, "\(found)")
            if member.isClassic == true {
                #expect(group.group.type == "classic" && group.group.state == "Stable" && group.assignor == "range")
            } else {
                #expect(found.instanceID == member.id && found.epoch == member.epoch, "\(found)")
            }
            #expect(found.subscribedTopics == [member.topic] && found.assignment.map(\.topic) == [member.topic])
            #expect(found.assignment.flatMap(\.partitions).sorted() == Array(0..<member.partitions))
        }
    }

    /// Each group takes a commit. A member makes it with the epoch that the release gave it, except that a classic
    /// one must join again after a restore.
    func commitOffsets() async throws {
        for (name, written) in contents.groups where !isRestored || written.member?.isClassic != true {
            let old = try #require(written.offsets.first)
            let request = Strata_V1_CommitOffsetsRequest.with {
                ($0.group, $0.memberID, $0.memberEpoch) = (name, written.member?.id ?? "", written.member?.epoch ?? 0)
                $0.offsets = [
                    .with { ($0.topic, $0.partition, $0.offset) = (old.topic, old.partition, old.offset + 1) }
                ]
            }
            _ = try await askAround("\(name) takes a commit") { connection, metadata in
                let answer = try await Strata_V1_ConsumerGroups.Client(wrapping: connection)
                    .commitOffsets(request, metadata: metadata)
                return answer.hasError ? nil : answer
            }
            let committed = try await client.committedOffsets(of: name)
            #expect(committed.contains(GroupOffset(topic: old.topic, partition: old.partition, offset: old.offset + 1)))
        }
    }
}
