// Finds a partition's newest records wherever a replica is. Another member trusts this node to have checked its
// caller's permission, as it does for a forwarded write.
package import Broker
import Cluster
import Foundation
package import FrontEndKit
import PeerNetworking
import StrataProtocol
import SwiftProtobuf

extension ServiceGate {
    /// Asks this node's replica first, then the leader, then the others, until one answers or the time is up.
    /// - Parameter milliseconds: how long one replica may take. No replica is asked after twice that time.
    /// - Throws: `RequestError`.
    package func newestRecords(
        of topic: String, _ partition: PartitionDescription, within milliseconds: Int64
    ) async throws -> [RecordPreview] {
        let timeout: Duration = .milliseconds(milliseconds)
        let deadline: ContinuousClock.Instant = .now + timeout * 2
        let own = directory.member.name
        let leader = partition.isLeaderLost ? nil : partition.leader?.name
        func rank(_ name: String) -> Int { name == own ? 0 : name == leader ? 1 : 2 }
        var problem: RequestError?
        for name in partition.replicas.sorted(by: { rank($0) < rank($1) }) where .now < deadline {
            do {
                if name == own {
                    return try await RecordPreview.newest(
                        of: topic, partition: partition.partition, in: running.get().broker, within: milliseconds)
                }
                guard let member = directory.view.members.first(where: { $0.name == name }) else { continue }
                let request: Strata_V1_PreviewRecordsRequest = .with {
                    $0.topic = topic
                    $0.partition = partition.partition
                }
                return try await MemberAnswer.call(member, directory, timeout: timeout) { admin, options in
                    try await admin.previewRecords(request, options: options)
                }.records.map { RecordPreview($0) }
            } catch {
                problem =
                    problem ?? error as? RequestError
                    ?? .unavailable("the records could not be read from \(name): \(error)")
            }
        }
        throw problem ?? RequestError.unavailable("no member has a replica")
    }
}

extension RecordPreview {
    fileprivate init(_ record: Strata_V1_RecordPreview) {
        func excerpt(_ part: Strata_V1_Excerpt) -> Excerpt { Excerpt(head: Array(part.head), size: part.size) }
        self.init(
            offset: record.offset, timestamp: record.timestampMs, key: record.hasKey ? excerpt(record.key) : nil,
            value: record.hasValue ? excerpt(record.value) : nil,
            headers: record.headers.map {
                Header(name: excerpt($0.name), value: $0.hasValue ? excerpt($0.value) : nil)
            },
            headerCount: record.headerCount)
    }
}
