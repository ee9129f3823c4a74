// Tests how a partition's files are named, and how the partition is identified from those names alone.
import Cluster
import Raft
import SuiteTraits
import Testing

@testable import StrataNode

@Suite(.shared) struct HeldPartitionTests {
    private static let group = GroupID(rawValue: 21)

    @Test func aNameThatIsTooLongForAFileIsReplacedByItsNumber() {
        #expect(HeldPartition.stem(of: "events-3", group: Self.group, isNumbered: true) == "events-3@21")
        #expect(HeldPartition.stem(of: "events-3", group: Self.group, isNumbered: false) == "events-3")
        for length in 1...249 {
            let title = String(repeating: "t", count: length) + "-9999"
            let stem = HeldPartition.stem(of: title, group: Self.group, isNumbered: true)
            #expect("\(stem).members.tmp".utf8.count <= 255)
            #expect(stem == "\(title)@21" || stem == "@21" && length > 230)
        }
    }

    @Test func whatIsLeftIsKnownByItsName() throws {
        let left = try #require(HeldPartition(leftAs: "a-b.c_d-12@21", owners: []))
        #expect(left.topic == "a-b.c_d" && left.number == 12 && left.group == Self.group && !left.isFounder)
        #expect(left.stem == "a-b.c_d-12@21" && left.title == "a-b.c_d-12" && left.target == nil)
        for stem in ["@21", "events-3", "events@21", "events-x@21", "events-3@x", "", "a-1@2@3"] {
            #expect(HeldPartition(leftAs: stem, owners: []) == nil, "\(stem)")
        }
    }

    @Test func aNodeHoldsWhatItsFilesAllow() {
        let budget = GroupBudget(groupsMax: 2)
        let groups = (20...22).map { GroupID(rawValue: $0) }
        #expect(groups.map(budget.admit) == [true, true, false])
        #expect(budget.admit(groups[0]), "it has its place")
        budget.release(groups[0])
        #expect(budget.admit(groups[2]) && budget.refusal.contains("2 partitions"))
        #expect(GroupBudget(groupsMax: nil).admit(groups[0]))
    }
}
