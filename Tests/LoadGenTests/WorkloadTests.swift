// `LoadGen run`: what it refuses, how it chooses keys, and clients that mix reads and writes of the same keys.
import ArgumentParser
import Base
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct WorkloadTests {
    private let codec = KeyValueCodec(seed: 13, valueBytes: 32)

    private func plan(_ arguments: [String]) throws -> SuitePlan {
        let command = try RunCommand.parse(arguments)
        var plan = try command.options.plan(command.kind, command: [])
        try command.adjust(&plan)
        return plan
    }

    @Test func optionsReachTheirWorkload() throws {
        let mixed = try plan(["kv-a", "--rate", "20k", "--distribution", "hotspot:10/90", "--keys", "1000"])
        #expect(mixed.workload?.rate == 20_000 && mixed.workload?.mix == KeyValueMix(read: 50, update: 50))
        #expect(mixed.workload?.distribution == .hotspot(keys: 0.1, operations: 0.9))
        #expect(mixed.writeSeconds == 5 && mixed.warmupSeconds == 1)
        let timed = try plan(["produce", "--duration", "2", "--warmup", "0.5", "--acks", "leader", "--batch", "1"])
        #expect(timed.writeSeconds == 2 && timed.warmupSeconds == 0.5)
        #expect(timed.workload?.acks == .leader && timed.workload?.shape.records == 1)
        #expect(try plan(["fanout"]).workload?.readers == 4)
        #expect(try plan(["deliver"]).workload?.rate == 10_000)
    }

    @Test(arguments: [
        ["kv-a", "--batch", "10"], ["produce", "--mix", "read=100"], ["consume", "--rate", "1k"],
        ["deliver", "--readers", "2"],
        ["kv-a", "--mix", "read=50"], ["kv-a", "--mix", "read=50,drop=50"], ["kv_read", "--distribution", "zipf:4"],
        ["kv_read", "--distribution", "normal"], ["kv_read", "--keys", "1"], ["produce", "--record-size", "4"],
        ["produce", "--record-size", "1000000", "--batch", "100"], ["produce", "--rate", "fast"],
        ["consume", "--threshold", "p99<5ms"], ["kv_write", "--warmup", "601"], ["fanout", "--readers", "65"],
        ["backlog", "--connections", "2"], ["backlog", "--protocol", "kafka", "--connections", "7"],
        ["produce", "--value-size", "64"], ["kv_read", "--partitions", "3"], ["kv_read", "--trials", "2"],
        ["kv_read", "--no-failover"], ["skiplist", "--clients", "8"],
        ["kv_read", "--rate", "20", "--workers", "4"], ["kv_e", "--protocol", "resp"], ["kv_a", "--protocol", "kafka"],
        ["produce", "--protocol", "http"], ["kv_a", "--ttl", "5s", "--protocol", "grpc"],
        ["kv_a", "--scan-length", "9"],
        ["kv_a", "--connections", "65"], ["kv_a", "--value-size", "4..99"], ["produce", "--compression", "rar"],
        ["produce", "--topics", "1667"], ["produce", "--record-keys", "2"], ["produce", "--topic-setting", "flush"],
        ["consume", "--protocol", "kafka"], ["produce", "--acks", "0", "--endpoints", "kafka://a:1"],
        ["kv_a", "--threshold", "scan:p99<1ms"], ["skiplist", "--rate", "1k"], ["kv_a", "--topics", "2"],
    ])
    func wrongOptionsAreRefused(arguments: [String]) throws {
        #expect(throws: LoadGenError.self) { try plan(arguments) }
    }

    @Test(arguments: [1, 4, 12]) func asManyBatchesAreInFlightAsThereAreClients(clients: Int) throws {
        for line in [["produce"], ["produce", "--rate", "1k"], ["deliver"]] {
            #expect(try plan(line + ["--clients", "\(clients)"]).workload?.batchesInFlight == clients)
        }
        var ingest = IngestPlan(endpoints: [], topic: "t", warmupSeconds: 0, windowSeconds: 1, seed: 1, timestamp: 0)
        ingest.batchesInFlightInAll = clients
        var writer = BatchWriter(ingest.logs, seed: 1)
        writer.prepare(for: LoopPlan(clients: ingest.clients))
        for number in 0..<24 {
            _ = writer.begin(number % clients, due: 1)
            _ = writer.complete(number % clients, .stored(offset: UInt64(number) * 1000))
        }
        #expect(ingest.clients == clients && writer.ledgers.map(\.acknowledged.count) == [4, 4, 4, 4, 4, 4])
    }

    @Test func aSearchTakesTheP99OfAThresholdUnlessItHasAnObjective() throws {
        func objective(_ words: String...) throws -> String? {
            let command = try SearchCommand.parse(["kv_write"] + words)
            var plan = try command.options.plan(command.kind, command: words)
            try command.adjust(&plan)
            return plan.rates?.objective.description
        }
        #expect(try objective("--threshold", "rate>1k,p99<200ms") == "p99<200ms,errors<0.1%")
        #expect(try objective("--threshold", "p99.9<50ms") == "p99<10ms,errors<0.1%")
        #expect(try objective("--threshold", "p99<200ms", "--slo", "p50<1ms") == "p50<1ms")
    }

    @Test func keysThatCannotFitTheDiskAreRefused() throws {
        let suite = try plan(["kv_c", "--keys", "1m", "--value-size", "984"])
        try suite.workload?.checkSpace(in: suite, freeBytes: 3.1e9)
        #expect(throws: LoadGenError.self) { try suite.workload?.checkSpace(in: suite, freeBytes: 2.9e9) }
    }

    @Test(
        arguments: [
            ([], 33e9), (["--replicas", "1"], 11e9), (["--compression", "zstd"], 16.5e9),
            (["--topic-setting", "retention.ms=10000"], 0.3e9), (["--topic-setting", "retention.bytes=-1"], 33e9),
            (["--compression", "zstd", "--compressibility", "90%"], 3.3e9),
            (["--topic-setting", "retention.bytes=100000000"], 1.8e9),
        ] as [([String], Double)])
    func recordsThatCannotFitTheDiskAreRefused(options: [String], bytes: Double) throws {
        let load = ["produce", "--rate", "10k", "--record-size", "1000", "--duration", "1000", "--warmup", "100"]
        let suite = try plan(load + ["--partitions", "6"] + options)
        try suite.workload?.checkSpace(in: suite, freeBytes: 1.01 * bytes)
        #expect(throws: LoadGenError.self) { try suite.workload?.checkSpace(in: suite, freeBytes: 0.99 * bytes) }
    }

    @Test func insertsThatCannotFitTheDiskAreRefused() throws {
        let suite = try plan(["kv_d", "--keys", "1k", "--value-size", "984", "--rate", "20k", "--duration", "1000"])
        try suite.workload?.checkSpace(in: suite, freeBytes: 3.1e9)
        #expect(throws: LoadGenError.self) { try suite.workload?.checkSpace(in: suite, freeBytes: 2.9e9) }
    }

    @Test func generatorsMeetByAName() throws {
        let plan = try plan(["kv_read", "--endpoints", "a:1", "--meet", "monday/3"])
        #expect(plan.workload?.meeting?.name == "monday" && plan.workload?.meeting?.generators == 3)
        for wrong in [["--meet", "a/2"], ["--endpoints", "a:1", "--meet", "a"], ["--workers", "0"]] {
            #expect(throws: LoadGenError.self) { try self.plan(["kv_read"] + wrong) }
        }
        #expect(MergeCommand.report(in: "t=1 kv_a\n{\n  \"a\": {}\n}\nbye") == "{\n  \"a\": {}\n}")
    }

    /// A threshold judges what several generators measured together.
    @Test func theRowOfAnOpenLoopHasItsResponseTimes() {
        var histogram = LatencyHistogram()
        histogram.record(50_000_000)
        var row = ScenarioResult(
            scenario: "produce", operation: "produce", title: "", loop: .open, clients: 1, windowSeconds: 1,
            counts: OperationCounts(ok: 1), operationsPerSecond: 1, payloadBytesPerSecond: 1)
        row.response = LatencySummary(histogram)
        #expect(RatePoint(row).response.maximum == 0.05)
        (row.response, row.service) = (nil, row.response)
        #expect(RatePoint(row).response.maximum == 0.05)
    }

    @Test func generatorsThatBeginTogetherHaveKeysOfTheirOwn() {
        var tags: Set<String> = []
        for worker in 0..<64 {
            for milliseconds in 0..<64 {
                let started = WallTime(milliseconds: 1_766_000_000_000 + Int64(milliseconds))
                let seed = Suite.keySeed(1000 + UInt64(worker), started: started, process: 7)
                tags.insert(KeyValueCodec(seed: seed, valueBytes: 32).tagText)
            }
        }
        #expect(tags.count == 64 * 64)
        #expect(MergeCommand.suffix(for: ["a", "b"]) != MergeCommand.suffix(for: ["a", "c"]))
        #expect(MergeCommand.suffix(for: ["a", "b"]) == MergeCommand.suffix(for: ["b", "a"]))
    }

    @Test func thereIsRoomForTheInsertsOfARate() throws {
        let plan = try #require(try plan(["kv-d", "--rate", "1m"]).workload)
        #expect(Suite.insertCapacity(plan, seconds: 10, threads: 2) > 250_000)
        #expect(Suite.insertCapacity(plan, seconds: 1e6, threads: 2) <= (KeyValueCodec.firstOfferedKey - plan.keys) / 2)
    }

    /// The first generator that fails stops the others, and the error includes its output.
    @Test func aFailedGeneratorEndsTheOthers() throws {
        let log = FileManager.default.temporaryDirectory.appendingPathComponent("generators-\(UUID())").path
        defer { for number in 0..<2 { try? FileManager.default.removeItem(atPath: log + "\(number)") } }
        let error = try #require(throws: LoadGenError.self) {
            try ChildRun.together(
                "/bin/sh", [(["-c", "exec sleep 300"], log + "0"), (["-c", "echo no disk; exit 3"], log + "1")],
                secondsMax: 300)
        }
        #expect(error.description.contains("no disk"))
    }

    @Test func popularKeysArePopular() throws {
        func counts(_ text: String, present: Int = 1000) throws -> [Int] {
            var chooser = KeyChooser(try #require(KeyDistribution(parsing: text)), count: 1000)
            var random = SeededRandom(seed: 3)
            var counts = [Int](repeating: 0, count: present)
            for _ in 0..<100_000 { counts[chooser.next(&random, present: present)] += 1 }
            return counts
        }
        let uniform = try counts("uniform")
        #expect((uniform.max() ?? 0) < 200 && (uniform.min() ?? 0) > 40)
        // Of a thousand keys the first takes 1 / (1 + 2^-0.99 + … + 1000^-0.99), which is 13 %.
        let zipf = try counts("zipf")
        let popular = zipf.sorted(by: >)
        #expect((12_000...14_500).contains(popular[0]) && (6000...7300).contains(popular[1]))
        #expect(zipf.count { $0 > 0 } > 950, "every key has its rank")
        let latest = try counts("latest", present: 1200)
        #expect(latest.last == latest.max() && latest[..<200].allSatisfy { $0 == 0 })
        let hot = try counts("hotspot:20/80")
        #expect((79_000...81_000).contains(hot[..<200].reduce(0, +)))
    }

    @Test(arguments: [1, 1.2, 3]) func ranksFollowAnyExponent(skew: Double) throws {
        var chooser = KeyChooser(try #require(KeyDistribution(parsing: "latest:\(skew)")), count: 1000)
        var random = SeededRandom(seed: 3)
        let ranks = (0..<20_000).map { _ in 1000 - chooser.next(&random, present: 1000) }
        func weight(_ count: Int) -> Double { (1...count).reduce(0) { $0 + pow(Double($1), -skew) } }
        for top in [1, 10, 100] {
            #expect(abs(Double(ranks.count { $0 <= top }) / 20_000 - weight(top) / weight(1000)) < 0.03)
        }
    }

    @Test func sharesMayHaveDecimals() throws {
        let mix = try #require(KeyValueMix(parsing: "read=99.5,update=0.5"))
        #expect(mix.text == "99.5 % read, 0.5 % update" && KeyValueMix(read: 100).text == "100 % read")
        var clients = MixedClients(codec: codec, keys: 0..<1, capacity: 0, clients: 0..<1, seed: 1)
        _ = (clients.begin(0, due: 1), clients.complete(0, .stored()))
        try clients.start(mix, .uniform)
        let updates = (0..<20_000).count { _ in clients.begin(0, due: 1) == OperationKind.update.rawValue }
        #expect((70...130).contains(updates))
    }

    /// Loads forty keys, then runs the mix for 300 ms. Answers take 1 to 7 ms.
    private func run(
        _ mix: KeyValueMix, answer: @escaping @Sendable (SimulatedServers.Request) -> SimulatedServers.Answer
    ) throws -> (SimulatedServers, MixedClients, LoopResult) {
        let servers = try SimulatedServers(
            .init(answer: answer, answerTime: { $0.time + milliseconds(1 + $0.number % 7) }))
        var plan = LoopPlan(clients: 8, windowSeconds: 60)
        var loaded = MixedClients(codec: codec, keys: 0..<40, capacity: 10_000, clients: 0..<8, seed: 1)
        _ = try LoadLoop.run(plan, &loaded, to: servers.route)
        #expect(loaded.isExhausted && loaded.ledger.written.count == 40)
        try loaded.start(mix, .zipf(skew: 0.99))
        plan.windowSeconds = 0.3
        let result = try LoadLoop.run(plan, &loaded, to: servers.route)
        return (servers, loaded, result)
    }

    /// Eight clients on forty keys, so that writes of one key overlap all the time.
    @Test func mixedClientsFindWhatTheyWrote() throws {
        let (servers, workload, outcome) = try run(KeyValueMix(read: 30, update: 40, insert: 10, modify: 20)) { _ in
            .honest
        }
        #expect(outcome.kinds.map { $0.counts.ok > 0 } == [true, true, true, true, false, false])
        #expect(outcome.kinds.reduce(0) { $0 + $1.counts.ok } == outcome.all.counts.ok)
        #expect(outcome.kinds[3].latencies.mean > outcome.kinds[0].latencies.mean, "a read and a write take longer")
        #expect(outcome.all.counts.ok > 0 && outcome.all.counts.error == 0 && outcome.all.counts.unknown == 0)
        #expect(workload.findings.checked > 0 && workload.findings.lost == 0 && workload.findings.corrupt == 0)
        #expect(workload.ledger.written.count == servers.keyCount && servers.keyCount > 40)
        let verified = try KeyValueScenario.verify(
            servers.scenario, codec: codec, ledgers: [workload.ledger], seconds: 60, live: LiveCounters())
        #expect(verified.allSatisfy { $0.lost == 0 && $0.corrupt == 0 && $0.checked == servers.keyCount })
    }

    @Test func aForgottenWriteIsFoundByTheMix() throws {
        let (_, workload, _) = try run(KeyValueMix(read: 50, modify: 50)) {
            $0.command == "SET" && $0.number > 40 && $0.number % 10 == 0 ? .lose : .honest
        }
        #expect(workload.findings.lost > 0)
    }

    @Test func missesAreCountedApartAndMoveNoValue() throws {
        let (servers, _, outcome) = try run(KeyValueMix(read: 50, update: 50)) {
            $0.command == "GET" && $0.number % 4 > 0 ? .text("$-1\r\n") : .honest
        }
        let rows = [outcome.all, outcome.kinds[0], outcome.kinds[1]].map {
            servers.scenario.row($0, scenario: "", operation: "", title: "", codec)
        }
        let reads = try #require(rows[1].reads)
        #expect(reads.hits + reads.misses == rows[1].counts.ok && reads.misses > 2 * reads.hits && reads.hits > 0)
        #expect(rows[0].reads == reads && rows[2].reads == nil)
        let bytes = Double(reads.hits * (16 + 32) + reads.misses * 16)
        #expect(abs(rows[1].payloadBytesPerSecond * rows[1].windowSeconds - bytes) < 1)
    }

    @Test func aDryRunNamesEveryValue() throws {
        let line = ["produce", "--topics", "2", "--record-size", "100..1KiB", "--acks", "all", "--rate", "5k"]
        let suite = try plan(line + ["--compression", "lz4", "--record-keys", "1k", "--threshold", "max<30s"])
        let text = try #require(suite.workload).text(in: suite)
        for line in ["topics: 2", "record-size: 100..1024", "acks: quorum", "rate: 5000", "record-keys: 1000"] {
            #expect(text.contains(line + "\n"), "\(text)")
        }
        #expect(suite.workload?.giveUpSeconds == 31, "what is given up must have missed the threshold")
        #expect(try plan(["kv_e"]).serverArguments == ["--history", "on"])
    }

    /// Completes the client's operation as a store of keys 0 to 9 would, after `change` has damaged a scan's answer.
    private func scan(_ change: (inout [[UInt8]]) -> Void) throws -> ReadFindings {
        let codec = KeyValueCodec(seed: 13, sizes: 8...40)
        var clients = MixedClients(codec: codec, keys: 0..<10, capacity: 0, clients: 0..<1, seed: 1)
        let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: clients.scratchBytes, alignment: 8)
        defer { scratch.deallocate() }
        var stored: [(key: [UInt8], value: [UInt8])] = []
        while !clients.isExhausted {
            _ = clients.begin(0, due: 1)
            if case .put(let key, let value, _) = clients.request(0, in: scratch) {
                stored.append((Array(key), Array(value)))
            }
            #expect(clients.complete(0, .stored()) == .done)
        }
        #expect(Set(stored.map(\.value.count)).count > 3)
        clients.scanLength = 5
        try clients.start(KeyValueMix(scan: 100), .uniform)
        for _ in 0..<50 {
            _ = clients.begin(0, due: 1)
            guard case .scan(let key, _, let limit) = clients.request(0, in: scratch) else { continue }
            var values = stored.drop { $0.key != Array(key) }.prefix(limit).map(\.value)
            if values.count > 2 { change(&values) }
            Array(values.joined()).withUnsafeBytes { bytes in
                var start = 0
                let parts = values.map { value in
                    defer { start += value.count }
                    return UnsafeRawBufferPointer(rebasing: bytes[start..<start + value.count])
                }
                _ = clients.complete(0, .values(parts))
            }
        }
        return clients.findings
    }

    @Test func aWrongScanIsFound() throws {
        let good = try scan { _ in }
        #expect(good.checked > 50 && good.examples.isEmpty)
        #expect(try scan { $0.removeFirst() }.lost > 0)
        #expect(try scan { $0.remove(at: 1) }.lost > 0)
        #expect(try scan { $0.removeLast() }.lost > 0)
        #expect(try scan { $0.swapAt(1, 2) }.corrupt > 0)
        #expect(try scan { $0[1].append(0) }.corrupt > 0)
    }

    @Test func aKeyMayBeMissingOnlyAfterItsExpiry() {
        var ledger = KeyValueLedger(keys: 0..<2)
        for key in ledger.keys { ledger.acknowledge(key, version: ledger.issue(key)) }
        ledger.allowExpiry(0, from: 1)
        ledger.allowExpiry(1, from: .max)
        var findings = ReadFindings()
        for key in ledger.keys { _ = findings.judge(key, .missing, ledger, codec) }
        #expect(findings.checked == 2 && findings.lost == 1)
    }

    @Test func writesAtTheSameTimeMayEndInAnyOrder() {
        var ledger = KeyValueLedger(keys: 0..<1)
        for _ in 0..<4 { _ = ledger.issue(0) }
        ledger.acknowledge(0, version: 1)
        ledger.acknowledge(0, version: 3, oldest: 2)
        ledger.acknowledge(0, version: 2)
        #expect(ledger.judge(0, present: true, version: 1) == .lost)
        for version in 2...3 as ClosedRange<UInt32> {
            #expect(ledger.judge(0, present: true, version: version) == .expected)
        }
        #expect(ledger.judge(0, present: true, version: 4) == .corrupt)
        #expect(ledger.judge(0, present: true, version: 4, since: 2) == .expected)
        #expect(ledger.judge(0, present: true, version: 1, since: 2) == .lost)
        ledger.acknowledge(0, version: 4)
        #expect(ledger.judge(0, present: true, version: 3) == .lost)
    }
}
