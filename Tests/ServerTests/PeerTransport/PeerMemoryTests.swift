// What the transports hold counts in the node's budget, and a node with a backlog reads no further entries.
import Logging
import NIOCore
import NIOEmbedded
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import Cluster
@testable import PeerNetworking

@Suite(.shared) struct PeerMemoryTests {
    /// Stands in for the socket.
    private final class Reads: ChannelOutboundHandler {
        typealias OutboundIn = NIOAny
        private(set) var count: Int = 0

        func read(context: ChannelHandlerContext) { count += 1 }
    }

    private let memory: MemoryBudget = MemoryBudget(totalBytes: 1 << 20)

    @Test(arguments: [PeerLane.control, .bulk])
    func onlyTheBulkLaneWaitsForTheHost(lane: PeerLane) throws {
        let members = ["a", "b", "c"].map { Member(name: $0, incarnation: $0, address: "\($0):1") }
        let directories = members.map {
            PeerDirectory(member: $0, expected: 3, formed: FormedCluster(id: "c", members: members))
        }
        let inbox = HostInbox(diagnostics: Diagnostics(), memory: memory, wake: {}, takeTurn: {})
        let (channel, reads) = (EmbeddedChannel(), Reads())
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        try channel.pipeline.syncOperations.addHandler(reads)
        try channel.pipeline.syncOperations.addHandler(
            PeerFrameReceiver(
                directory: directories[0], inbox: inbox, snapshots: SnapshotReceivers(inbox: inbox, logger: logger),
                logger: logger))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        let hello = try [lane.rawValue] + Strata_V1_PeerIdentity(directories[1], .itself).serializedBytes()
        try channel.writeInbound(PeerFrames.frame(hello, allocator: channel.allocator))
        let batch = [UInt8](repeating: 0, count: 100_000)
        var beginning = PeerFrames.frame(batch, allocator: channel.allocator)
        beginning.moveWriterIndex(to: 50)
        try channel.writeInbound(beginning)
        #expect(memory.usedBytes(of: .peers) >= batch.count, "an unfinished frame counts")

        inbox.post(.received(from: members[2].id, messages: batch))
        channel.read()
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(reads.count == (lane == .bulk ? 0 : 1))
        _ = inbox.drain()
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(reads.count == 1)
        _ = try channel.finish()
        #expect(memory.usedBytes(of: .peers) == 0)
    }

    @Test func aQueuedBatchCountsUntilItIsWritten() {
        let (queue, backlog) = (LaneQueue(.bulk), PeerBacklog(memory: memory))
        var batch = PeerBatch([UInt8](repeating: 0, count: 1000))
        batch.backlog = backlog
        queue.push(batch)
        #expect(queue.take(batchBytesMax: 1).count == 1 && backlog.bytes == 1000)
        #expect(memory.usedBytes(of: .peers) == 1000)
        #expect(queue.take(batchBytesMax: 1).isEmpty && backlog.bytes == 0 && memory.usedBytes(of: .peers) == 0)
    }
}
