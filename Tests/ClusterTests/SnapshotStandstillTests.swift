// A transfer that stands still must not fill the leader's disk, and ending it must not undo the member's work.
import Raft
import SimulatedIO
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct SnapshotStandstillTests {
    private let source = SnapshotSource(
        group: .keyValue, store: CoveringStore(fileSystem: SimulatedFileSystem(seed: 1)), settings: SnapshotSettings(),
        counters: SnapshotCounters())
    private let members = GroupMembership(configuration: Configuration(voters: [NodeID(1), NodeID(2)]), version: 0)
    private let point = SnapshotPoint(index: 70, term: 3)
    private let files = [SnapshotManifest.File(name: "state", byteCount: 10, checksum: 0)]

    @Test(arguments: [false, true]) func aHungMemberHoldsTheLogOnlyWhileThereIsSpace(needsSpace: Bool) throws {
        var (sender, effects) = (SnapshotSender(source: source, seed: 0), SnapshotEffects())
        let leadership = SnapshotSender.Leadership(
            term: 3, logStart: 1, snapshotIndex: 0, isTrimming: false, needsSpace: needsSpace)
        sender.need([NodeID(2)])
        sender.tick(now: 0, leadership: leadership, into: &effects)
        sender.checkpointed(
            .success(SnapshotCheckpoint(folder: "data/checkpoint", point: point, files: files)), now: 0,
            members: MembershipHistory(base: (0, members)), leadership: leadership, into: &effects)
        let transfer = try #require(effects.messages.last).message.transfer
        let answer = SnapshotMessage(group: .keyValue, transfer: transfer, content: .received(0))
        for step in 1...UInt64(4) {
            let now = step * source.settings.timeout / 2
            sender.receive(answer, from: NodeID(2), now: now, into: &effects)
            sender.tick(now: now, leadership: leadership, into: &effects)
        }
        #expect(effects.ended.count == (needsSpace ? 1 : 0))
        sender.need([NodeID(2)])
        #expect(sender.sentIndex == (needsSpace ? nil : point.index))
    }

    @Test func aMemberWhoseDiskHangsAsksForNothingMore() throws {
        var (receiver, effects) = (SnapshotReceiver(source: source), SnapshotEffects())
        let manifest = SnapshotManifest(format: "test", checkpoint: 1, point: point, membership: members, files: files)
        func answer(to transfer: UInt64) -> String {
            receiver.offered(
                manifest, term: 3, transfer: transfer, from: NodeID(1), committed: 0, capacity: .max, now: 0,
                into: &effects)
            return switch effects.messages.popLast()?.message.content {
            case .want?: "want"
            case .received?: "received"
            case .finished(0, _)?: "refused"
            default: "none"
            }
        }
        #expect(answer(to: 1) == "none" && answer(to: 2) == "refused")
        guard case .prepared(let received, _) = try #require(effects.tasks.last).perform({ _, _ in }).content else {
            throw SnapshotFailure("the first task prepares the files")
        }
        receiver.prepared(received, .success([0]), now: 0, into: &effects)
        let chunk = SnapshotChunk(file: 0, offset: 0, checksum: 0, bytes: .slice([1, 2, 3, 4]))
        receiver.receive(chunk, transfer: 1, from: NodeID(1), now: 0, into: &effects)
        #expect(answer(to: 1) == "received" && answer(to: 2) == "refused")
        receiver.written(received, .success(4), now: 0, into: &effects)
        #expect(answer(to: 1) == "want" && effects.tasks.count == 2)
    }

    @Test func aNewOfferOfTheSameCheckpointKeepsARunningCheck() throws {
        var (receiver, effects) = (SnapshotReceiver(source: source), SnapshotEffects())
        let manifest = SnapshotManifest(format: "test", checkpoint: 1, point: point, membership: members, files: files)
        func offer(_ transfer: UInt64) {
            receiver.offered(
                manifest, term: 3, transfer: transfer, from: NodeID(1), committed: 0, capacity: .max, now: 0,
                into: &effects)
        }
        offer(1)
        guard case .prepared(let received, _) = try #require(effects.tasks.last).perform({ _, _ in }).content else {
            throw SnapshotFailure("the first task prepares the files")
        }
        receiver.prepared(received, .success([10]), now: 0, into: &effects)
        offer(2)
        #expect(effects.tasks.count == 2 && effects.messages.map(\.message.transfer) == [2])
        let verified = receiver.verified(received, nil, by: NodeID(2), now: 0, into: &effects)
        #expect(verified?.message.index == point.index)
    }
}
