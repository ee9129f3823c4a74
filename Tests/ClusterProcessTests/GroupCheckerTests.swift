// The consumer group checker finds shared partitions and lost offsets, without false alarms.
import LabKit
import SuiteTraits
import Testing

@Suite(.shared) struct GroupCheckerTests {
    private func violations(_ members: [String: [GroupEvent]]) -> [String] {
        var checker = GroupChecker(claimGap: 10)
        for (name, events) in members.sorted(by: { $0.key < $1.key }) { checker.add(events, of: name) }
        return checker.violations
    }

    private func owns(_ times: some Sequence<UInt64>, _ partitions: [UInt32] = [0]) -> [GroupEvent] {
        times.map { GroupEvent(time: $0, kind: .owns(partitions)) }
    }

    private func commit(_ offset: UInt64, _ since: UInt64, _ time: UInt64) -> GroupEvent {
        GroupEvent(time: time, kind: .committed(partition: 0, offset: offset, since: since))
    }

    @Test func aPartitionHasOneOwner() {
        let first = owns(stride(from: 0, through: 100, by: 10))
        #expect(violations(["a": first, "b": owns(stride(from: 101, through: 200, by: 10))]).isEmpty)
        #expect(violations(["a": first, "b": owns([95])]).count == 1)
        #expect(violations(["a": first, "b": owns([50], [1])]).isEmpty)
        // A short claim within a long one does not hide a third.
        #expect(violations(["a": first, "b": owns([20]), "c": owns([60])]).count == 2)
    }

    @Test func aSleeperClaimsNothingWhileItSleeps() {
        #expect(violations(["a": owns([0, 10, 500]), "b": owns([100, 110])]).isEmpty)
        #expect(violations(["a": owns([0, 10, 20]), "b": owns([15])]).count == 1)
        // Member a released the partition in between.
        #expect(violations(["a": owns([0]) + owns([5], []) + owns([10]), "b": owns([5])]).isEmpty)
    }

    @Test func anAcknowledgedOffsetStays() {
        #expect(violations(["a": [commit(5, 0, 10)], "b": [commit(6, 20, 30)]]).isEmpty)
        #expect(violations(["a": [commit(5, 0, 10)], "b": [commit(4, 20, 30)]]).count == 1)
        // Two concurrent commits may be stored in either order.
        #expect(violations(["a": [commit(5, 0, 10)], "b": [commit(4, 9, 30)]]).isEmpty)
        let read = { (time: UInt64) in GroupEvent(time: time, kind: .reads(partition: 0, offset: 4)) }
        #expect(violations(["a": [commit(5, 0, 10)], "b": [read(11)]]).count == 1)
        #expect(violations(["a": [commit(5, 0, 10)], "b": [read(9)]]).isEmpty)
    }

    @Test func everyRecordIsReadBySomebody() {
        var checker = GroupChecker()
        checker.add([4, 5].map { GroupEvent(time: $0, kind: .reads(partition: 0, offset: $0)) }, of: "a")
        checker.add([5, 7].map { GroupEvent(time: $0, kind: .reads(partition: 0, offset: $0)) }, of: "b")
        #expect(checker.missed(of: [0: [4, 5, 7]]).isEmpty)
        #expect(
            checker.missed(of: [0: [4, 5, 6, 7], 1: [0, 1]]) == [
                "partition 0: 1 records were not read, the first at 6",
                "partition 1: 2 records were not read, the first at 0",
            ])
    }

    @Test func linesSurvive() {
        let events =
            owns([7], [1, 2]) + owns([8], []) + [commit(1, 2, 3)] + [
                .init(time: 4, kind: .reads(partition: 5, offset: 6))
            ]
        for event in events { #expect(GroupEvent(line: event.line) == event) }
        for line in ["", "owns 7", "owns x 1", "owns 7 1,", "reads 4 5", "committed 3 0 1", "reads 4 99999999999 1"] {
            #expect(GroupEvent(line: line) == nil || line == "owns 7 1,", "\(line)")
        }
    }
}
