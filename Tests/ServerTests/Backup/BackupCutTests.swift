// The steps of a backup's cut, and their order among the copies, against a scripted node.
import Broker
import Cluster
import FileIO
import Foundation
import GRPCCore
import GRPCProtobuf
import Raft
import SimulatedIO
import StrataClient
import StrataNode
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import ServerCommands
@testable import ServerConfig

/// A node with the topic `t`. It notes each call, and lets a script delay or fail it.
private final class ScriptedNode: Strata_V1_Backup.SimpleServiceProtocol {
    /// Gets the call, such as `hold` or `t-0`, and how often it was made before.
    typealias Script = @Sendable (_ node: ScriptedNode, _ call: String, _ repeats: Int) async throws -> Void

    private struct State {
        var controller: ControllerState
        var index: UInt64 = 0
        var calls: [(name: String, cut: UInt64)] = []
    }

    private let state: Mutex<State>
    private let script: Script

    init(hasCoordinators: Bool = true, script: @escaping Script = { _, _, _ in }) throws {
        let member = Member(name: "node1", incarnation: "1", address: "127.0.0.1:1")
        state = Mutex(State(controller: ControllerState(founders: [member])))
        self.script = script
        try apply(.featureLevel(FeatureLevel.transactions))
        try create("t", partitions: 1)
        if hasCoordinators { try createCoordinators() }
    }

    /// Both coordinators have the name `coordinator`, because they are copied in any order.
    var calls: [String] { state.withLock { $0.calls.map(\.name) } }

    func cuts(of call: String) -> [UInt64] { state.withLock { $0.calls.filter { $0.name == call }.map(\.cut) } }

    func createCoordinators() throws { try create(TopicRecord.consumerGroups, partitions: 2) }

    func replaceTopic() throws {
        let topic = try #require(state.withLock { $0.controller }.records.first { $0.name == "t" })
        try apply(.topics(.delete(id: topic.id)))
        try create("t", partitions: 1)
    }

    /// Returns once `call` was made `count` times.
    func wait(for call: String, count: Int) async throws {
        while cuts(of: call).count < count { try await Task.sleep(for: .milliseconds(2)) }
    }

    private func create(_ name: String, partitions: UInt32) throws {
        try apply(.topics(.create(name: name, partitions: partitions, replicationFactor: 1, settings: TopicSettings())))
    }

    private func apply(_ command: ControllerCommand) throws {
        try state.withLock { state in
            state.index += 1
            _ = try state.controller.apply(command, at: state.index).result.get()
        }
    }

    private func note(_ call: String, cut: UInt64) async throws {
        let repeats = cuts(of: call).count
        state.withLock { $0.calls.append((call, cut)) }
        try await script(self, call, repeats)
    }

    func cut(request: Strata_V1_CutRequest, context: ServerContext) async throws -> Strata_V1_CutResponse {
        try await note("\(request.step)", cut: request.number)
        return .with { $0.isNeeded = true }
    }

    func copyGroup(
        request: Strata_V1_CopyGroupRequest, response: RPCWriter<Strata_V1_GroupPiece>, context: ServerContext
    ) async throws {
        let topic = state.withLock { $0.controller }.records.first {
            $0.partitions.contains { "\($0.group)" == request.group }
        }
        try await note(topic.map { $0.isInternal ? "coordinator" : "t-0" } ?? request.group, cut: request.cut)
        // Every group gets the controller's state, which only the controller's copy needs.
        let bytes = state.withLock { ControllerSnapshot($0.controller, at: SnapshotPoint(index: $0.index, term: 1)) }
            .encoded
        let disk = SimulatedFileSystem(seed: 1)
        try disk.createDirectory("copy")
        try disk.replaceFile("copy/state", with: bytes)
        let file = try SnapshotManifest.File("state", in: "copy", disk)
        try await response.write(.with { ($0.file, $0.data) = (file.name, Data(bytes)) })
        if topic?.isInternal == true { try await script(self, "rest of a coordinator", 0) }
        try await response.write(
            .with {
                $0.summary.files = [
                    .with { ($0.name, $0.byteCount, $0.crc32C) = (file.name, file.byteCount, file.checksum) }
                ]
            })
    }
}

/// Answers DescribeNode with a fixed time.
private struct FixedClock: RegistrableRPCService {
    static let unixMilliseconds: Int64 = 1_800_000_000_000

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        router.registerHandler(
            forMethod: Strata_V1_Admin.Method.DescribeNode.descriptor,
            deserializer: ProtobufDeserializer<Strata_V1_DescribeNodeRequest>(),
            serializer: ProtobufSerializer<Strata_V1_DescribeNodeResponse>()
        ) { _, _ in
            StreamingServerResponse(single: ServerResponse(message: .with { $0.timeMs = Self.unixMilliseconds }))
        }
    }
}

@Suite(.exclusive) struct BackupCutTests {
    private static let start: [String] = ["controller", "keyvalue"]
    private static let cut: [String] = ["hold", "coordinator", "coordinator", "keep"]
    private static let rest: [String] = ["controller", "t-0", "controller"]
    private static let end: [String] = ["keep", "release"]
    private static let lapsed: RPCError = RPCError(code: .aborted, message: "too late")

    private let folder: BackupFolder

    init() throws { folder = try BackupFolder.create("backup", SimulatedFileSystem(seed: 1)) }

    /// - Parameter others: further endpoints, which are asked after `node`.
    private func backUp(_ node: ScriptedNode, others: [String] = [], keepInterval: Duration = .seconds(3600))
        async throws
    {
        try await withGRPCServices(FakeBroker(), beside: [node, FixedClock()]) { port in
            let client = try StrataClient(endpoints: ["127.0.0.1:\(port)"] + others)
            do {
                _ = try await ClusterCopy(client: client, folder: folder, keepInterval: keepInterval).run()
            } catch {
                await client.close()
                throw error
            }
            await client.close()
        }
    }

    @Test func partitionsAreCopiedWithinOneCut() async throws {
        let node = try ScriptedNode()
        try await backUp(node)
        #expect(node.calls == Self.start + Self.cut + Self.rest + Self.end)
        let number = try #require(node.cuts(of: "hold").first)
        #expect(number >> 16 == UInt64(FixedClock.unixMilliseconds))
        #expect(["keep", "t-0", "release"].flatMap(node.cuts) == Array(repeating: number, count: 4))
        #expect(try folder.checked().groups.count == 5)
    }

    @Test func commitsGoOnBeforeTheCoordinatorsHaveArrived() async throws {
        let node = try ScriptedNode { node, call, _ in
            if call == "rest of a coordinator" { try await node.wait(for: "keep", count: 1) }
        }
        try await backUp(node)
        #expect(node.calls == Self.start + Self.cut + Self.rest + Self.end)
    }

    @Test func aClusterWithoutCoordinatorsGetsNoCut() async throws {
        let node = try ScriptedNode(hasCoordinators: false)
        try await backUp(node)
        #expect(node.calls == Self.start + Self.rest)
    }

    @Test(arguments: ["hold", "coordinator", "keep"]) func aFailedBeginningIsRepeated(step: String) async throws {
        let node = try ScriptedNode { node, call, repeats in
            guard call == step, repeats == 0 else { return }
            // The other copy must not arrive after the release.
            if call == "coordinator" { try await node.wait(for: call, count: 2) }
            throw Self.lapsed
        }
        try await backUp(node)
        let (later, expected) = (
            Array(node.calls.drop { $0 != "release" }), ["release"] + Self.cut + Self.rest + Self.end
        )
        #expect(later == expected)
        #expect(node.cuts(of: "release") == node.cuts(of: "hold"))
        #expect(node.cuts(of: "t-0") == node.cuts(of: "hold").suffix(1))
    }

    @Test func theCutIsKeptWhileAPartitionIsCopied() async throws {
        let node = try ScriptedNode { node, call, repeats in
            if call == "t-0" { try await node.wait(for: "keep", count: 4) }
            if call == "keep", repeats == 1 { throw RPCError(code: .unavailable, message: "no leader") }
        }
        try await backUp(node, keepInterval: .milliseconds(5))
        #expect(node.cuts(of: "hold").count == 1)
        #expect(try folder.checked().groups.count == 5)
    }

    @Test func aLapsedCutFailsTheBackup() async throws {
        let node = try ScriptedNode { _, call, repeats in
            if call == "keep", repeats > 0 { throw Self.lapsed }
        }
        let error = await #expect(throws: CommandError.self) { try await backUp(node) }
        #expect(String(describing: error).contains("cut has lapsed"))
        #expect(node.calls == Self.start + Self.cut + Self.rest + Self.end)
        #expect(try folder.fileSystem.listContents(folder.path).isEmpty)
    }

    @Test func anotherNodeTakesTheStepsThatTheFirstFails() async throws {
        let other = try ScriptedNode()
        let node = try ScriptedNode { _, call, _ in
            if call == "keep" { throw RPCError(code: .unavailable, message: "cut off") }
        }
        try await withGRPCServices(FakeBroker(), beside: [other]) {
            try await backUp(node, others: ["127.0.0.1:\($0)"])
        }
        #expect(node.calls == Self.start + Self.cut + Self.rest)
        #expect(other.calls == ["keep"] + Self.end)
    }

    @Test func newCoordinatorsMakeTheBackupReturnToThem() async throws {
        let node = try ScriptedNode(hasCoordinators: false) { node, call, repeats in
            guard call == "t-0", repeats == 0 else { return }
            try node.createCoordinators()
            // The new partition takes the folder of the deleted one.
            try node.replaceTopic()
        }
        try await backUp(node)
        #expect(node.calls == Self.start + Self.rest + Self.cut + Self.rest + Self.end)
        #expect(node.cuts(of: "t-0") == [0] + node.cuts(of: "hold"))
        #expect(try folder.checked().groups.count == 5)
    }
}
