// Proposals whose commands are answered one by one, with bytes: on the leader, through a follower, and on the wire.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) struct CommandAnswerTests {
    private static let group = GroupID(rawValue: 16)
    private static let refusal = RequestError.invalid(.corruptBatch, "zero")

    /// Each byte of an entry is a command. It is answered with itself and as many bytes; 0 is refused.
    private final class Echoes: StateMachine {
        var frameKind: FrameKind { .command }
        var appliedAtStart: LogIndex { 0 }
        var answers: [Result<UInt64, RequestError>] = []
        var answerBytes: [[UInt8]] = []
        var isQuick = true

        func join(_ commands: [[UInt8]]) -> [UInt8]? { commands.flatMap { $0 } }
        func answerCount(of payload: [UInt8]) -> UInt32 { UInt32(payload.count) }
        func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool { isQuick }

        func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
            answers = entry.payload.map { CommandAnswerTests.answer($0).result }
            answerBytes = entry.payload.map { CommandAnswerTests.answer($0).bytes }
            return .success(0)
        }
    }

    private static func answer(_ command: UInt8) -> CommandAnswer {
        guard command > 0 else { return CommandAnswer(result: .failure(refusal)) }
        return CommandAnswer(result: .success(UInt64(command)), bytes: Array(repeating: command, count: Int(command)))
    }

    private func propose(_ commands: [UInt8], on node: LoneHost) -> Answer<[CommandAnswer]> {
        let answer = Answer<[CommandAnswer]>()
        let proposal = Proposal(
            payload: commands, operations: UInt32(commands.count), requiredLevel: 0, answers: answer.completion)
        node.inbox.post(.propose(Self.group, proposal))
        return answer
    }

    private func deliver(to node: LoneHost, from peer: NodeID, _ write: (inout ByteWriter) -> Void) {
        var writer = ByteWriter()
        write(&writer)
        node.inbox.post(.received(from: peer, messages: writer.bytes))
        node.run(turns: 5)
    }

    private func results(sentBy node: LoneHost) -> [(lane: PeerLane, result: ForwardedResult)] {
        node.sent.flatMap { batch in
            batch.messages.compactMap { message in
                guard case .forwardResult(let result) = message else { return nil }
                return (batch.lane, result)
            }
        }
    }

    @Test(arguments: [true, false])
    func proposalsOfOneEntryGetTheirOwnAnswers(isQuick: Bool) throws {
        let (node, machine) = (try LoneHost(), Echoes())
        machine.isQuick = isQuick
        try node.add(Self.group, machine)
        node.run(turns: 50)
        let (first, plain, last) = (
            propose([1, 0, 2], on: node), node.propose([7], to: Self.group), propose([3], on: node)
        )
        node.run()
        #expect(machine.answers.count == 5)
        #expect(first.result == .success([1, 0, 2].map(Self.answer)))
        #expect(plain.result == .success(7))
        #expect(last.result == .success([Self.answer(3)]))
        #expect(node.inbox.counters.clientBytes.load(ordering: .relaxed) == 0)
    }

    /// An older follower gets the message that it knows. Many bytes stay off the lane of the heartbeats.
    @Test func aLeaderAnswersInTheFormThatWasAskedFor() throws {
        let node = try LoneHost()
        try node.add(Self.group, Echoes())
        node.run(turns: 50)
        let many = [UInt8](repeating: 255, count: 300)
        for (request, (commands, wantsEach)) in [([5], false), ([5, 0], true), (many, true)].enumerated() {
            let forward = ForwardedProposal(
                request: UInt64(request), group: Self.group, operations: 1, payload: commands, wantsEach: wantsEach)
            deliver(to: node, from: NodeID(99)) { PeerCodec.encode(forward, into: &$0) }
        }
        let sent = results(sentBy: node)
        #expect(sent.map(\.lane) == [.control, .control, .bulk])
        #expect(sent.map(\.result.each) == [nil, [5, 0].map(Self.answer), many.map(Self.answer)])
        #expect(sent.first?.result.result == .success(5))
    }

    @Test(arguments: [2, 1])
    func aFollowerPassesOnTheAnswersIfTheyMatch(count: Int) throws {
        let node = try LoneHost(size: 3)
        try node.add(Self.group, Echoes())
        let (own, leader) = (node.members[0].id, node.members[1].id)
        deliver(to: node, from: leader) {
            PeerCodec.encode(
                Message(.heartbeat, from: leader, to: own, term: 1), group: Self.group, frames: FrameBatch(), into: &$0)
        }
        let answer = propose([4, 0], on: node)
        node.run(turns: 1)
        let forwards: [ForwardedProposal] = node.sent.flatMap(\.messages).compactMap {
            if case .forward(let forward) = $0 { forward } else { nil }
        }
        let forward = try #require(forwards.first)
        #expect(forward.wantsEach)
        let each = Array([4, 0].map(Self.answer).prefix(count))
        deliver(to: node, from: leader) {
            PeerCodec.encode(ForwardedResult(request: forward.request, answers: .success(each)), into: &$0)
        }
        let mismatch = RequestError.unknown("the leader's answers do not match the commands")
        #expect(answer.result == (count == 2 ? .success(each) : .failure(mismatch)))
    }

    @Test func answersBeyondOneMessageBecomeUnknown() {
        let large = CommandAnswer(
            result: .success(1), bytes: Array(repeating: 1, count: PeerCodecLimits.answerBytesMax / 2 + 1))
        let each = ForwardedResult(request: 1, answers: .success([large, large, Self.answer(2)])).each ?? []
        #expect(each.map(\.bytes.count) == [large.bytes.count, 0, 2])
        let isUnknown = each.map { if case .failure(.unknown) = $0.result { true } else { false } }
        #expect(isUnknown == [false, true, false])
    }

    @Test func answersThatAreCutShortAreRefused() {
        var writer = ByteWriter()
        PeerCodec.encode(ForwardedResult(request: 1, answers: .success([Self.answer(3)])), into: &writer)
        // The message's length is mended, so that the answer's own is wrong.
        var bytes = Array(writer.bytes.dropLast())
        bytes[0] -= 1
        #expect(PeerCodec.decode(writer.bytes) != nil)
        #expect(PeerCodec.decode(bytes) == nil)
    }
}
