// Tests the encoding of the controller's state. Random commands change every field, and each field must survive a
// snapshot. A state resumed from a snapshot must stay equal to a state that applied the whole log.
import AccessControl
import Base
import Cluster
import Raft
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker

/// A log of random commands, most of which change something.
private struct RandomCluster {
    private(set) var state = ControllerState(founders: (0..<3).map(member))
    private(set) var index: LogIndex = 0
    private var random: SeededRandom
    private var joined = 3

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    private static func member(_ number: Int) -> Member {
        Member(name: "node\(number)", incarnation: "i\(number)", address: "node\(number):1")
    }

    var point: SnapshotPoint { SnapshotPoint(index: index, term: 1 + index / 50) }

    mutating func next() -> ControllerCommand {
        let command = make()
        index += 1
        _ = state.apply(command, at: index)
        return command
    }

    private mutating func number(_ range: ClosedRange<UInt32>) -> UInt32 { UInt32.random(in: range, using: &random) }

    private mutating func make() -> ControllerCommand {
        if index == 100 { return .featureLevel(FeatureLevel.accessControl) }
        if index == 150 { return .featureLevel(FeatureLevel.assignments) }
        if index == 170 { return .featureLevel(FeatureLevel.chosenPlacement) }
        if index == 183 {
            return .topics(.createAssigned(name: "given", replicas: [state.membership.voters], settings: .init()))
        }
        if index == 180 { return .topics(.throttle(bytesPerSecond: UInt64(number(0...2)))) }
        if index > 100, let change = AccessControlTests.changes.dropFirst(Int(index - 101) / 10).first, index % 10 == 1
        {
            return .access(change)
        }
        let member = state.membership.members.randomElement(using: &random)?.member ?? Self.member(0)
        guard let topic = state.records.randomElement(using: &random), random.chance(8, in: 10) else { return create() }
        let groups = topic.partitions.map { ReachedTarget(group: $0.group, version: $0.version) }
        switch number(0...13) {
        case 0:
            joined += 1
            return .membership(.add(Self.member(joined), random.chance(7, in: 10) ? .voter : .learner))
        case 1: return .membership(.remove(name: member.name))
        case 2: return .membership(.setRole(name: member.name, random.chance(5, in: 10) ? .voter : .learner))
        case 3:
            return .membership(
                .move(name: member.name, incarnation: member.incarnation, address: "elsewhere:\(index)"))
        case 4: return .featureLevel(number(1...2))
        case 5: return .topics(.delete(id: topic.id))
        case 6: return .topics(.addPartitions(id: topic.id, count: topic.partitionCount + 1))
        case 7:
            let change = TopicSettings.Change(
                .retentionBytes, random.chance(7, in: 10) ? UInt64(number(1...1000)) : nil)
            return .topics(.change(id: topic.id, replicationFactor: number(0...4), settings: [change]))
        case 8:
            return .topics(
                .place(id: topic.id, partition: 0, replicas: state.membership.voters.shuffled(using: &random)))
        case 9: return .topics(.balance)
        case 10, 11: return .topics(.reached(groups))
        case 12: return .topics(.rack(member.id, random.chance(8, in: 10) ? "rack\(number(0...2))" : ""))
        default: return .topics(.allocateProducers(count: number(1...1000)))
        }
    }

    private mutating func create() -> ControllerCommand {
        let (name, partitions) = ("topic\(number(0...20))", number(1...5))
        if random.chance(2, in: 10) { return .createTopic(name: name, partitions: partitions) }
        return .topics(
            .create(
                name: name, partitions: partitions, replicationFactor: number(1...3), settings: TopicSettings()))
    }
}

@Suite(.shared) struct ControllerSnapshotTests {
    private static func decoded(_ bytes: [UInt8]) throws(ControllerSnapshotError) -> ControllerSnapshot {
        try ControllerSnapshot(encoded: bytes, from: "state")
    }

    /// Records the distinct values seen for each stored property.
    private struct Seen {
        private var values: [String: Set<String>] = [:]

        mutating func note(_ value: Any) {
            for child in Mirror(reflecting: value).children {
                values["\(type(of: value)).\(child.label ?? "")", default: []].insert("\(child.value)")
            }
        }

        var constant: [String] { values.filter { $0.value.count < 2 }.map(\.key).sorted() }
    }

    /// Equality compares all stored properties, so a property that is not encoded fails this test once a command
    /// changes it. The last check reports properties that no command changed.
    @Test func aStateThatGoesOnFromASnapshotMissesNothing() throws {
        var seen = Seen()
        for seed in 0..<8 as Range<UInt64> {
            var cluster = RandomCluster(seed: seed)
            var resumed = cluster.state
            for step in 1...200 {
                let command = cluster.next()
                _ = resumed.apply(command, at: cluster.index)
                guard step.isMultiple(of: 23) else { continue }
                let snapshot = ControllerSnapshot(cluster.state, at: cluster.point)
                let back = try Self.decoded(snapshot.encoded)
                #expect(back == snapshot, "seed \(seed), entry \(cluster.index)")
                resumed = back.state
                seen.note(resumed)
                for member in resumed.membership.members { seen.note(member) }
                for topic in resumed.records {
                    seen.note(topic)
                    for partition in topic.partitions { seen.note(partition) }
                }
            }
            #expect(resumed == cluster.state, "seed \(seed)")
            #expect(
                ControllerSnapshot(resumed, at: cluster.point).encoded
                    == ControllerSnapshot(cluster.state, at: cluster.point).encoded, "equal states have equal bytes")
        }
        #expect(seen.constant.isEmpty, "let a command above change them, and see that they are encoded")
    }

    /// As in Docs/Formats/controller.md.
    @Test func theBytesAreThoseOfTheDocument() throws {
        var state = ControllerState(founders: [Member(id: NodeID(7), name: "a", incarnation: "i", address: "a:1")])
        let commands: [ControllerCommand] = [
            .featureLevel(2), .topics(.rack(NodeID(7), "r")), .topics(.allocateProducers(count: 1000)),
            .topics(.create(name: "t", partitions: 1, replicationFactor: 1, settings: TopicSettings())),
        ]
        for (place, command) in commands.enumerated() { _ = state.apply(command, at: UInt64(place) + 1) }
        let snapshot = ControllerSnapshot(state, at: SnapshotPoint(index: 4, term: 3))
        let golden = """
            53 54 52 41 54 41 43 4f 01 00 00 00 04 00 00 00 00 00 00 00 03 00 00 00 00 00 00 00
            02 00 00 00 11 00 00 00 00 00 00 00 e9 03 00 00 00 00 00 00
            00 00 00 00 00 00 00 00
            01 00 00 00 01 07 00 00 00 00 00 00 00 01 00 00 00 61 01 00 00 00 69 03 00 00 00 61 3a 31
            00 00 00 00
            01 00 00 00 07 00 00 00 00 00 00 00 01 00 00 00 72
            01 00 00 00 04 00 00 00 00 00 00 00 01 00 00 00 74 01 00 00 00 01 00
            01 00 00 00 10 00 00 00 00 00 00 00 04 00 00 00 00 00 00 00
            01 00 00 00 07 00 00 00 00 00 00 00 00 00 00 00 01 00 00 00 07 00 00 00 00 00 00 00
            1a 00 00 00 01 00 04 00 00 00 00 00 00 00 01 00 07 00 00 00 00 00 00 00 00 00 00 00 00 00
            """.split(whereSeparator: \.isWhitespace).compactMap { UInt8($0, radix: 16) }
        #expect(snapshot.encoded.dropLast(4) == golden[...])
        #expect(snapshot.encoded.suffix(4) == [0x68, 0xc4, 0xf2, 0xf5])
        #expect(try Self.decoded(snapshot.encoded) == snapshot)
    }

    @Test func whatIsNotWholeIsRefused() throws {
        var cluster = RandomCluster(seed: 3)
        for _ in 0..<12 { _ = cluster.next() }
        let bytes = ControllerSnapshot(cluster.state, at: cluster.point).encoded
        for count in bytes.indices {
            #expect(throws: ControllerSnapshotError.self, "\(count)") { try Self.decoded(Array(bytes[..<count])) }
            var flipped = bytes
            flipped[count] ^= 4
            #expect(throws: ControllerSnapshotError.self, "\(count)") { try Self.decoded(flipped) }
        }
    }

    /// A forged snapshot with a valid checksum must neither trap nor decode to a state that traps later.
    @Test func whatIsMadeUpNeverTraps() throws {
        var random = SeededRandom(seed: 1)
        var cluster = RandomCluster(seed: 4)
        for _ in 0..<20 { _ = cluster.next() }
        let bytes = ControllerSnapshot(cluster.state, at: cluster.point).encoded
        var accepted = 0
        for _ in 0..<1500 {
            var other = Array(bytes.dropLast(4))
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let place = Int.random(in: 12..<other.count, using: &random)
                other[place] =
                    [0, 1, 0x7f, 0xff, UInt8.random(in: 0...255, using: &random)].randomElement(using: &random) ?? 0
            }
            guard var state = try? Self.decoded(ControllerSnapshot.sealed(other)).state else { continue }
            accepted += 1
            _ = state.apply(.topics(.allocateProducers(count: 1_000_000)), at: cluster.index + 1)
            _ = state.apply(.topics(.balance), at: cluster.index + 2)
        }
        #expect(accepted > 0, "a changed text or number is a state")
    }

    @Test func aNewerVersionIsNamed() throws {
        var cluster = RandomCluster(seed: 5)
        _ = cluster.next()
        var bytes = Array(ControllerSnapshot(cluster.state, at: cluster.point).encoded.dropLast(4))
        bytes[8] = 6
        let error = #expect(throws: ControllerSnapshotError.self) { try Self.decoded(ControllerSnapshot.sealed(bytes)) }
        #expect(error?.description.contains("upgrade this node") == true, "\(String(describing: error))")
    }

    /// A member below feature level 2 can't read these snapshots, so it needs the log.
    @Test func theLogStaysWhileAMemberMayBeOlder() throws {
        let disk = SimulatedFileSystem(seed: 1)
        let log = try SegmentedLog.open(directory: "controller", fileSystem: disk)
        for level in [1, 2] as [UInt32] {
            var state = ControllerState(founders: [])
            _ = state.apply(.featureLevel(level), at: 1)
            let snapshots = ControllerSnapshots(
                view: ControllerView(ControllerSnapshot(state, at: SnapshotPoint(index: 1, term: 1))), log: log,
                membershipFile: MembershipFile(path: "members", fileSystem: disk), fileSystem: disk)
            #expect(snapshots.firstIndexKept == (level == 1 ? 1 : nil))
        }
    }
}
