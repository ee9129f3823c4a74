// Tests the controller's state command by command: unique topic IDs, moving and releasing replicas, settings, and the
// encoding of commands.
import Cluster
import Raft
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct ControllerStateTests {
    private static func founder(_ name: String) -> Member { Member(name: name, incarnation: "1", address: "\(name):1") }
    private static func late(_ name: String) -> Member { .joining(name: name, incarnation: "1", address: "\(name):1") }

    /// A state to which the test applies commands directly.
    private struct Fed {
        var state: ControllerState
        var index: UInt64 = 0

        init(_ names: [String], level: UInt32 = FeatureLevel.supported) {
            state = ControllerState(founders: names.map(founder))
            _ = apply(.featureLevel(level))
        }

        @discardableResult
        mutating func apply(
            _ command: ControllerCommand
        ) -> (result: Result<UInt64, RequestError>, ControllerState.Change) {
            index += 1
            return state.apply(command, at: index)
        }

        mutating func create(_ name: String, _ partitions: UInt32 = 1, factor: UInt32 = 3) -> RequestError? {
            error(
                .topics(
                    .create(
                        name: name, partitions: partitions, replicationFactor: factor, settings: TopicSettings())))
        }

        mutating func error(_ command: ControllerCommand) -> RequestError? {
            if case .failure(let error) = apply(command).result { return error }
            return nil
        }

        func holders(_ name: String) -> [[NodeID]] { state.record(named: name)?.partitions.map(\.replicas) ?? [] }
    }

    @Test(arguments: 1...UInt32(3)) func aRackThatIsDownGetsOnlyAMinorityOfEachNewPartition(factor: UInt32) {
        var fed = Fed(["a1", "a2", "b1", "b2", "c1"])
        let members = fed.state.membership.members.map(\.member)
        for member in members { fed.apply(.topics(.rack(member.id, String(member.name.prefix(1))))) }
        let down = members.filter { $0.name == "c1" }.map(\.id)
        let create = TopicCommand.create(name: "t", partitions: 6, replicationFactor: factor, settings: TopicSettings())
        #expect(fed.error(.topics(.avoiding(down, create))) == nil)
        let holders = fed.holders("t")
        #expect(holders.map { Set($0.map(fed.state.rack)).count } == Array(repeating: Int(factor), count: 6))
        #expect(holders.allSatisfy { $0.contains(down[0]) == (factor == 3) })
    }

    @Test func aChosenPlacementOutlastsChangesOfMembersUntilABalance() throws {
        var fed = Fed(["a", "b", "c"])
        let (a, b, c) = (Self.founder("a").id, Self.founder("b").id, Self.founder("c").id)
        let given = Array(repeating: [a, b], count: 6)
        #expect(fed.error(.topics(.createAssigned(name: "given", replicas: given, settings: TopicSettings()))) == nil)
        #expect(fed.create("mixed", 8) == nil)
        let mixed = try #require(fed.state.record(named: "mixed"))
        let kept = mixed.partitions[2].replicas
        #expect(fed.error(.topics(.place(id: mixed.id, partition: 0, replicas: [c]))) == nil)
        #expect(fed.error(.topics(.reassign(id: mixed.id, replicas: [1: [b, c, a], 2: kept]))) == nil)
        let d = Self.late("d")
        fed.apply(.membership(.add(d, .voter)))
        #expect(fed.holders("given") == given && Array(fed.holders("mixed")[..<3]) == [[c], [b, c, a], kept])
        #expect(fed.holders("mixed")[3...].allSatisfy { $0.contains(d.id) })
        #expect(fed.error(.topics(.reassign(id: mixed.id, replicas: [3: []]))) == nil)
        #expect(fed.state.record(mixed.id)?.partitions[3].chosenCount == 0)
        // Only the replicas of a node that leaves are replaced, also if that must wait for the next voter.
        for name in ["d", "b"] { fed.apply(.membership(.remove(name: name))) }
        #expect(fed.holders("given").allSatisfy { $0 == [a, c] } && fed.holders("mixed")[1] == [c, a])
        let e = Self.late("e")
        fed.apply(.membership(.add(e, .voter)))
        #expect(fed.holders("given").allSatisfy { $0 == [a, c] } && fed.holders("mixed")[1] == [c, a, e.id])
        fed.apply(.topics(.balance))
        #expect(fed.holders("given").count { $0.contains(e.id) } == 4)
        #expect(fed.state.records.flatMap(\.partitions).allSatisfy { $0.chosenCount == 0 })
    }

    /// Members of the last release compute the same state.
    @Test func belowItsLevelAChoiceIsNotKept() {
        var fed = Fed(["a", "b"], level: FeatureLevel.oldest)
        let given = Array(repeating: [Self.founder("a").id], count: 3)
        #expect(fed.error(.topics(.createAssigned(name: "given", replicas: given, settings: TopicSettings()))) == nil)
        fed.apply(.membership(.add(Self.late("c"), .voter)))
        #expect(Set(fed.holders("given")).count == 3)
    }

    @Test(arguments: 1...5) func newPartitionsUseNodesThatAreDownLast(factor: Int) {
        var fed = Fed(["a", "b", "c", "d", "e"])
        let down = ["b", "d"].map { Self.founder($0).id }
        let command = ControllerCommand.topics(
            .avoiding(
                down, .create(name: "t", partitions: 9, replicationFactor: UInt32(factor), settings: TopicSettings())))
        #expect(ControllerCommand(command.encoded[...]) == command && fed.error(command) == nil)
        #expect(fed.holders("t").count == 9)
        #expect(
            fed.holders("t").allSatisfy { $0.count == factor && $0.count(where: down.contains) == max(factor - 3, 0) })
    }

    @Test func aTopicThatIsMadeAnewIsAnotherOne() throws {
        var fed = Fed(["a", "b", "c"])
        #expect(fed.create("events", 3) == nil)
        let first = try #require(fed.state.record(named: "events"))
        #expect(first.partitions.map(\.group.rawValue) == [16, 17, 18] && first.hasNumberedFiles)
        guard case .invalid(.topicExists, _)? = fed.create("events") else {
            Issue.record("a name is there once")
            return
        }
        let (result, change) = fed.apply(.topics(.delete(id: first.id)))
        #expect((try? result.get()) != nil && change.deleted == first && fed.state.record(named: "events") == nil)
        #expect(fed.create("events", 1) == nil)
        let second = try #require(fed.state.record(named: "events"))
        #expect(second.id != first.id && second.partitions[0].group.rawValue == 19, "no number comes back")
        #expect(fed.error(.topics(.delete(id: first.id))) != nil, "a late deletion does not hit the new one")
        #expect(fed.state.record(named: "events") == second)
    }

    @Test func givenReplicasAreTakenAsTheyAre() throws {
        var fed = Fed(["a", "b", "c"])
        let (a, b, c) = (Self.founder("a").id, Self.founder("b").id, Self.founder("c").id)
        func refusal(_ command: TopicCommand) -> RequestError.Invalid? {
            #expect(ControllerCommand(command.encoded[...]) == .topics(command))
            guard case .invalid(let kind, _)? = fed.error(.topics(command)) else { return nil }
            return kind
        }
        for bad in [[[a, b], [c]], [[NodeID(77)]]] {
            #expect(refusal(.createAssigned(name: "t", replicas: bad, settings: TopicSettings())) == .invalidAssignment)
        }
        #expect(refusal(.createAssigned(name: "t", replicas: [[c, a], [c, b]], settings: TopicSettings())) == nil)
        let id = try #require(fed.state.record(named: "t")?.id)
        #expect(refusal(.addAssigned(id: id, count: 4, replicas: [[b, a]])) == .invalidAssignment)
        #expect(refusal(.addAssigned(id: id, count: 3, replicas: [[b]])) == .invalidAssignment)
        #expect(refusal(.addAssigned(id: id, count: 3, replicas: [[b, a]])) == nil)
        #expect(fed.holders("t") == [[c, a], [c, b], [b, a]] && fed.state.record(id)?.replicationFactor == 2)
        #expect(refusal(.reassign(id: id, replicas: [0: [b], 1: []])) == .notMoving)
        #expect(refusal(.reassign(id: id, replicas: [0: [b], 3: [a]])) == .unknownTopic)
        #expect(fed.holders("t")[0] == [c, a], "all or none")
    }

    @Test func aMoveIsKnownUntilItsGroupReportsAndCanBeCancelled() throws {
        var fed = Fed(["a", "b", "c"])
        let (a, b, c) = (Self.founder("a").id, Self.founder("b").id, Self.founder("c").id)
        fed.apply(.topics(.createAssigned(name: "t", replicas: [[a]], settings: TopicSettings())))
        let id = fed.index
        func partition() throws -> PartitionRecord { try #require(fed.state.record(id)?.partitions[0]) }
        func report() throws {
            let reached = try ReachedTarget(group: partition().group, version: partition().version)
            fed.apply(.topics(.reached([reached])))
        }
        fed.apply(.topics(.reassign(id: id, replicas: [0: [a, b]])))
        #expect(try partition().isMoving && fed.state.record(id)?.target(of: 0)?.isAwaited == true)
        fed.apply(.topics(.reassign(id: id, replicas: [0: [c, b, a]])))
        #expect(fed.state.record(id)?.replicationFactor == 3)
        fed.apply(.topics(.reassign(id: id, replicas: [0: []])))
        #expect(try partition().replicas == [a] && Set(partition().leaving) == [b, c])
        try report()
        #expect(try !partition().isMoving && fed.state.record(id)?.replicationFactor == 1)
        fed.apply(.topics(.reassign(id: id, replicas: [0: [a, b]])))
        try report()
        fed.apply(.topics(.reassign(id: id, replicas: [0: [b, a]])))
        #expect(try !partition().isMoving, "another preferred leader needs no copy")
        fed.apply(.topics(.balance))
        #expect(try partition().replicas.count == 2)
        #expect(
            TopicCommand.reassign(id: 1, replicas: [2: []]).encoded == [19, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0])
    }

    @Test func aStateBelowLevel9KeepsItsOldForm() throws {
        var fed = Fed(["a", "b", "c"], level: 8)
        #expect(fed.create("t", factor: 1) == nil)
        fed.apply(.topics(.change(id: fed.index, replicationFactor: 3, settings: [])))
        #expect(ControllerSnapshot(fed.state, at: SnapshotPoint(index: fed.index, term: 1)).encoded[8] == 1)
    }

    @Test func partitionsAreOnlyAddedAndStayWhereTheyAre() throws {
        var fed = Fed(["a", "b", "c", "d", "e"])
        #expect(fed.create("t", 4) == nil)
        let before = fed.holders("t")
        let id = try #require(fed.state.record(named: "t")?.id)
        for count in [0, 3, 4, BrokerLimits.partitionsPerTopicMax + 1] as [UInt32] {
            #expect(fed.error(.topics(.addPartitions(id: id, count: count))) != nil, "\(count)")
        }
        #expect(fed.error(.topics(.addPartitions(id: id, count: 10))) == nil)
        #expect(Array(fed.holders("t")[..<4]) == before && fed.holders("t").count == 10)
        let counts = Dictionary(grouping: fed.holders("t").joined(), by: { $0 }).mapValues(\.count)
        #expect(counts.count == 5 && counts.values.allSatisfy { $0 == 6 }, "\(counts)")
    }

    @Test func aReplicaLeavesOnceItsGroupHasLetItGo() throws {
        var fed = Fed(["a", "b", "c"])
        #expect(fed.create("t", 6) == nil)
        let (_, change) = fed.apply(.membership(.add(Self.late("d"), .voter)))
        let topic = try #require(change.topics.first)
        let moved = topic.partitions.filter { !$0.leaving.isEmpty }
        #expect((4...5).contains(moved.count), "a fourth node takes its share")
        for partition in moved {
            let node = Self.late("d").id
            #expect(partition.replicas.contains(node) && !partition.founders.contains(node))
            #expect(partition.leaving.count == 1 && partition.isHeld(by: partition.leaving[0]))
        }
        let one = moved[0]
        #expect(fed.error(.topics(.reached([.init(group: one.group, version: one.version - 1)]))) == nil)
        #expect(fed.state.record(topic.id)?.partitions.count { !$0.leaving.isEmpty } == moved.count, "an old report")
        #expect(fed.error(.topics(.reached([.init(group: one.group, version: one.version)]))) == nil)
        let settled = try #require(fed.state.record(topic.id)?.partitions.first { $0.group == one.group })
        #expect(settled.leaving.isEmpty && settled.founders.count == 2)
    }

    /// Nodes report their racks one at a time. A report moves no replica, so manual placements stay until a balance.
    @Test func racksCountWhenReplicasAreSpreadAgain() throws {
        var fed = Fed(["a", "b", "c", "d"])
        #expect(fed.create("t", 6, factor: 2) == nil)
        let racks = ["a": "1", "b": "1", "c": "2", "d": "2"]
        let before = fed.holders("t")
        for (name, rack) in racks.sorted(by: { $0.key < $1.key }) {
            let (_, change) = fed.apply(.topics(.rack(Member.nodeID(for: name), rack)))
            #expect(change.topics.isEmpty && fed.holders("t") == before, "nothing moves yet")
        }
        #expect(fed.error(.topics(.balance)) == nil)
        let rackOf = Dictionary(uniqueKeysWithValues: racks.map { (Member.nodeID(for: $0), $1) })
        for holders in fed.holders("t") { #expect(Set(holders.map { rackOf[$0] }).count == 2, "\(holders)") }
        #expect(fed.error(.membership(.remove(name: "d"))) == nil)
        #expect(fed.state.rack(of: Member.nodeID(for: "d")) == nil)
        #expect(fed.state.rack(of: Member.nodeID(for: "a")) == "1")
    }

    /// A returning replica has deleted its log and its votes, so it must catch up before it votes.
    @Test func whoComesBackIsNoFounder() throws {
        var fed = Fed(["a", "b"])
        #expect(fed.create("t", 1, factor: 1) == nil)
        let topic = try #require(fed.state.record(named: "t"))
        let first = topic.partitions[0].replicas
        let other = try #require(["a", "b"].map { Member.nodeID(for: $0) }.first { !first.contains($0) })
        func partition() throws -> PartitionRecord { try #require(fed.state.record(topic.id)?.partitions[0]) }
        #expect(fed.error(.topics(.place(id: topic.id, partition: 0, replicas: [other]))) == nil)
        #expect(try partition().founders == first, "it still has everything")
        #expect(fed.error(.topics(.place(id: topic.id, partition: 0, replicas: first))) == nil)
        #expect(try partition().founders == first && partition().leaving == [other])
        #expect(fed.error(.topics(.place(id: topic.id, partition: 0, replicas: [other]))) == nil)
        let version = try partition().version
        #expect(fed.error(.topics(.reached([.init(group: try partition().group, version: version)]))) == nil)
        #expect(fed.error(.topics(.place(id: topic.id, partition: 0, replicas: first))) == nil)
        #expect(try partition().founders.isEmpty)
        #expect(fed.error(.topics(.place(id: topic.id, partition: 0, replicas: [NodeID(5)]))) != nil)
        #expect(fed.error(.topics(.place(id: topic.id, partition: 1, replicas: first))) != nil)
    }

    /// An older member creates a topic with a replica on every member; it can be given a replication factor later.
    @Test func aTopicOfAnOlderVersionIsEverywhereUntilItGetsAFactor() throws {
        var fed = Fed(["a", "b", "c", "d"], level: 1)
        #expect(fed.error(.createTopic(name: "old", partitions: 4)) == nil)
        #expect(fed.error(.createTopic(name: "long", partitions: 257)) != nil)
        let old = try #require(fed.state.record(named: "old"))
        #expect(old.isEverywhere && old.target(of: 0) == nil && !old.hasNumberedFiles)
        #expect(old.partitions[0].initial.configuration.voters.count == 4)
        fed.apply(.featureLevel(2))
        #expect(fed.error(.topics(.change(id: old.id, replicationFactor: 2, settings: []))) == nil)
        let placed = try #require(fed.state.record(named: "old"))
        for partition in placed.partitions {
            #expect(partition.replicas.count == 2 && partition.leaving.count == 2 && partition.founders.count == 4)
        }
        #expect(Set(placed.partitions.compactMap(\.replicas.first)).count == 4, "each leads one")
    }

    @Test func aTopicOfAnOlderVersionKeepsItsRecordsUntilItGetsARetention() throws {
        var fed = Fed(["a", "b", "c"], level: 1)
        #expect(fed.error(.createTopic(name: "old", partitions: 1)) == nil)
        let id = try #require(fed.state.record(named: "old")).id
        fed.apply(.featureLevel(2))
        #expect(fed.error(.topics(.change(id: id, replicationFactor: 2, settings: []))) == nil)
        let placed = try #require(fed.state.record(named: "old"))
        #expect(placed.settings == TopicSettings() && placed.settingsInForce.retentionMilliseconds == nil)
        let hour = TopicSettings.Change(.retentionMilliseconds, 3_600_000)
        #expect(fed.error(.topics(.change(id: id, replicationFactor: 0, settings: [hour]))) == nil)
        #expect(fed.state.record(named: "old")?.settingsInForce.retentionMilliseconds == 3_600_000)
    }

    /// One member replays the log, and the other goes on from a state that was stored at level 9.
    @Test(arguments: [false, true]) func onlyTopicsFromBeforeLevel10KeepAWeek(isStored: Bool) throws {
        var fed = Fed(["a", "b", "c"], level: 1)
        #expect(fed.error(.createTopic(name: "first", partitions: 1)) == nil)
        fed.apply(.featureLevel(9))
        #expect(fed.create("old") == nil && fed.create("set") == nil)
        let id = try #require(fed.state.record(named: "set")).id
        fed.apply(.topics(.change(id: id, replicationFactor: 0, settings: [.init(.retentionMilliseconds, 5)])))
        let old = try #require(fed.state.record(named: "old"))
        #expect(old.settings == TopicSettings() && old.settingsInForce.retentionMilliseconds == 604_800_000)
        func store() throws {
            let snapshot = ControllerSnapshot(fed.state, at: SnapshotPoint(index: fed.index, term: 1))
            if isStored { fed.state = try ControllerSnapshot(encoded: snapshot.encoded, from: "state").state }
        }
        try store()
        #expect(fed.apply(.featureLevel(10)).1.topics.map(\.name) == ["old", "set"])
        #expect(fed.create("new") == nil && fed.apply(.featureLevel(10)).1.topics.isEmpty)
        try store()
        #expect(fed.state.records.map(\.settingsInForce.retentionMilliseconds) == [nil, 604_800_000, 5, nil])
        #expect(fed.state.record(named: "old")?.settings[.retentionMilliseconds] == 604_800_000)
    }

    @Test(arguments: [9, 10] as [UInt32]) func aRestoreMarksTheTopicsThatRemoveByAge(level: UInt32) throws {
        var fed = Fed(["a"], level: level)
        #expect(fed.create("plain") == nil)
        let state = fed.state.countingAges(from: 77)
        let settings = try #require(state.record(named: "plain")).settings
        #expect(state.featureLevel == 10 && settings.restoreTime == (level == 9 ? 77 : 0))
        #expect(settings.retentionMilliseconds == (level == 9 ? 604_800_000 : nil))
    }

    @Test func settingsAreCheckedByName() throws {
        typealias Change = TopicSettings.Change
        var settings = TopicSettings()
        #expect(settings.retentionMilliseconds == nil && settings.retentionBytes == nil)
        for (name, value) in [("retention.ms", "-1"), ("retention.bytes", "1000000"), ("max.message.bytes", "1024")] {
            settings.apply(try Change(name: name, value: value))
        }
        #expect(settings.retentionMilliseconds == nil && settings.retentionBytes == 1_000_000)
        #expect(settings.maxMessageBytes == 1024)
        settings.apply(try Change(name: "retention.ms", value: "5"))
        #expect(settings.retentionMilliseconds == 5)
        settings.apply(try Change(name: "retention.ms", value: ""))
        #expect(settings.retentionMilliseconds == nil)
        let refused = [
            ("min.insync.replicas", "0"), ("retention", "1"), ("retention.ms", "-2"), ("retention.ms", "soon"),
            ("segment.bytes", "-1"), ("max.message.bytes", "18446744073709551615"),
        ]
        for (name, value) in refused {
            #expect(throws: RequestError.self, "\(name)=\(value)") { try Change(name: name, value: value) }
        }
    }

    @Test func producerIDsAreSetAsideOnce() {
        var fed = Fed(["a"])
        let firsts = [1000, 1, 1000].map { fed.apply(.topics(.allocateProducers(count: $0))).result }
        #expect(firsts == [.success(1), .success(1001), .success(1002)])
        #expect(ControllerCommand([14, 0, 0, 0, 0]) == nil && ControllerCommand([14, 0, 0, 0, 1]) == nil)
    }

    @Test func commandsSurviveTheirEncoding() throws {
        var settings = TopicSettings()
        settings.apply(try .init(name: "retention.ms", value: "-1"))
        let commands: [TopicCommand] = [
            .create(name: "events", partitions: 7, replicationFactor: 3, settings: settings), .delete(id: 9),
            .addPartitions(id: 9, count: 12),
            .change(
                id: 9, replicationFactor: 0, settings: [.init(.retentionBytes, nil), .init(.segmentBytes, 1 << 20)]),
            .place(id: 9, partition: 3, replicas: [NodeID(4), NodeID(2)]), .balance,
            .reached([.init(group: GroupID(rawValue: 17), version: 40)]), .rack(NodeID(3), "eu-1a"),
            .allocateProducers(count: 1000),
        ]
        for (place, command) in commands.enumerated() {
            let bytes = ControllerCommand.topics(command).encoded
            #expect(bytes[0] == UInt8(6 + place) && TopicCommand.tags.contains(bytes[0]))
            #expect(ControllerCommand(bytes[...]) == .topics(command))
            for count in bytes.indices { #expect(ControllerCommand(bytes[..<count]) == nil, "\(command), \(count)") }
            #expect(ControllerCommand((bytes + [0])[...]) == nil)
        }
        // As in Docs/Formats/controller.md.
        #expect(TopicCommand.delete(id: 42).encoded == [7, 42, 0, 0, 0, 0, 0, 0, 0])
        let old = ControllerCommand.createTopic(name: "events", partitions: 258)
        #expect(old.encoded == [1, 2, 1, 0, 0] + Array("events".utf8) && ControllerCommand(old.encoded[...]) == old)
    }
}
