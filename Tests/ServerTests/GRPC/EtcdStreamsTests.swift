// etcd's calls on a gRPC connection whose client reads some of them and not others. The tests queue the answers.
import Cluster
import GRPCCore
import NIOCore
import NIOEmbedded
import SuiteTraits
import Synchronization
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import ServerConfig

@Suite(.shared) struct EtcdStreamsTests {
    private struct Node: EtcdNodeSource {
        func etcdState() -> EtcdNodeState {
            var state = EtcdNodeState(clusterID: 1, memberID: 1)
            (state.leader, state.history) = (1, .on)
            return state
        }
        func etcdStatus() -> EtcdNodeStatus { EtcdNodeStatus(members: []) }
        func membersWithLowDisk(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void) {}
        func moveLeader(to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void) {}
    }

    private let service = EtcdService(
        node: Node(), layer: RequestLayer { .success(FakeStore()) }, authenticator: Authenticator(AccessSettings()),
        metrics: RequestMetrics())

    /// Opens the calls 1, 3, 5 and so on, whose windows are empty.
    private func open(_ methods: [EtcdMethod], of other: EtcdService? = nil) throws -> (GRPCWire, EtcdStreams) {
        let service = other ?? service
        let wire = try GRPCWire(service.layer, etcd: service, window: 0, gate: service.authenticator.connections)
        for (place, method) in methods.enumerated() {
            try wire.call(method.path, on: 1 + 2 * place, ByteBuffer(), isLast: false)
        }
        return (wire, try #require(wire.connection.etcd))
    }

    private func fill(_ call: EtcdCallID, of streams: EtcdStreams, with body: [UInt8]) -> Int {
        var count = 0
        while streams.capacity(forCall: call) == .free, count < 10_000 {
            streams.send([1], body, on: call)
            count += 1
        }
        streams.flush()
        return count
    }

    @Test func answersThatAreNotReadAreDropped() throws {
        let (wire, streams) = try open([.range, .range, .range, .leaseKeepAlive, .leaseKeepAlive])
        let body = [UInt8](repeating: 2, count: 1 << 20)
        for call: EtcdCallID in [5, 3, 1] {
            streams.send([], body, on: call)
            streams.finish(call, with: nil)
        }
        #expect(fill(7, of: streams, with: body) == 1)
        #expect(try wire.resets(in: EtcdWatchLimits.stallSecondsMax + 5) == [] && service.output.usedBytes >= 4 << 20)
        // One client reads slowly, and one only pretends to.
        try wire.grant(100_000, to: 3)
        try wire.grant(10, to: 5)
        #expect(try wire.resets(in: 10) == ["1 reset 2", "5 reset 2", "7 reset 2"])
        #expect(service.output.usedBytes < 1 << 20 && streams.capacity(forCall: 9) == .free)
        try wire.finish()
        #expect(service.output.usedBytes == 0)
    }

    @Test func anAnswerInPartsIsOneMessageWithRoomOfItsOwn() throws {
        let (wire, streams) = try open([.range, .range, .range, .range])
        let records = [UInt8](repeating: 2, count: EtcdStreams.unaryBytesMax)
        for call: EtcdCallID in [1, 3, 5] {
            streams.send([1], as: .first(messageBytes: records.count + 2), on: call)
            streams.send(records, as: .records, on: call)
            #expect(streams.capacity(forCall: call) == .full && streams.capacity(forCall: 7) == .free)
        }
        #expect(service.output.usedBytes == 3 * records.count)
        streams.finish(3, with: RPCError(code: .unavailable, message: "compacted"))
        for stream in [0, 1] { try wire.grant(2 * records.count, to: stream) }
        #expect(try wire.sent().filter { !$0.hasSuffix("200") } == ["3 status 14"])
        #expect(streams.capacity(forCall: 1) == .free)
        streams.send([3], as: .last, on: 1)
        streams.finish(1, with: nil)
        streams.flush()
        #expect(try wire.sent() == ["1 data", "1 status 0"])
        let isWhole = wire.messages[1] == [[1] + records + [3]]
        #expect(isWhole)
        try wire.finish()
        #expect(service.output.usedBytes == 0)
    }

    @Test func unreadAnswersOfWritesFollowTheBudget() throws {
        let memory = MemoryBudget(totalBytes: 32 << 20)
        let small = EtcdService(
            node: Node(), layer: service.layer,
            authenticator: Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory)),
            metrics: RequestMetrics())
        let (wire, streams) = try open([.txn, .txn, .txn], of: small)
        for call: EtcdCallID in [1, 3] {
            streams.send([], [UInt8](repeating: 2, count: memory.ceilingBytes(of: .answers)), on: call)
            streams.finish(call, with: nil)
        }
        try wire.write(ByteBuffer(message: []), on: 5, isLast: true)
        #expect(try wire.sent().filter { $0.contains("status") } == ["3 status 13", "5 status 8"])
        try wire.finish()
    }

    @Test func oneLongUnreadMessageLeavesRoomForOtherStreams() throws {
        let (wire, streams) = try open([.leaseKeepAlive, .leaseKeepAlive])
        #expect(fill(1, of: streams, with: [UInt8](repeating: 2, count: EtcdStreams.allStreamsBytesMax)) == 1)
        #expect(streams.capacity(forCall: 3) == .free)
        try wire.finish()
    }

    @Test func whileTheNodesBudgetIsSpentOnlyThoseWhoHoldItSuffer() throws {
        let (wire, streams) = try open([.leaseKeepAlive, .leaseKeepAlive])
        let (other, modest) = try open([.leaseKeepAlive])
        service.output.change(by: OutputBudget.defaultBytesMax)
        modest.send([], [1], on: 1)
        #expect(fill(1, of: streams, with: [UInt8](repeating: 2, count: 1 << 20)) == 1)
        #expect(streams.capacity(forCall: 3) == .full && modest.capacity(forCall: 1) == .free)
        #expect(try wire.resets(in: 10) == ["1 reset 2"] && other.resets(in: 10) == [])
        #expect(streams.capacity(forCall: 3) == .free)
        #expect(service.output.usedBytes == OutputBudget.defaultBytesMax)
        try wire.finish()
        try other.finish()
    }

    @Test func anUnreadAnswerSoonMakesWayForOneThatWaits() throws {
        let gate = ConnectionGate(memory: MemoryBudget(totalBytes: 32 << 20))
        let small = EtcdService(
            node: Node(), layer: service.layer, authenticator: Authenticator(AccessSettings(), connections: gate),
            metrics: RequestMetrics())
        let (wire, streams) = try open([.range, .range, .range], of: small)
        for call: EtcdCallID in [1, 3] {
            streams.send([], [UInt8](repeating: 2, count: 900_000), on: call)
            streams.finish(call, with: nil)
        }
        #expect(streams.capacity(forCall: 5) == .free)
        let ticket = try #require(gate.memory.wait(for: 32 << 20, of: .answers) { _ in })
        #expect(streams.capacity(forCall: 5) == .full)
        wire.wait(seconds: 2)
        try wire.grant(1000, to: 3)
        #expect(try wire.resets(in: 0) == [])
        wire.wait(seconds: 2)
        #expect(try wire.resets(in: 0) == ["1 reset 2"])
        #expect(!gate.memory.cancel(ticket) && streams.capacity(forCall: 5) == .free)
        // Nobody waits any more.
        #expect(try wire.resets(in: 20) == [])
        try wire.finish()
    }

    @Test func unreadAnswersOfWritesAreBounded() throws {
        let (wire, streams) = try open(Array(repeating: .txn, count: 19))
        let body = [UInt8](repeating: 2, count: EtcdStreams.writeBytesMax / 8)
        for call in stride(from: EtcdCallID(1), through: 35, by: 2) {
            streams.send([], call == 35 ? [1] : body, on: call)
            streams.finish(call, with: nil)
        }
        try wire.write(ByteBuffer(message: []), on: 37, isLast: true)
        #expect(try wire.sent().filter { $0.contains("status") } == ["33 status 13", "37 status 8"])
        #expect(service.output.usedBytes == 2 * EtcdStreams.writeBytesMax)
        try wire.finish()
    }

    @Test func aFirstStreamAfterTheDrainEndsAtOnce() throws {
        let wire = try GRPCWire(service.layer, etcd: service, window: 0)
        wire.channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain())
        try wire.call(EtcdMethod.leaseKeepAlive.path, on: 1, ByteBuffer(), isLast: false)
        #expect(try wire.sent().contains("1 status 14"))
        try wire.finish()
    }

    @Test func aStreamThatIsNotReadHoldsLittleAndGetsItsStatus() throws {
        let (wire, streams) = try open([.leaseKeepAlive, .leaseKeepAlive, .range])
        let body = [UInt8](repeating: 2, count: 1018)
        #expect(fill(1, of: streams, with: body) == EtcdStreams.streamBytesMax / 1024)
        #expect(streams.capacity(forCall: 3) == .free && streams.capacity(forCall: 5) == .free)
        try wire.grant(1500, to: 1)
        streams.finish(1, with: RPCError(code: .unavailable, message: "too slow"))
        #expect(streams.capacity(forCall: 1) == .gone)
        try wire.grant(1 << 20, to: 1)
        // The second message had begun.
        #expect(try wire.sent() == ["1 200", "1 data", "1 data", "1 status 14"])
        #expect(wire.messages[1] == [[1] + body, [1] + body])
        try wire.finish()
    }

    @Test func aStreamHasRoomAgainWhenItIsRead() throws {
        let (wire, streams) = try open([.leaseKeepAlive])
        let count = fill(1, of: streams, with: [UInt8](repeating: 2, count: 5000))
        try wire.grant(1 << 20, to: 1)
        #expect(try wire.sent().count { $0 == "1 data" } == count && streams.capacity(forCall: 1) == .free)
        try wire.finish()
    }

    @Test func manyUnreadStreamsLeaveRoomForUnaryCalls() throws {
        let (wire, streams) = try open([.range] + Array(repeating: .leaseKeepAlive, count: 140))
        let body = [UInt8](repeating: 2, count: 1 << 20)
        let queued = (1...140).map { fill(EtcdCallID(1 + 2 * $0), of: streams, with: body) }.reduce(0, +)
        #expect(queued == EtcdStreams.allStreamsBytesMax / EtcdStreams.streamBytesMax)
        #expect(streams.capacity(forCall: 1) == .free)
        try wire.cancel(3)
        #expect(streams.capacity(forCall: 281) == .free)
        try wire.finish()
    }

    @Test func oneLongAnswerLeavesRoomForOthersAndTwoDoNot() throws {
        let (wire, streams) = try open([.range, .range, .range])
        for (call, capacity) in [(1, AnswerCapacity.free), (3, .full)] as [(EtcdCallID, AnswerCapacity)] {
            streams.send([], [UInt8](repeating: 2, count: EtcdStreams.unaryBytesMax), on: call)
            streams.finish(call, with: nil)
            #expect(streams.capacity(forCall: 5) == capacity)
        }
        try wire.cancel(3)
        #expect(streams.capacity(forCall: 5) == .free)
        try wire.finish()
    }

    @Test func requestsThatCannotBeReadAreRefused() throws {
        let (wire, _) = try open([.put, .put, .put, .put, .leaseKeepAlive])
        var prefix = ByteBuffer()
        prefix.writeMultipleIntegers(UInt8(0), UInt32(service.requestBytesMax(of: .put) + 1))
        try wire.write(prefix, on: 1)
        try wire.write(ByteBuffer(bytes: [0, 0, 0, 0, 9, 1]), on: 3, isLast: true)
        try wire.write(ByteBuffer(), on: 5, isLast: true)
        #expect(try wire.sent() == ["1 status 8", "1 reset 0", "3 status 13", "5 status 13"])
        // A unary call must send its message; a stream may be silent.
        for _ in 0..<26 {
            try wire.answerPing(1)
            wire.wait(seconds: 5)
        }
        #expect(try wire.sent() == ["7 reset 8"])
        try wire.finish()
    }

    @Test func aClientMayCancelManyCalls() throws {
        let (wire, _) = try open([.watch])
        for stream in stride(from: 3, to: 3 + 4 * FloodGuard.cancelsMax, by: 2) {
            try wire.call(EtcdMethod.watch.path, on: stream, ByteBuffer(), isLast: false)
            try wire.cancel(stream)
        }
        #expect(wire.channel.isActive && wire.connection.session.streams.count == 1)
        try wire.finish()
    }
}
