// Tests which topics get their own counters, that a removal is counted once, and that waiters wake at their deadline.
import Cluster
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Broker

@Suite(.shared) struct TopicCountersTests {
    private static func record(_ name: String, id: UInt64) -> TopicRecord {
        TopicRecord(
            id: id, name: name, replicationFactor: 1, settings: TopicSettings(), partitions: [], hasNumberedFiles: true)
    }

    @Test func laterTopicsAreCountedTogether() {
        let table = TopicTable()
        let most = UInt64(TopicTable.countedTopicsMax)
        for id in 0..<most + 2 { table.insert(Self.record("t\(id)", id: id)) }
        table.insert(Self.record(TopicRecord.consumerGroups, id: 1_000))
        let own = table.counters(of: "t0")
        #expect(own !== table.counters(of: "t1"))
        let shared = table.counters(of: "t\(most)")
        #expect(shared === table.counters(of: "t\(most + 1)"))
        #expect(table.counted.count == Int(most) + 1)
        #expect(table.counted.last?.name == nil && table.counted.last?.counters === shared)
        // A changed topic keeps its counters. A deleted topic frees its slot.
        table.insert(Self.record("t0", id: 0))
        #expect(table.counters(of: "t0") === own)
        table.remove(Self.record("t0", id: 0))
        table.insert(Self.record("t0", id: 2_000))
        #expect(table.counters(of: "t0") !== own && table.counters(of: "t0") !== shared)
        #expect(table.counters(of: "t\(most)") === shared, "a topic stays where it is counted")
    }

    @Test func aRemovalIsCountedOnce() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try fileSystem.createDirectory("log")
        let log = try SegmentedLog.open(directory: "log", fileSystem: fileSystem)
        let partition = Partition(topic: "t", number: 0, group: GroupID(rawValue: 9), log: log)
        let segments = (0..<4 as Range<UInt64>).map {
            SegmentedLog.Extent(firstOffset: 10 * $0, endOffset: 10 * $0 + 10, byteCount: 100, isActive: $0 == 3)
        }
        let removals = RemovalCounters()
        let lines = Mutex<[String]>([])
        let diagnostics = Diagnostics { _, text in lines.withLock { $0.append(text()) } }
        removals.count(.size, in: partition, from: 0, to: 20, of: segments, reportingTo: diagnostics)
        removals.count(.age, in: partition, from: 0, to: 30, of: segments, reportingTo: diagnostics)
        // A retry of the same proposal.
        removals.count(.age, in: partition, from: 0, to: 30, of: segments, reportingTo: diagnostics)
        // The trim ends inside a segment, so it frees no bytes yet.
        removals.count(.request, in: partition, from: 30, to: 35, of: segments, reportingTo: diagnostics)
        #expect(removals.amount(.size).records == 20 && removals.amount(.size).bytes == 200)
        #expect(removals.amount(.age).records == 10 && removals.amount(.age).bytes == 100)
        #expect(removals.amount(.request).records == 5 && removals.amount(.request).bytes == 0)
        let logged = lines.withLock { $0 }
        #expect(logged.count == 3 && logged[1].contains("offsets 20 to 29 were removed"))
    }

    @Test(arguments: ["counted", "another"]) func whoeverWaitsIsWokenInTime(topic: String) throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try fileSystem.createDirectory("log")
        let log = try SegmentedLog.open(directory: "log", fileSystem: fileSystem)
        let table = TopicTable()
        table.insert(Self.record("counted", id: 1))
        let partition = Partition(
            topic: topic, number: 0, group: GroupID(rawValue: 9), log: log, counters: table.counters(of: topic))
        table.insert(partition)
        let woken = Atomic<Int>(0)
        for deadline in [10, 20, 20] as [UInt64] {
            #expect(
                partition.wait(past: 0, isolation: .committed, deadline: deadline) { woken.add(1, ordering: .relaxed) })
        }
        for (now, count) in [(9, 0), (10, 1), (19, 1), (20, 3), (30, 3)] as [(UInt64, Int)] {
            table.expireWaiting(now: now)
            #expect(woken.load(ordering: .relaxed) == count, "at \(now)")
        }
        #expect(partition.wait(past: 0, isolation: .committed, deadline: 40) { woken.add(1, ordering: .relaxed) })
        table.expireWaiting(now: 40)
        #expect(woken.load(ordering: .relaxed) == 4)
    }
}
