// When a log write completes, the log writer answers other members itself. It wakes the host only if something waits
// for the write. A plain heartbeat from a peer does not wake the host either.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct ReceiptTests {
    private static func append(_ index: LogIndex, from leader: Member, to member: Member) -> HostEvent {
        var frames = FrameBatch()
        frames.append(kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0, payload: [1])
        var message = Message(.append, from: leader.id, to: member.id, term: 1)
        message.index = index - 1
        message.logTerm = index > 1 ? 1 : 0
        var writer = ByteWriter()
        PeerCodec.encode(message, group: .keyValue, frames: frames, into: &writer)
        return .received(from: leader.id, messages: writer.bytes)
    }

    @Test func theLogsWriterAnswersTheLeaderAndLetsTheHostSleep() throws {
        let follower = try LoneHost(size: 3)
        try follower.add(.keyValue, ScriptedMachine())
        let (leader, own) = (follower.members[1], follower.members[0])
        follower.inbox.post(Self.append(1, from: leader, to: own), lane: .bulk)
        for _ in 0..<3 { follower.poll() }
        follower.holdsStorage = true
        follower.inbox.post(Self.append(2, from: leader, to: own), lane: .bulk)
        follower.poll()
        var receipts = [try #require(follower.submitted.last).perform()]
        // The log writer sends the answers itself.
        var (batches, answers) = (AnswerBatches(), [(peer: NodeID, batch: PeerBatch)]())
        for answer in exchange(&receipts[0].answers, with: []) { batches.add(answer, for: &receipts[0]) }
        batches.drain { answers.append(($1, $0)) }
        #expect(answers.map(\.peer) == [leader.id])
        let messages = answers.flatMap { PeerCodec.decode($0.batch.joined) ?? [] }
        guard case .raft(.keyValue, let answer, _)? = messages.first, messages.count == 1 else {
            Issue.record("one answer is due, not \(messages)")
            return
        }
        #expect(answer.kind == .appendResponse && answer.index == 2 && !answer.reject)
        #expect(!HostEvent.stored(receipts[0]).rousesHost)
        let sentBefore = follower.sent.count
        follower.inbox.post(.stored(receipts[0]), lane: .control)
        #expect(!follower.inbox.prepareToSleep())
        follower.poll()
        #expect(follower.host.groups[.keyValue]?.core.durableIndex == 2)
        #expect(follower.sent.count == sentBefore)
    }

    @Test func aLeaderIsRousedWhenItsOwnDiskIsTheLastToBeWaitedFor() throws {
        let lone = try LoneHost()
        try lone.add(.keyValue, ScriptedMachine())
        lone.run(turns: 60)
        lone.holdsStorage = true
        let answer = lone.propose([1], to: .keyValue)
        lone.poll()
        let receipt = try #require(lone.submitted.last).perform()
        #expect(HostEvent.stored(receipt).rousesHost)
        lone.inbox.post(.stored(receipt), lane: .control)
        for _ in 0..<2 { lone.poll() }
        guard case .success? = answer.result else {
            Issue.record("the write must be answered, not \(String(describing: answer.result))")
            return
        }
    }

    @Test func aSignOfLifeIsReadWhenTheHostWakesAnyway() {
        let (own, peer) = (NodeID(1), NodeID(2))
        var heartbeat = ByteWriter()
        PeerCodec.encodeHeartbeat(into: &heartbeat)
        #expect(!HostEvent.received(from: peer, messages: heartbeat.bytes).rousesHost)
        // An echo wakes the host, because it measures the round-trip time.
        var echo = heartbeat
        PeerCodec.encode(Echo(time: 1, isAnswer: false, isDiskLow: false), from: peer, to: own, into: &echo)
        #expect(HostEvent.received(from: peer, messages: echo.bytes).rousesHost)
        #expect(HostEvent.received(from: peer, messages: [1, 2, 3]).rousesHost)
    }
}
