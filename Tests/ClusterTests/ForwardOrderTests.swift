// A follower forwards two writes of one connection while the leader changes. If both succeed, they ran in order.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct ForwardOrderTests {
    private static let group = GroupID(rawValue: 16)

    /// A follower in a cluster of three. The test plays the other two members.
    private struct Follower {
        let node: LoneHost

        init() throws {
            node = try LoneHost(size: 3)
            try node.add(ForwardOrderTests.group, ScriptedMachine())
        }

        /// Delivers a heartbeat that shows member `other` (1 or 2) as the leader.
        func lead(_ other: Int, term: Term) {
            let leader = node.members[other]
            var writer = ByteWriter()
            PeerCodec.encode(
                Message(.heartbeat, from: leader.id, to: node.members[0].id, term: term),
                group: ForwardOrderTests.group, frames: FrameBatch(), into: &writer)
            post(writer, from: other)
        }

        func answer(_ request: UInt64, from other: Int, _ result: Result<UInt64, RequestError>) {
            var writer = ByteWriter()
            PeerCodec.encode(ForwardedResult(request: request, result: result), into: &writer)
            post(writer, from: other)
        }

        private func post(_ writer: ByteWriter, from other: Int) {
            node.inbox.post(.received(from: node.members[other].id, messages: writer.bytes), lane: .control)
            node.run(turns: 1)
        }

        /// The proposals forwarded so far: receiver, request number, and the first byte of the command.
        var forwarded: [(to: NodeID, request: UInt64, command: UInt8)] {
            node.sent.flatMap { batch in
                batch.messages.compactMap { message in
                    guard case .forward(let forward) = message else { return nil }
                    return (batch.peer, forward.request, forward.payload[0])
                }
            }
        }

        func write(_ command: UInt8) -> Answer<UInt64> {
            let answer = node.propose([command], to: ForwardOrderTests.group)
            node.run(turns: 1)
            return answer
        }
    }

    /// The old leader refuses the first write when the second could already go to the new leader.
    @Test func aWriteDoesNotOvertakeOneThatComesBackFromTheOldLeader() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        _ = follower.write(1)
        #expect(follower.forwarded.map(\.command) == [1])
        follower.lead(2, term: 2)
        _ = follower.write(2)
        #expect(follower.forwarded.map(\.command) == [1], "the second write has to wait for the first one's answer")
        follower.answer(follower.forwarded[0].request, from: 1, .failure(.notLeader(leader: nil)))
        follower.node.run(turns: 2)
        #expect(follower.forwarded.map(\.command) == [1, 1, 2])
        #expect(follower.forwarded.dropFirst().allSatisfy { $0.to == follower.node.members[2].id })
    }

    /// A node refuses the first write, becomes leader, and accepts the second.
    @Test func aWriteThatWasOvertakenFails() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        let (first, second) = (follower.write(1), follower.write(2))
        let sent = follower.forwarded
        #expect(sent.map(\.command) == [1, 2])
        follower.answer(sent[0].request, from: 1, .failure(.notLeader(leader: nil)))
        follower.answer(sent[1].request, from: 1, .success(7))
        follower.node.run(turns: 2)
        #expect(second.result == .success(7))
        guard case .unavailable? = first.error else {
            Issue.record("the first write must fail as not written, is \(String(describing: first.result))")
            return
        }
        #expect(follower.forwarded.count == 2)
    }

    /// A write that waited for a leader is forwarded before writes that arrive once the leader is known.
    @Test func aWriteDoesNotOvertakeOneThatWaitsForALeader() throws {
        let follower = try Follower()
        _ = follower.write(1)
        let leader = follower.node.members[1]
        var writer = ByteWriter()
        PeerCodec.encode(
            Message(.heartbeat, from: leader.id, to: follower.node.members[0].id, term: 1), group: Self.group,
            frames: FrameBatch(), into: &writer)
        follower.node.inbox.post(.received(from: leader.id, messages: writer.bytes), lane: .control)
        _ = follower.write(2)
        follower.node.run(turns: 2)
        #expect(follower.forwarded.map(\.command) == [1, 2])
    }

    /// A missing answer blocks later writes only for the old leader's grace period.
    @Test func aSilentOldLeaderHoldsWritesBackOnlyForAMoment() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        let first = follower.write(1)
        follower.lead(2, term: 2)
        _ = follower.write(2)
        follower.node.run(turns: 20)
        guard case .unknown? = first.error else {
            Issue.record("\(String(describing: first.result))")
            return
        }
        #expect(follower.forwarded.map(\.command) == [1, 2])
    }

    /// The leader has the write, but its messages are delayed. Its late answer still counts.
    @Test func aLeaderThatWasSilentForAWhileMayStillAnswer() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        let write = follower.write(1)
        // Longer than the time-outs for both the leader and its node.
        follower.node.run(turns: 60)
        #expect(write.result == nil)
        follower.answer(follower.forwarded[0].request, from: 1, .success(7))
        #expect(write.result == .success(7))
    }

    /// Once there is a new leader, the silent old leader does not delay writes by even one turn.
    @Test func aLeaderThatWasSilentForAWhileHoldsNoWriteBack() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        let first = follower.write(1)
        follower.node.run(turns: 60)
        let second = follower.write(2)
        follower.lead(2, term: 2)
        guard case .unknown? = first.error else {
            Issue.record("\(String(describing: first.result))")
            return
        }
        #expect(second.result == nil)
        #expect(follower.forwarded.map(\.command) == [1, 2])
    }

    /// The connection to the leader is established between two writes.
    @Test func aWriteDoesNotOvertakeOneThatWaitsForAConnection() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        follower.node.reaches = { false }
        _ = follower.write(1)
        // Waiting writes resume on the next tick or connection event. This write arrives before both.
        follower.node.reaches = { true }
        _ = follower.node.propose([2], to: Self.group)
        follower.node.poll()
        follower.node.run(turns: 2)
        #expect(follower.forwarded.map(\.command) == [1, 2])
    }

    /// The connection is established between two writes of the same turn.
    @Test func aWriteDoesNotOvertakeItsNeighbourThatCouldNotBeSent() throws {
        let follower = try Follower()
        follower.lead(1, term: 1)
        var asked = 0
        follower.node.reaches = {
            asked += 1
            return asked > 1
        }
        for command in [1, 2, 3] as [UInt8] { _ = follower.node.propose([command], to: Self.group) }
        follower.node.run(turns: 3)
        #expect(follower.forwarded.map(\.command) == [1, 2, 3])
    }
}
