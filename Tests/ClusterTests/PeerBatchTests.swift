// A batch that references its frames has the same wire bytes as one that copies them. One turn of the host drains a
// bounded part of the inbox.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) struct PeerBatchTests {
    private static func frames(from index: UInt64, payloadBytes: Int) -> FrameBatch {
        var frames = FrameBatch()
        frames.append(
            kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0,
            payload: [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: payloadBytes))
        return frames
    }

    @Test func theWireIsTheSame() throws {
        var batch = PeerBatchWriter()
        var writer = ByteWriter()
        for (number, bytes) in [0, 100, 4095, 4096, 100_000, 10].enumerated() {
            let index = UInt64(number) + 1
            let frames = bytes == 0 ? FrameBatch() : Self.frames(from: index, payloadBytes: bytes)
            var message = Message(.append, from: NodeID(1), to: NodeID(2), term: 1)
            message.index = index - 1
            message.logTerm = index == 1 ? 0 : 1
            batch.add(message, of: GroupID(rawValue: 16), frames: frames)
            PeerCodec.encode(message, group: GroupID(rawValue: 16), frames: frames, into: &writer)
        }
        #expect(batch.byteCount == writer.bytes.count)
        let taken = batch.batch(countedIn: nil)
        batch.removeAll()
        #expect(taken.joined == writer.bytes && taken.byteCount == writer.bytes.count)
        #expect(batch.isEmpty && taken.chunks.count > 3)
        #expect(PeerCodec.decode(taken.joined)?.count == 6)
    }

    @Test func batchesThatWaitSurviveTheReuseOfTheirMemory() {
        var (writer, decoder) = (PeerBatchWriter(), PeerDecoder())
        var waiting: [(batch: PeerBatch, received: ReceivedMessages)] = []
        for term in 1...3 as ClosedRange<Term> {
            writer.add(Message(.heartbeat, from: NodeID(1), to: NodeID(2), term: term), of: .keyValue, frames: nil)
            let batch = writer.batch(countedIn: nil)
            waiting.append((batch, decoder.decode(batch.joined)))
            writer.removeAll()
        }
        func terms(_ messages: [PeerMessage]?) -> [Term] {
            (messages ?? []).compactMap { if case .raft(_, let message, nil) = $0 { message.term } else { nil } }
        }
        #expect(waiting.map { terms(PeerCodec.decode($0.batch.joined)) } == [[1], [2], [3]])
        #expect(waiting.map { terms($0.received.messages) } == [[1], [2], [3]])
        #expect(decoder.decode([1, 2, 3]).messages == nil)
    }

    @Test func aTurnTakesInABoundedPartInOrder() {
        let inbox = HostInbox(wake: {}, takeTurn: {})
        let half = HostInbox.turnBytesMax / 2
        for number in 0..<5 {
            inbox.post(
                .propose(
                    GroupID(rawValue: UInt64(number)), Proposal(payload: .init(repeating: 0, count: half)) { _ in }))
        }
        inbox.post(.disconnected(NodeID(1)), lane: .control)
        func groups(_ events: [HostEvent]) -> [UInt64] {
            events.compactMap { if case .propose(let id, _) = $0 { id.rawValue } else { nil } }
        }
        let first = inbox.drain()
        #expect(first.control.count == 1 && groups(first.bulk) == [0, 1] && !first.isAll)
        #expect(!inbox.prepareToSleep())
        let second = inbox.drain()
        #expect(second.control.isEmpty && groups(second.bulk) == [2, 3] && !second.isAll)
        let last = inbox.drain()
        #expect(groups(last.bulk) == [4] && last.isAll)
        #expect(inbox.prepareToSleep())
    }

    @Test func aClosedInboxRefundsTheProposalsThatItRefuses() {
        let inbox = HostInbox(wake: {}, takeTurn: {})
        let (queued, late) = (Answer<UInt64>(), Answer<UInt64>())
        inbox.deliver([.propose(.keyValue, Proposal(payload: [1], completion: queued.completion))])
        let charged = inbox.counters.clientBytes.load(ordering: .relaxed)
        inbox.close()
        inbox.post(.propose(.keyValue, Proposal(payload: [2], completion: late.completion)))
        let left = inbox.counters.clientBytes.load(ordering: .relaxed)
        #expect(charged == Proposal.overheadBytes + 1 && left == 0)
        #expect(queued.result != nil && late.result != nil)
    }
}
