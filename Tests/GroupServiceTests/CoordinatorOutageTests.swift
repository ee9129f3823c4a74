import ConsumerGroups
import SimulatedIO
import Storage
import SuiteTraits
import Synchronization
import Testing

// A coordinator that is out of service applies no more commands, so its waiting joins and syncs must fail.
@testable import Cluster
@testable import GroupService

private final class InlineExecutor: BlockingExecutor {
    func run(_ work: @escaping @Sendable () -> Void) { work() }
}

private final class NoTopics: TopicDirectory {
    var coordinators: [GroupID] { [] }
    var topicIDs: (known: Set<UInt64>, newest: UInt64) { ([], 0) }
    var version: UInt64 { 0 }
    func isInternal(_ topic: String) -> Bool { false }
    func createCoordinators(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {}
    func catchUp(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {}
    func leader(of group: GroupID) -> MemberAddress? { nil }
    func layout(of topic: String) -> TopicLayout? { nil }
    func name(of id: UInt64) -> String? { nil }
    func offsets(of partition: TopicPartition) -> Range<UInt64>? { nil }
    func partition(_ number: UInt32, of topic: String) throws(RequestError) -> TopicPartition {
        throw .unavailable("there are no topics")
    }
}

@Suite(.shared) struct CoordinatorOutageTests {
    @Test func anOutageFailsWaitingMembers() throws {
        let store = try openStore(
            kind: .lsm, directory: "groups", fileSystem: SimulatedFileSystem(seed: 1), options: StoreOptions())
        let coordinator = try Coordinator(number: 3, group: GroupID(rawValue: 20), store: store) { 0 }
        let statuses = StatusTable()
        let groups = ReplicatedGroups(
            inbox: HostInbox(wake: {}, takeTurn: {}), statuses: statuses, directory: NoTopics(), participants: nil,
            blocking: InlineExecutor(), clock: { 0 })
        groups.insert(coordinator)
        defer { groups.close() }
        let errors = Mutex<[RequestError]>([])
        let waiter = ClassicWaiter(findAnswer: { _ in nil }, fail: { error in errors.withLock { $0.append(error) } })
        try coordinator.wait(waiter, for: GroupMemberName(group: "readers", member: "a"))

        let outage = GroupOutage(group: coordinator.group, name: "groups-3", reason: "damaged", isRetried: false)
        statuses.set(outage, of: coordinator.group)
        groups.poll()

        let failed = errors.withLock { $0 }
        #expect(failed == [outage.error])
    }
}
