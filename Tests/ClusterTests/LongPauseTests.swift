// A follower resumes after a long pause, in which its leader may have stopped. The news reaches it in any order.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct LongPauseTests {
    private static let resumed: UInt64 = 2_000_000_000
    private let lone: LoneHost
    private var leader: NodeID { lone.members[1].id }

    init() throws {
        lone = try LoneHost(size: 3)
        try lone.add(.keyValue, ScriptedMachine())
        let heartbeat = Message(.heartbeat, from: leader, to: lone.members[0].id, term: 1)
        receive { PeerCodec.encode(heartbeat, group: .keyValue, frames: FrameBatch(), into: &$0) }
        lone.run(turns: 1)
    }

    private func receive(_ encode: (inout ByteWriter) -> Void) {
        var writer = ByteWriter()
        encode(&writer)
        lone.inbox.post(.received(from: leader, messages: writer.bytes), lane: .control)
    }

    private func answerEcho(of time: UInt64) {
        let echo = Echo(time: time, isAnswer: true, isDiskLow: false)
        receive { PeerCodec.encode(echo, from: leader, to: lone.members[0].id, into: &$0) }
    }

    private var forwarded: [UInt64] {
        lone.sent.flatMap(\.messages).compactMap { if case .forward(let forward) = $0 { forward.request } else { nil } }
    }

    @Test func aWriteIsForwardedOnlyOnceTheLeaderHasAnswered() {
        _ = lone.propose([1], to: .keyValue)
        _ = lone.host.poll(now: Self.resumed)
        answerEcho(of: lone.now)
        _ = lone.host.poll(now: Self.resumed + 1)
        #expect(forwarded.isEmpty, "an answer to an echo from before the pause proves nothing")
        answerEcho(of: Self.resumed)
        _ = lone.host.poll(now: Self.resumed + 2)
        #expect(forwarded.count == 1)
    }

    @Test func anAnswerCountsAlthoughTheEndOfTheConnectionOvertookIt() throws {
        let (answered, lost) = (lone.propose([1], to: .keyValue), lone.propose([2], to: .keyValue))
        lone.run(turns: 1)
        let request = try #require(forwarded.first)
        lone.inbox.post(.disconnected(leader), lane: .control)
        _ = lone.host.poll(now: Self.resumed)
        receive { PeerCodec.encode(ForwardedResult(request: request, result: .success(7)), into: &$0) }
        for tick in UInt64(1)...6 { _ = lone.host.poll(now: Self.resumed + tick * 10_000_000) }
        #expect(try answered.result?.get() == 7)
        #expect(lost.error == .unknown("the leader was lost before it answered"))
    }
}
