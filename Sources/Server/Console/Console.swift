// The web console (Docs/Run/Console.md) as a service. While a stream is open, it samples the members once a second for
// all streams. Sampling must never need a quorum, because the console is needed most on a node that is cut off.
import Broker
import Cluster
import FileIO
import Foundation
import FrontEndKit
import NIOCore
import Raft
package import ServerConfig
package import ServerRuntime
import ServiceLifecycle
import StrataNode
import Synchronization

/// Serves the page and its API. It must stop before the HTTP server, which waits for open responses.
package final class Console: Service {
    static let eventInterval = Duration.seconds(1)
    /// How long the console waits for one answer of the engine. Then a request gets 503, and an event lacks `cluster`.
    static let waitMillisecondsMax: Int64 = 2000
    /// The maximum number of running and queued disk reads for listings and reports. One more gets 503.
    static let diskReadsMax = 8
    /// The maximum number of running listings of records. One more gets 503.
    static let recordListingsMax: Int = 4

    /// Routes reach the node through this access check. The samples belong to no caller, so they use `gate` directly.
    let admission: ServiceAdmission<ServiceGate>
    private let gate: ServiceGate
    let reports: ReportFolder?
    let page = ConsolePage()
    let streams = ConsoleStreams()
    private let metrics: NodeMetrics
    private let options: [String: String]
    private let isExposed: Bool
    private let diskReads = Atomic<Int>(0)
    private let recordListings = Atomic<Int>(0)
    private let disk = DispatchQueue(label: "strata-console", qos: .utility)

    package init(_ configuration: ServerConfiguration, gate: ServiceGate, metrics: NodeMetrics) {
        self.gate = gate
        admission = ServiceAdmission(to: gate) { gate.topicName($0) }
        self.metrics = metrics
        let exposure = configuration.exposure
        let security: [(name: String, value: String)] = [
            ("tls", exposure.tls?.rawValue ?? "off"), ("auth", "\(exposure.auth)"),
        ]
        options = Dictionary((configuration.runtimeOptions.labels + security).map { ($0.name, $0.value) }) { $1 }
        reports = configuration.consoleReports.map { ReportFolder(path: $0) }
        isExposed = exposure.isInsecureListen
    }

    package func run() async {
        let (end, streams) = (StreamEnd(), streams)
        // Cancellation is the only error.
        try? await cancelWhenGracefulShutdown {
            try await withTaskCancellationHandler {
                for await _ in streams.arrivals { try await self.publish(until: end) }
            } onCancel: {
                end.reach()
            }
        }
        streams.stop()
    }

    /// Sends events until the last stream has ended.
    private func publish(until end: StreamEnd) async throws {
        while !streams.isEmpty {
            let next = ContinuousClock.now + Self.eventInterval
            let overview = try? await gate.administration.call(.read, within: Self.waitMillisecondsMax, until: end) {
                $0.overview(completion: $1)
            }.get()
            var members: [NodeID: MemberReport] = [:]
            if let overview {
                let heard = overview.membership.members.map(\.member).filter { overview.heard.contains($0.id) }
                members = await gate.reports(from: heard)
            }
            if let json = try? Self.json(event(overview, members)) {
                var text = ByteBuffer(string: "data: ")
                text.writeImmutableBuffer(json)
                text.writeString("\n\n")
                streams.send(text)
            }
            try await Task.sleep(until: next)
        }
    }

    private func event(_ overview: ClusterOverview?, _ members: [NodeID: MemberReport]) -> ConsoleEvent {
        let (status, space) = (gate.status(), gate.current?.broker.disk.space)
        let cluster = overview.map { ClusterDocument($0, reports: members, applicants: gate.applicants) }
        let own = metrics.requests.traffic
        var nodes = [status.nodeID: own]
        for member in overview?.membership.members.map(\.member) ?? [] {
            if let traffic = members[member.id]?.traffic { nodes[member.name] = traffic }
        }
        return ConsoleEvent(
            node: status.nodeID, options: options, cluster: cluster,
            removed: overview?.membership.removed.map(\.name) ?? [],
            alerts: ConsoleAlert.all(status, cluster, isExposed: isExposed), freeBytes: space?.freeBytes,
            diskBytes: space?.totalBytes, memory: metrics.memoryReport(of: gate).map { ConsoleMemory($0) },
            traffic: own.frontEnds, nodes: nodes, slow: metrics.requests.slow.newestFirst)
    }

    /// Reads the partitions at the same time, each from a node that has it.
    func newestRecords(of topic: String, in partitions: [PartitionDescription], from gate: ServiceGate) async throws
        -> RecordListing
    {
        defer { recordListings.subtract(1, ordering: .relaxed) }
        guard recordListings.add(1, ordering: .relaxed).newValue <= Self.recordListingsMax else {
            throw RequestError.unavailable("too many listings of records are running on this node; slow down")
        }
        var listing = RecordListing(skipped: max(0, partitions.count - RecordListing.partitionsMax))
        await withTaskGroup(of: (UInt32, [RecordPreview]?, problem: String?).self) { [gate] group in
            for partition in partitions.prefix(RecordListing.partitionsMax) {
                group.addTask {
                    do {
                        let records = try await gate.newestRecords(
                            of: topic, partition, within: Self.waitMillisecondsMax)
                        return (partition.partition, records, nil)
                    } catch {
                        return (partition.partition, nil, "\(error)")
                    }
                }
            }
            for await (number, records, problem) in group {
                listing.previews[number] = records
                listing.problems[number] = problem
            }
        }
        return listing
    }

    /// Runs work that blocks, one at a time and away from the threads that read for clients.
    func readDisk<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await PendingRequests.shared.run(.read) { answer in
            guard diskReads.add(1, ordering: .relaxed).newValue <= Self.diskReadsMax else {
                diskReads.subtract(1, ordering: .relaxed)
                return answer(.failure(.tooManyReads))
            }
            disk.async {
                let result = Result { try work() }.mapError { RequestError.storage("\($0)") }
                self.diskReads.subtract(1, ordering: .relaxed)
                answer(result)
            }
        }.get()
    }

    /// One line of JSON.
    static func json(_ value: some Encodable) throws -> ByteBuffer {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        encoder.dateEncodingStrategy = .millisecondsSince1970
        return ByteBuffer(bytes: try encoder.encode(value))
    }
}
