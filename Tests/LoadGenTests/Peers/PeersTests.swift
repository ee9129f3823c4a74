// Tests `LoadGen peers` without the other systems: the protocols against bytes as the real programs write them, the
// loads of both sides, and the children's command lines.
import ArgumentParser
import Foundation
import LabKit
import Storage
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands
@testable import StorageLab

private func parse(_ text: String) -> RESPParse {
    // The reply's payload points into the bytes, so they stay for the length of the test.
    let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: text.utf8.count, alignment: 1)
    bytes.copyBytes(from: text.utf8)
    let all = UnsafeRawBufferPointer(bytes)
    return text.hasPrefix("H") ? HTTPReplyParser.parse(all) : NATSReplyParser.parse(all)
}

@Suite(.shared) struct PeerProtocolTests {
    /// A reply is found only when its last byte is there, and says how long it is.
    @Test(arguments: [
        (
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 4\r\n\r\n{ {}", RESPReply.Kind.bulk,
            "{ {}"
        ),
        ("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 2\r\n\r\nno", .error, "no"),
        ("INFO {\"server\":1}\r\nPING\r\nMSG _INBOX.3 1 9\r\n{\"seq\":1}\r\n", .bulk, "{\"seq\":1}"),
        ("MSG _INBOX.3 1 12\r\n{\"error\":{}}\r\n", .error, "{\"error\":{}}"),
        ("INFO {}\r\n-ERR 'Unknown'\r\n", .error, "-ERR 'Unknown'"),
    ]) func repliesOfPeers(text: String, kind: RESPReply.Kind, payload: String) {
        for count in 1..<text.utf8.count {
            guard case .incomplete = parse(String(decoding: text.utf8.prefix(count), as: UTF8.self)) else {
                Issue.record("\(count) bytes are not a whole reply")
                return
            }
        }
        guard case .reply(let reply) = parse(text + "rest") else {
            Issue.record("no reply in \(text)")
            return
        }
        #expect(reply.kind == kind && reply.byteCount == text.utf8.count)
        #expect(String(decoding: reply.payload, as: UTF8.self) == payload)
    }

    @Test func whatIsNoReplyIsSaid() {
        for text in [
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "MSG _INBOX.3 1 x\r\n", "INFO {}\r\nQ\r\n",
        ] {
            guard case .malformed = parse(text) else {
                Issue.record("taken for a reply: \(text)")
                return
            }
        }
    }

    @Test func versionsOfNATSThatSync() {
        #expect(PeerServers.syncsNATS(version: "nats-server: v2.10.7") && PeerServers.syncsNATS(version: "v3.0"))
        #expect(!PeerServers.syncsNATS(version: "nats-server: v2.9.10") && !PeerServers.syncsNATS(version: "unknown"))
    }
}

@Suite(.shared) struct PeerRunsTests {
    private let runs = PeerRuns(loadgen: "", warmupSeconds: 0.05, windowSeconds: 0.125)

    private func plan(_ command: SampleCommand) throws -> SuitePlan {
        let run = try #require(try LoadGenCommand.parseSubcommand(command.arguments) as? RunCommand)
        var plan = try run.options.plan(.run, command: [])
        try run.adjust(&plan)
        return plan
    }

    /// Only the servers, and the protocol that the pair's name states, differ between the sides.
    @Test(arguments: ServerPair.keyValue + ServerPair.log) func bothSidesGetTheSameLoad(pair: ServerPair) throws {
        let address = try SocketAddress(parsing: "127.0.0.1:1")
        for place in pair.operations.indices {
            let peer = try plan(
                runs.command(pair, place, on: PeerRuns.options(ofPeer: pair, at: address, processes: [1])))
            let strata = try plan(runs.command(pair, place, on: PeerRuns.options(ofStrata: pair, server: "/bin/sh")))
            #expect(strata.nodes == pair.nodes && strata.serverArguments.isEmpty)
            #expect(strata.isReadBack == (pair.work != .log))
            for plan in [peer, strata] {
                #expect(plan.clients == 64 && plan.warmupSeconds == 0.05 && plan.writeSeconds == 0.125)
            }
            var (first, second) = (try #require(peer.workload), try #require(strata.workload))
            (first.wireProtocol, second.wireProtocol) = (nil, nil)
            if pair.work == .log {
                #expect(second.requests == .append(recordBytes: 100, stream: nil))
                #expect(second.connections == (place == 0 ? 64 : 1))
                second.requests = .append(recordBytes: 100, stream: PeerServers.stream)
            }
            #expect(first == second && peer.valueSizes == strata.valueSizes)
        }
    }

    /// A server that refuses work or answers wrongly must not get a result, however fast it is.
    @Test func errorsAndWrongDataFail() throws {
        let warning = Check("steady_rate", passed: false, detail: "falls", voidsRun: false)
        try PeerRuns.requireCorrect([warning, Check("kv_write_outcomes", passed: true, detail: "")])
        for check in [
            Check("kv_write_outcomes", passed: false, detail: "1 unknown"),
            Check("kv_read_values", passed: false, detail: "1 lost", isAboutData: true),
        ] {
            #expect(throws: LoadGenError.failed("\(check.check): \(check.detail)")) {
                try PeerRuns.requireCorrect([warning, check])
            }
        }
    }
}

@Suite(.shared) struct PeersCommandTests {
    @Test func whatCannotWorkIsRefused() throws {
        for line in [
            ["kv", "--blocks", "1"], ["storage", "--num", "10"], ["storage", "--db-bench", "/none"],
            ["io", "--seconds", "0"], ["storage", "--memory-budget", "1000"], ["kv", "--loadgen", "/none"],
        ] {
            let command = try PeersCommand.parse(line)
            #expect(throws: LoadGenError.self, "\(line)") { try command.check() }
        }
        try PeersCommand.parse(["all", "--rounds", "6", "--quick"]).check()
        #expect(throws: (any Error).self) { try PeersCommand.parse(["kafka"]) }
    }

    @Test func theChildrenAreCommandsOfLoadGen() throws {
        let size = StorageGroup.Size(keys: 1000, syncedWrites: 10, cacheBytes: 1 << 20)
        for group in StorageGroup.all {
            let line = group.arguments(size, isStrata: true, folder: "/data", seed: 7)
            let command = try #require(
                try LoadGenCommand.parseSubcommand(StorageCommand.normalise(line)) as? StorageCommand)
            let plan = try command.plan()
            if group.isLarge {
                let budget = plan.store.lsm.memoryBudgetBytes
                #expect(budget == size.budgetBytes && plan.writes == 10 * budget / (plan.keyBytes + plan.valueBytes))
            } else {
                #expect(plan.writes == (group.isSynced ? 10 : 1000 * group.times), "\(group.name)")
            }
            #expect(Set(group.counted).isSubset(of: group.verbs))
        }
        for pair in DiskPair.all {
            let line = pair.command(.quick, loadgen: "").arguments(folder: "/data", seed: 7)
            try #require(try LoadGenCommand.parseSubcommand(line) as? DiskCommand).check()
        }
    }

    @Test func figuresOfOtherPrograms() {
        let fio = "note\n{\"jobs\":[{\"read\":{\"iops\":2.5,\"x\":1},\"write\":{\"iops\":10}}]}\n"
        #expect(DiskPair.rate(fio: fio) == 12.5 && DiskPair.rate(fio: "fio: no space") == nil)
        let stalls = "fillseq : 1\nMax: 7\noverwrite : 1\nMin: 4  Median: 4.0000  Max: 19154\nP99.9: 3 P99.99: 500\n"
        #expect(DBBench.rates(in: "fillseq  :  125.000 micros/op 8000 ops/sec\nMax: 7\n").map(\.rate) == [8000])
        #expect(DBBench.milliseconds("Max", in: stalls) == 19.154)
        #expect(DBBench.milliseconds("P99.99", in: stalls) == 0.5)
    }

    @Test func ratesOfOtherGenerators() {
        let h2load = "finished in 1.10s, 8123.50 req/s, 1MB/s\nrequests: 9 succeeded, 0 failed\ntraffic: 1MB "
        #expect(GeneratorCheck.rate(in: h2load + "(900) data") == 8123.5)
        #expect(GeneratorCheck.rate(in: h2load + "(0) data") == nil)
        #expect(GeneratorCheck.rate(in: "\"test\",\"rps\"\n\"SET\",\"41000.25\",\"1.2\"\n") == 41000.25)
        #expect(GeneratorCheck.rate(in: "Requests/sec:   2592.10\n") == 2592.1)
        #expect(GeneratorCheck.rate(in: "Non-2xx or 3xx responses: 4\nRequests/sec:   2592.10\n") == nil)
    }

    private func row(_ name: String, _ quantity: Quantity, _ peer: Double, _ strata: Double) -> ComparisonRow {
        ComparisonRow(
            row: name, quantity: quantity, baselineSide: "peer", otherSide: "Strata", baseline: peer, other: strata,
            ratio: strata / peer, verdict: .none, samples: .init())
    }

    @Test func aGeneratorThatIsTooSlowFailsTheCheck() throws {
        try GeneratorCheck.judge([row("get", .rate, 100, 86), row("put", .rate, 100, 130)])
        #expect(throws: LoadGenError.self) { try GeneratorCheck.judge([row("get", .rate, 100, 84)]) }
    }

    /// For the peer the generator needs half a processor, for Strata 95 % of one.
    @Test func aRowSaysWhenTheGeneratorWasTheLimit() {
        var rows = [
            row("get", .rate, 50_000, 95_000), row("get server CPU", .cost, 20, 5),
            row("get generator CPU", .cost, 10, 10),
        ]
        #expect(ServerPair.markGeneratorLimits(in: &rows, threads: 2, processors: 4).isEmpty)
        #expect(ServerPair.markGeneratorLimits(in: &rows, threads: 1, processors: 2).count == 1)
        #expect(rows.map(\.generatorLimited) == [["Strata"], nil, nil])
        #expect(ServerPair.isGeneratorLimit((servers: 0.4, generator: 0.55), threads: 1, processors: 1))
    }
}
