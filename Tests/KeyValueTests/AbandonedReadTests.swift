// A read for which nobody waits does not begin, or ends in the middle of its walk. So does a trial that is long.
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import KeyValue

private final class Inline: BlockingExecutor {
    func run(_ work: @escaping @Sendable () -> Void) { work() }
}

private final class Held: BlockingExecutor {
    let tasks = Mutex<[@Sendable () -> Void]>([])

    func run(_ work: @escaping @Sendable () -> Void) { tasks.withLock { $0.append(work) } }
}

private final class Outcome: Sendable {
    let checks = Mutex(0)
    let word = Mutex("none")
}

@Suite(.shared) struct AbandonedReadTests {
    @Test func aSmallRangePassesTheLongOnesThatWait() throws {
        let (replica, scans) = (try KeyspaceReplica(), Held())
        try replica.run((0..<1100).map { .putting("many/\($0)", "v") } + [.putting("few/1", "v")])
        try replica.run((0..<3).map { .putting("large/\($0)", String(repeating: "v", count: 100_000)) })
        let service = ReplicatedKeyValue(
            inbox: HostInbox(wake: {}, takeTurn: {}), store: replica.store, status: replica.machine.status,
            watches: nil,
            blocking: Inline(), scanning: scans, wallClock: AgreedClock(of: nil, wall: { 1_000_000 }))
        let outcomes = ["many", "many", "large", "few"].map { prefix in
            let outcome = Outcome()
            let request = KeyTransaction(then: [.range(RangeQuery(.prefix(prefix.asKey)))])
            service.read(.transaction(request), unless: { false }) { result in
                guard case .transaction(_, let results)? = try? result.get().outcome, case .range(let page) = results[0]
                else { return }
                outcome.word.withLock { $0 = "\(page.records.count)" }
            }
            return outcome
        }
        #expect(outcomes.map { $0.word.withLock { $0 } } == ["none", "none", "none", "1"])
        for task in scans.tasks.withLock({ $0 }) { task() }
        #expect(outcomes.map { $0.word.withLock { $0 } } == ["1100", "1100", "3", "1"])
        let open = service.scanCount.load(ordering: .relaxed)
        #expect(open == 0)
    }

    @Test(arguments: [true, false]) func aWalkEndsOnceItIsAbandoned(counts: Bool) throws {
        let replica = try KeyspaceReplica()
        for group in 0..<35 {
            try replica.run((0..<100).map { .put(KeyPut(key: Array("k\(group)/\($0)".utf8), value: [1])) })
        }
        let service = ReplicatedKeyValue(
            inbox: HostInbox(wake: {}, takeTurn: {}), store: replica.store, status: replica.machine.status,
            watches: nil,
            blocking: Inline(), scanning: Inline(), wallClock: AgreedClock(of: nil, wall: { 1_000_000 }))
        func read(_ range: KeyRange, abandonedAt check: Int) -> String {
            var query = RangeQuery(range)
            if counts { query.content = .count }
            let outcome = Outcome()
            let isAbandoned: @Sendable () -> Bool = {
                outcome.checks.withLock { checks in
                    checks += 1
                    return checks >= check
                }
            }
            service.read(.transaction(KeyTransaction(then: [.range(query)])), unless: isAbandoned) { result in
                let word: String
                switch result {
                case .success: word = "answered"
                case .failure(.unavailable): word = "unavailable"
                case .failure(let error): word = "\(error)"
                }
                outcome.word.withLock { $0 = word }
            }
            let (word, checks) = (outcome.word.withLock { $0 }, outcome.checks.withLock { $0 })
            return "\(word) after \(checks)"
        }
        let (all, few) = (KeyRange.prefix(Array("k".utf8)), KeyRange.prefix(Array("k7/".utf8)))
        #expect(read(few, abandonedAt: 1) == "unavailable after 1")
        #expect(read(few, abandonedAt: 2) == "answered after 1")
        #expect(read(all, abandonedAt: 3) == "unavailable after 3")
        #expect(read(all, abandonedAt: .max).hasPrefix("answered"))
    }
}
