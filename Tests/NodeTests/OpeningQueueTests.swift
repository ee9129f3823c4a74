// New replicas are opened in order, and a small topic goes before a large one.
import Cluster
import SuiteTraits
import Testing

@testable import StrataNode

@Suite(.shared) struct OpeningQueueTests {
    @Test func aSmallTopicPassesALargeOne() {
        var queue = OpeningQueue()
        func drain() -> [UInt64] { queue.drain(atMost: 3).map(\.rawValue) }
        for number: UInt64 in [20, 22, 21, 22, 23, 24, 25, 26, 27] {
            queue.insert(GroupID(rawValue: number), of: "wide")
        }
        #expect(drain() == [20, 21, 22])
        queue.insert(GroupID(rawValue: 30), of: "small")
        queue.insert(GroupID(rawValue: 31), of: "deleted")
        queue.remove(GroupID(rawValue: 31), of: "deleted")
        queue.remove(GroupID(rawValue: 24), of: "wide")
        #expect([drain(), drain(), drain()] == [[30, 23, 25], [26, 27], []])
    }
}
