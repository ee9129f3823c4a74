// When spare appends leave the outbox.
import Raft
import SegmentedLog
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct OutboxTests {
    private let peer = NodeID(2)

    private func append(_ index: LogIndex) -> Message {
        var message = Message(.append, from: NodeID(1), to: peer, term: 1)
        message.index = index
        return message
    }

    /// The appends of each bulk batch.
    private func batches(_ host: LoneHost) -> [[LogIndex]] {
        host.sent.filter { $0.lane == .bulk }.map { batch in
            batch.messages.compactMap { if case .raft(_, let message, _) = $0 { message.index } else { nil } }
        }
    }

    @Test func theOldestSpareAppendSetsTheTime() throws {
        let host = try LoneHost()
        let outbox = Outbox(environment: host)
        for round in 0..<2 as Range<UInt64> {
            let start = round * Outbox.spareTimeMax
            for (index, now) in [(1, start), (2, start + Outbox.spareTimeMax - 1)] as [(LogIndex, UInt64)] {
                outbox.add(
                    spare: append(index), of: .firstPartition, frames: FrameBatch(), due: now + Outbox.spareTimeMax)
                outbox.add(control: append(0), of: .firstPartition)
                outbox.flush(now: now)
            }
            #expect(batches(host).count == round)
            outbox.flush(now: start + Outbox.spareTimeMax)
        }
        #expect(batches(host) == [[1, 2], [1, 2]])
        #expect(host.sent.count { $0.lane == .control } == 4)
    }

    @Test func anotherMessageTakesThemAlongInOrder() throws {
        let host = try LoneHost()
        let outbox = Outbox(environment: host)
        outbox.add(spare: append(1), of: .firstPartition, frames: FrameBatch(), due: 1)
        outbox.add(append(2), of: .keyValue, frames: FrameBatch())
        outbox.add(spare: append(3), of: .firstPartition, frames: FrameBatch(), due: 1)
        outbox.flush(now: 0)
        #expect(batches(host) == [[1, 2, 3]])
    }

    @Test func anEarlierTimeOrARequestOfThePeerEndsTheWait() throws {
        let host = try LoneHost()
        let outbox = Outbox(environment: host)
        outbox.add(spare: append(1), of: .firstPartition, frames: FrameBatch(), due: 30)
        outbox.add(spare: append(2), of: .keyValue, frames: FrameBatch(), due: 10)
        outbox.flush(now: 10)
        outbox.add(spare: append(3), of: .keyValue, frames: FrameBatch(), due: 20)
        outbox.flush(now: 11)
        #expect(batches(host) == [[1, 2]])
        outbox.noteAsking(append(3).to, now: 12)
        outbox.flush(now: 12)
        #expect(batches(host) == [[1, 2], [3]])
    }

    @Test func manyBytesDoNotWait() throws {
        let host = try LoneHost()
        let outbox = Outbox(environment: host)
        var frames = FrameBatch()
        frames.append(
            kind: .command, index: 2, term: 1, baseOffset: 0, recordCount: 0,
            payload: [UInt8](repeating: 1, count: Outbox.spareBytesMax))
        outbox.add(spare: append(1), of: .firstPartition, frames: frames, due: 1)
        outbox.flush(now: 0)
        #expect(batches(host) == [[1]])
    }
}
