// What is named as the limit of a load, from servers' metrics and LoadGen's threads.
import LabKit
import ProcessLimits
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct BottleneckTests {
    /// The growth of a node's counters in one second.
    struct Node {
        var (loop, loopWait, host, log, syncs) = (0.2, 0.0, 0.1, 0.3, 1000.0)
        var (idle, own, held, commits) = (0.6, 0.4, 0.0, 1000.0)

        func page(_ times: Double, start: Int = 1) -> MetricsPage {
            let text = """
                process_start_time_seconds \(start)
                process_cpu_seconds_total \(own * times)
                strata_processors 2
                strata_processor_idle_seconds_total \(idle * times)
                strata_thread_seconds_total{thread="strata-peer-0",state="running"} \(0.1 * times)
                strata_thread_seconds_total{thread="strata-peer-0",state="runnable"} 0
                strata_thread_seconds_total{thread="strata-resp-0",state="running"} \(loop * times)
                strata_thread_seconds_total{thread="strata-resp-0",state="runnable"} \(loopWait * times)
                strata_host_turn_seconds_sum \(host * times)
                strata_log_write_seconds_sum \(log * times)
                strata_log_write_seconds_count \(syncs * times)
                strata_writes_held_seconds_total \(held * times)
                strata_committed_commands_total \(commits * times)
                """
            return MetricsPage(Array(text.utf8))
        }
    }

    private func node(_ change: (inout Node) -> Void = { _ in }) -> Node {
        var node = Node()
        change(&node)
        return node
    }

    private func judged(_ nodes: [Node], generator: Double = 0.2, clients: Int = 64, pace: Bottleneck.Pace = .clients)
        -> Bottleneck
    {
        let (uses, write) = NodeLoad.cluster(
            nodes.compactMap { NodeLoad(from: $0.page(5), to: $0.page(7), seconds: 2) })
        return Bottleneck(
            uses: [.init(.generator, busy: generator, running: generator)] + uses, logWriteSeconds: write,
            clients: clients, pace: pace)
    }

    @Test func aSaturatedThreadIsNamedAlsoOnABusyMachine() {
        #expect(judged([node { ($0.loop, $0.idle) = (0.97, 0.05) }], generator: 0.88).limit == .loop)
        #expect(judged([node { $0.idle = 0.05 }], generator: 0.98).limit == .generator)
        #expect(judged([node { $0.loop = 0.98 }], generator: 1).limit == .loop)
        #expect(judged([node { $0.loop = 0.88 }], generator: 1).limit == .generator)
        #expect(judged([node { ($0.loop, $0.host) = (0.97, 0.9) }]).limit == .host)
    }

    @Test func waitingForAProcessorIsNoSaturatedThread() {
        let starved = node { ($0.loop, $0.loopWait, $0.host, $0.log, $0.idle) = (0.4, 0.55, 0.9, 0.95, 0.02) }
        #expect(judged([starved]).limit == .processors)
        #expect(judged([node { $0.own = 1.9 }]).limit == .processors, "a quota")
    }

    @Test func aBusyDiskIsTheLimitIfItIsSlowOrWritesQueue() {
        let (fast, slow) = (node { ($0.log, $0.syncs) = (0.9, 5000) }, node { ($0.log, $0.syncs) = (0.98, 100) })
        #expect(judged([fast]).limit == .disk && judged([slow], clients: 1).limit == .disk)
        #expect(judged([fast], clients: 1).limit == .clients)
        #expect(judged([slow]).finding.contains("9.80 ms"))
    }

    @Test func oneSlowFollowerLimitsNothing() {
        let (slow, follower) = (node { ($0.log, $0.commits) = (0.98, 0) }, node { $0.commits = 0 })
        #expect(judged([node(), follower, slow]).limit == .clients)
        #expect(judged([node(), slow, slow]).limit == .disk)
        #expect(judged([node { $0.log = 0.98 }, follower, follower]).limit == .disk)
    }

    @Test func throttlingAndAGivenRateAreNamed() {
        #expect(judged([node { $0.held = 0.6 }]).limit == .compaction)
        #expect(judged([node { $0.log = 0.98 }], pace: .kept).limit == .rate)
        #expect(judged([node()], pace: .missed).finding.hasPrefix("Nothing was saturated"))
    }

    @Test func aChangingLoadNamesOnlyWhatWasSaturatedThroughout() {
        func changing(_ nodes: [Node], _ pace: Bottleneck.Pace) -> Bottleneck {
            Bottleneck(uses: judged(nodes).uses, logWriteSeconds: 0.002, clients: 64, pace: pace, loadChanged: true)
        }
        for pace in [Bottleneck.Pace.kept, .missed, .clients] {
            for found in [changing([node()], pace), changing([], pace)] {
                #expect(found.limit != .rate && found.finding.contains("averages over a changing load"))
            }
            #expect(changing([node { $0.loop = 0.97 }], pace).limit == .loop)
        }
        let busyLog = [node { $0.log = 0.98 }]
        #expect(changing(busyLog, .kept).limit == nil && changing(busyLog, .missed).limit == .disk)
    }

    @Test func withoutTheServersCountersOnlyLoadGenIsJudged() {
        #expect(judged([]).limit == nil && judged([], generator: 0.99).limit == .generator)
        #expect(NodeLoad(from: Node().page(5), to: Node().page(1, start: 2), seconds: 2) == nil, "a restart")
        #expect(NodeLoad(from: MetricsPage([]), to: MetricsPage([]), seconds: 2) == nil, "an older release")
    }

    @Test func theTextSaysHowBusyEachWas() {
        #expect(
            judged([node()]).usesText
                == "LoadGen 20 %, busiest event loop 20 %, Raft thread 10 %, log's disk 30 %, processors 40 %")
    }

    @Test func aThreadThatHasEndedStillCounts() throws {
        func thread(_ id: Int32, _ milliseconds: Int) throws -> ThreadTime {
            try #require(ThreadTime(id: id, comm: "", schedstat: "\(milliseconds * 1_000_000) 0"))
        }
        var load = GeneratorLoad()
        try load.add([thread(1, 0), thread(2, 500)], at: 1_000_000_000)
        #expect(load.busiest == nil)
        try load.add([thread(1, 100), thread(2, 1250), thread(3, 0)], at: 2_000_000_000)
        try load.add([thread(1, 200), thread(3, 250)], at: 2_250_000_000)
        #expect(load.busiest?.running == 0.75)
    }
}
