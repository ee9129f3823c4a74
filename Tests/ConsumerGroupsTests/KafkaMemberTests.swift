// What differs for members of Kafka's consumer protocol, and the patterns by which they subscribe.
import Base
import SuiteTraits
import Testing

@testable import ConsumerGroups

extension GroupBench {
    /// Completes a heartbeat as the leader does.
    func kafkaHeartbeat(
        _ member: String, epoch: Int32 = 0, owned: [TopicPartition]? = nil, reads: [String]? = nil,
        pattern: String? = nil, instance: String? = nil, readable: ReadableTopics = .all
    ) throws(GroupError) -> GroupHeartbeat {
        let changes = KafkaHeartbeat(
            heartbeat(member, epoch: epoch, owned: owned, reads: reads, instance: instance),
            rebalanceTimeoutMs: epoch == 0 ? 7_000 : nil, pattern: pattern, readable: readable)
        var whole = try coordinator.completing(changes) { (text) throws(GroupError) in
            try matches(of: text, in: topics.map(\.name))
        }
        let named = whole.subscribedTopics ?? []
        whole.topics = topics.filter { named.contains($0.name) }
        return try coordinator.addingMatches(to: whole) { (text, _) throws(GroupError) in
            let names = Set(try matches(of: text, in: topics.map(\.name)))
            return topics.filter { names.contains($0.name) }
        }
    }

    /// Completes a heartbeat, and sends it through its bytes.
    @discardableResult
    mutating func sendAsKafka(
        _ member: String, epoch: Int32 = 0, owned: [TopicPartition]? = nil, reads: [String]? = nil,
        pattern: String? = nil, instance: String? = nil, readable: ReadableTopics = .all
    ) throws(GroupError) -> HeartbeatAnswer {
        let whole = try kafkaHeartbeat(
            member, epoch: epoch, owned: owned, reads: reads, pattern: pattern, instance: instance, readable: readable)
        #expect(GroupCommand(GroupCommand.heartbeat(whole).encoded[...]) == .heartbeat(whole))
        return try send(whole)
    }
}

private func matches(of text: String, in names: [String]) throws(GroupError) -> [String] {
    var steps = Int.max
    let pattern = try TopicPattern(text)
    return names.filter { pattern.matches($0, stepsLeft: &steps) }
}

@Suite(.shared) struct KafkaMemberTests {
    @Test func aHeartbeatNamesOnlyWhatHasChanged() throws {
        var bench = GroupBench()
        var answer = try bench.sendAsKafka("m", reads: ["a"], pattern: "c.*")
        #expect(answer.assignment == partitions(10, 0..<6))
        try bench.restart()
        bench.topics.append(TopicLayout(name: "cars", id: 12, partitions: 1))
        answer = try bench.sendAsKafka("m", epoch: answer.memberEpoch)
        #expect(answer.assignment == partitions(10, 0..<6) + partitions(12, [0]))
        answer = try bench.sendAsKafka("m", epoch: answer.memberEpoch, pattern: "")
        #expect(answer.assignment == partitions(10, 0..<6))
        #expect(bench.coordinator.groups["g"]?.consumer.members["m"]?.rebalanceTimeoutMs == 7_000)
        try bench.restart()
    }

    @Test func aStaticMemberIsReplacedOnlyAfterItHasLeft() throws {
        var bench = GroupBench()
        let first = try bench.sendAsKafka("old", reads: ["a"], instance: "i")
        #expect(
            refusal { () throws(GroupError) in try bench.sendAsKafka("new", reads: ["a"], instance: "i") }?.code == 111)
        try bench.send(bench.heartbeat("old", epoch: -2))
        let second = try bench.sendAsKafka("new", reads: ["a"], instance: "i")
        #expect(second.assignment == first.assignment && second.memberEpoch == first.memberEpoch)
    }

    @Test func theEpochBeforeCommitsOnlyPartitionsThatWereKept() throws {
        var bench = GroupBench()
        let before = try bench.sendAsKafka("m", reads: ["a"]).memberEpoch
        let now = try bench.sendAsKafka("m", epoch: before, reads: ["a", "b"]).memberEpoch
        try bench.restart()
        func code(_ epoch: Int32, _ committed: [TopicPartition]) -> Int16? {
            refusal { () throws(GroupError) in try bench.apply(bench.commit("m", epoch: epoch, committed)) }?.code
        }
        #expect(code(before, partitions(10, 0..<6)) == nil && code(before, partitions(11, [0])) == 113)
        #expect(code(now, partitions(99, [0])) == nil && code(now + 1, partitions(10, [0])) == 113)
    }

    @Test func aGroupKeepsItsOffsetsAndItsOldRecordWithoutSuchMembers() throws {
        var bench = GroupBench()
        try bench.apply(bench.commit(nil, epoch: -1, partitions(10, [0]), offset: 42))
        try bench.apply(bench.classicJoin("classic"))
        #expect(refusal { () throws(GroupError) in try bench.sendAsKafka("m", reads: ["a"]) }?.code == 23)
        try bench.apply(.classicLeave(ClassicLeave(group: "g", memberID: "classic")))
        try bench.sendAsKafka("m", reads: ["a"])
        #expect(bench.coordinator.committedOffsets(of: "g").map(\.value.offset) == [42])
        #expect(bench.store[Array("gg".utf8)]?.first == 2)
        try bench.send(bench.heartbeat("m", epoch: -1))
        #expect(bench.store[Array("gg".utf8)]?.first == 1)
    }

    @Test func suchAHeartbeatHasTheseBytes() {
        var heartbeat = GroupHeartbeat(group: "g", memberID: "m", memberEpoch: 0, time: 1)
        let own = GroupCommand.heartbeat(heartbeat).encoded
        heartbeat.kafka = KafkaMember(rack: nil, pattern: "p", namedTopics: ["t"])
        let rest: [UInt8] = [0, 1, 1, 0, 0, 0, 0x70, 1, 0, 0, 0, 1, 0, 0, 0, 0x74]
        #expect(GroupCommand.heartbeat(heartbeat).encoded == [13] + own.dropFirst() + rest)
    }
}

@Suite(.shared) struct TopicPatternTests {
    private static let names = ["a", "ab", "abab", "AB", "a.b", "a-1", "a_22", "b"]

    @Test(
        arguments: [
            ("a", ["a"]), ("^a.*$", ["a", "ab", "abab", "a.b", "a-1", "a_22"]), ("(^b)|(^a\\.b)", ["a.b", "b"]),
            ("(?:ab)+?", ["ab", "abab"]), ("(?P<x>ab){2}", ["abab"]), ("(?i)ab", ["ab", "AB"]), ("(?i:A)B", ["AB"]),
            ("a[-_]\\d{1,}", ["a-1", "a_22"]), ("a\\W\\w", ["a.b", "a-1"]), ("[^a[:upper:]]", ["b"]),
            ("\\p{Lu}*", ["AB"]),
            ("\\Qa.b\\E", ["a.b"]), ("\\x61\\x{62}?", ["a", "ab"]), ("a\\b.*", ["a", "a.b", "a-1"]), ("a|", ["a"]),
            ("(a*)*b", ["ab", "b"]), ("[]a]", ["a"]), ("a{,2}", []), ("[a-é]{2,3}", ["ab"]), ("", []),
        ] as [(String, [String])])
    func aPatternMatchesWholeNames(pattern: String, expected: [String]) throws {
        #expect(try matches(of: pattern, in: Self.names) == expected)
    }

    @Test(arguments: [
        "(", "a)", "*", "a**", "[a", "[b-a]", "a\\", "(a)\\1", "(?=a)", "(?<!a)b>", "a{1001}", "a{2,1}", "\\p{Klingon}",
        "\\xg", "((a{1000}){1000}){1000}", "((){1000}){1000}", "a{99999999999999999999}",
        String(repeating: "(", count: 9000),
    ])
    func aBadPatternIsRefused(pattern: String) {
        #expect(refusal { () throws(GroupError) in _ = try TopicPattern(pattern) }?.code == 128)
    }

    @Test func aPatternThatWouldBacktrackTakesLinearWork() throws {
        var steps = 0
        #expect(try !TopicPattern("(a|aa)*(a*)*b").matches(String(repeating: "a", count: 249), stepsLeft: &steps))
        #expect(-steps < 249 * 30)
    }

    @Test func anyTextIsAPatternOrARefusal() {
        var (random, accepted) = (SeededRandom(seed: 1), 0)
        let letters = Array("ab.*+?|()[]{}^$\\-:,1?iPpxQE<>é")
        for _ in 0..<20_000 {
            let text = String((0..<random.below(9)).map { _ in letters[random.below(letters.count)] })
            if (try? matches(of: text, in: Self.names)) != nil { accepted += 1 }
        }
        #expect((2_000..<18_000).contains(accepted))
    }
}
