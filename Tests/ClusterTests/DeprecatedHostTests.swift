// The deprecated forms that need a running host. Each test is marked deprecated, so that old names cause no warning.
import Base
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) struct DeprecatedHostTests {
    @available(*, deprecated)
    @Test func aHandoverGivesUpAtItsLimit() throws {
        let lone = try LoneHost(size: 3)
        try lone.add(.keyValue, ScriptedMachine())
        lone.run()
        let answer = Answer<Bool>()
        lone.host.handOver(within: 50_000_000) { answer.completion(.success($0)) }
        #expect(lone.host.handover.attempt?.end == lone.now + 50_000_000)
        lone.run(turns: 4)
        #expect(answer.result == nil)
        lone.run(turns: 1)
        #expect(answer.result == .success(false))
    }

    @available(*, deprecated)
    @Test func theHostShowsItsCounters() throws {
        let lone = try LoneHost()
        HostCounters.add(2, to: lone.inbox.counters.pauses)
        HostCounters.add(3, to: lone.inbox.counters.storageStalls)
        HostCounters.add(5, to: lone.inbox.counters.throttledNanoseconds)
        let held = lone.inbox.counters.heldNanoseconds.load(ordering: .relaxed)
        #expect(lone.host.pauses == 2 && lone.host.storageStalls == 3 && held == 5)
    }

    @available(*, deprecated)
    @Test func aLogWriterArrangesItsRequests() throws {
        let lone = try LoneHost()
        lone.holdsStorage = true
        try lone.add(.keyValue, ScriptedMachine())
        // The election stores a vote.
        lone.run(turns: 500)
        let requests: [StorageWork] = lone.submitted
        #expect(!requests.isEmpty && StorageTurn(requests).waves.joined().joined().count == requests.count)
        #expect(SnapshotWork.independentMax == SnapshotTask.independentMax)
    }

    @available(*, deprecated)
    @Test func aChunkBecomesAnEvent() throws {
        var writer = ByteWriter()
        let chunk = SnapshotChunk(file: 0, offset: 0, checksum: 0, bytes: .slice([1, 2, 3]))
        PeerCodec.encode(SnapshotMessage(group: .keyValue, transfer: 9, content: .chunk(chunk)), into: &writer)
        let head = try #require(PieceHead(Array(writer.bytes[..<PieceHead.byteCount]), batchBytes: writer.bytes.count))
        #expect(head.pieceBytes == 3)
        let received = ReceivedPiece(head, from: PiecePool())
        guard case .receivedChunk(NodeID(7), let held) = HostEvent.receivedPiece(from: NodeID(7), received) else {
            Issue.record("it became another event")
            return
        }
        #expect(held === received)
    }
}
