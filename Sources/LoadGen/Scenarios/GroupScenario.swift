// Measures consumer groups: how soon a hundred members have divided a hundred partitions, and how many offsets they
// commit when each commits every record that it reads. It uses the public client as a program would. All members are in
// one process and one group, so one coordinator does all the work.
import ArgumentParser
import Base
import LabCluster
import LabKit
import LoadCore
import StrataClient
import Synchronization

struct GroupPlan: Sendable {
    var endpoints: [String]
    /// The topic's name, and the group's.
    var name: String
    /// The number of members, and also of partitions.
    var members: UInt32 = 100
    var warmupSeconds: Double
    var windowSeconds: Double
    /// Records per partition. A member that has committed them all is idle for the rest of the window.
    var records = 4_000
}

/// State shared by all members.
private final class GroupBoard: Sendable {
    private struct State {
        /// The number of partitions assigned to each member.
        var assigned: [Int: Int] = [:]
        var settled: UInt64?
        var service = LatencyHistogram()
        var counts = OperationCounts()
        var firstError: String?
        var openCommits: Int = 0
    }

    private let state = Mutex(State())
    private let members: Int
    private let live: LiveCounters

    init(members: Int, live: LiveCounters) {
        self.members = members
        self.live = live
    }

    /// The time at which every member first had exactly one partition; nil until then.
    var settled: UInt64? { state.withLock { $0.settled } }

    func note(_ member: Int, partitions: Int) {
        let now = MonotonicClock.now()
        state.withLock { state in
            state.assigned[member] = partitions
            let isSettled = state.assigned.count == members && state.assigned.values.allSatisfy { $0 == 1 }
            if isSettled, state.settled == nil { state.settled = now }
        }
    }

    /// Whether a commit still waits for its answer.
    var isCommitting: Bool { state.withLock { $0.openCommits > 0 } }

    /// Notes that a commit is sent, and returns the time; nil if the window is over.
    func beginCommit(in window: Range<UInt64>) -> UInt64? {
        state.withLock { state in
            let now = MonotonicClock.now()
            guard now < window.upperBound else { return nil }
            state.openCommits += 1
            return now
        }
    }

    func committed(_ error: ClientError?, from start: UInt64, in window: Range<UInt64>) {
        let now = MonotonicClock.now()
        live.add(ok: error == nil ? 1 : 0)
        if error == nil { live.succeed(from: start, at: now) } else { live.fail(from: start, at: now) }
        if let error { failed(error, isCounted: now >= window.lowerBound) }
        state.withLock { state in
            state.openCommits -= 1
            // A stall across the window's end must show in the latencies.
            if now >= window.lowerBound { state.service.record(now - start) }
            if window.contains(now), error == nil { state.counts.ok += 1 }
        }
    }

    func failed(_ error: ClientError, isCounted: Bool) {
        live.add(error: 1)
        state.withLock { state in
            if state.firstError == nil { state.firstError = error.description }
            if isCounted { state.counts.error += 1 }
        }
    }

    var outcome: (OperationCounts, LatencyHistogram, String?) {
        state.withLock { ($0.counts, $0.service, $0.firstError) }
    }
}

enum GroupScenario {
    /// The longest that the members may take to divide the partitions.
    static let settleSecondsMax = 60.0
    /// How long the commits that are open at the window's end may still take.
    private static let answerSecondsMax: Double = 10

    /// - Returns: the rows for the rebalance and the commits, and the first commit error.
    static func run(
        _ plan: GroupPlan, live: LiveCounters
    ) async throws -> (results: [ScenarioResult], firstError: String?) {
        try await withStrataClient(plan.endpoints) { client in
            try await client.createTopic(plan.name, partitions: plan.members)
            try await fill(plan, client)
            return try await load(plan, client, live)
        }
    }

    private static func fill(_ plan: GroupPlan, _ client: StrataClient) async throws {
        let records = Array(repeating: OutgoingRecord(value: "x"), count: plan.records)
        for partition in 0..<plan.members {
            try Interruption.check()
            _ = try await client.produce(topic: plan.name, partition: partition, records: records)
        }
    }

    private static func load(
        _ plan: GroupPlan, _ client: StrataClient, _ live: LiveCounters
    ) async throws -> (results: [ScenarioResult], firstError: String?) {
        let board = GroupBoard(members: Int(plan.members), live: live)
        let begun = MonotonicClock.now()
        let last = begun + UInt64(settleSecondsMax * 1e9)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for member in 0..<Int(plan.members) {
                group.addTask {
                    try await client.withConsumer(group: plan.name, topics: [plan.name]) { consumer in
                        while !Task.isCancelled, board.settled == nil {
                            board.note(member, partitions: consumer.assignment.count)
                            try? await Task.sleep(for: .milliseconds(20))
                        }
                        guard let settled = board.settled else { return }
                        await commit(consumer, plan, board, from: settled)
                    }
                }
            }
            while MonotonicClock.now() < board.settled.map({ plan.window(from: $0).upperBound }) ?? last {
                guard !Interruption.isRequested else { break }
                try? await Task.sleep(for: .milliseconds(50))
            }
            let giveUp = MonotonicClock.now() + UInt64(answerSecondsMax * 1e9)
            while board.isCommitting, MonotonicClock.now() < giveUp, !Interruption.isRequested {
                try? await Task.sleep(for: .milliseconds(5))
            }
            group.cancelAll()
            try await group.waitForAll()
        }
        try Interruption.check()
        guard let settled = board.settled else {
            throw LoadGenError.cluster(
                "\(plan.members) members had not divided \(plan.members) partitions after "
                    + "\(NumberText.fixed(settleSecondsMax, 0)) s")
        }
        return results(plan, board, settledSeconds: MonotonicClock.seconds(from: begun, to: settled))
    }

    /// Commits each record before it reads the next.
    private static func commit(_ consumer: Consumer, _ plan: GroupPlan, _ board: GroupBoard, from start: UInt64) async {
        let window = plan.window(from: start)
        var records = consumer.makeAsyncIterator()
        do throws(ClientError) {
            while MonotonicClock.now() < window.upperBound, try await records.next() != nil {
                guard let sent = board.beginCommit(in: window) else { return }
                do throws(ClientError) {
                    try await consumer.commit()
                    board.committed(nil, from: sent, in: window)
                } catch {
                    board.committed(error, from: sent, in: window)
                }
            }
        } catch {
            board.failed(error, isCounted: window.contains(MonotonicClock.now()))
        }
    }

    private static func results(
        _ plan: GroupPlan, _ board: GroupBoard, settledSeconds: Double
    ) -> (results: [ScenarioResult], firstError: String?) {
        var whole = LatencyHistogram()
        whole.record(UInt64(settledSeconds * 1e9))
        let members = Int(plan.members)
        var division = ScenarioResult(
            scenario: "group_settle", operation: "join",
            title: "\(members) members join at once and divide \(members) partitions; latency is until all have theirs",
            loop: .closed, clients: members, windowSeconds: settledSeconds,
            counts: OperationCounts(ok: UInt64(members)),
            operationsPerSecond: Double(members) / settledSeconds, payloadBytesPerSecond: 0)
        division.service = LatencySummary(whole)
        let (counts, service, firstError) = board.outcome
        var commits = ScenarioResult(
            scenario: "group_commit", operation: "commit",
            title: "\(members) members of one group, each commits every record that it reads", loop: .closed,
            clients: members, windowSeconds: plan.windowSeconds, counts: counts,
            operationsPerSecond: Double(counts.ok) / plan.windowSeconds, payloadBytesPerSecond: 0)
        commits.service = LatencySummary(service)
        return ([division, commits], firstError)
    }
}

extension GroupPlan {
    /// The measured window, given that the rebalance ended at `start`.
    fileprivate func window(from start: UInt64) -> Range<UInt64> {
        let begin = start + UInt64(warmupSeconds * 1e9)
        return begin..<begin + UInt64(windowSeconds * 1e9)
    }
}

extension Suite {
    /// Both rows of consumer groups.
    func consumerGroups() throws(LoadGenError) {
        let plan = GroupPlan(
            endpoints: target.grpcEndpoints, name: "groups-\(codec.tagText)",
            warmupSeconds: self.plan.warmupSeconds, windowSeconds: self.plan.writeSeconds)
        try written.cover {
            $0.topics[plan.name] = 1
            $0.groups.insert(plan.name)
        }
        let live = begin(
            "groups", "\(plan.members) members, \(plan.members) partitions",
            seconds: plan.warmupSeconds + plan.windowSeconds + 3)
        meter.begin(live, warmupSeconds: plan.warmupSeconds)
        let (results, firstError) = try Blocking.run { try await GroupScenario.run(plan, live: live) }
        // Only commits were counted, and their row is the last one.
        record.add(rows: results.dropLast())
        if let commits = results.last { meter.add(commits, firstError: firstError) }
    }
}
