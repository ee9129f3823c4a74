// Tests `LoadGen peers` without the other systems: the protocols against bytes as the real programs write them, the
// load against a fake server, and the children's command lines.
import ArgumentParser
import Foundation
import LabKit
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

private func request(_ workload: some ClosedLoopWorkload, client: Int = 0) -> String {
    withUnsafeTemporaryAllocation(byteCount: workload.requestBytesMax, alignment: 16) { buffer in
        let count = workload.compose(client, into: buffer)
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}

private func bulk(_ text: String, _ use: (RESPReply) -> Bool) -> Bool {
    Array(text.utf8).withUnsafeBytes { use(RESPReply(kind: .bulk, payload: $0, byteCount: $0.count)) }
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

    /// Keys and values reach etcd as Base64 in JSON, and come back as the bytes that the readers check.
    @Test func etcdGetsTheSameKeysAndValues() throws {
        let codec = KeyValueCodec(seed: 3, valueBytes: 64)
        var writer = HTTPWorkload(KeyValueWriter(codec: codec, keys: 0..<1, clients: 0..<1, seed: 1), driver: .etcd)
        writer.begin(0)
        let put = request(writer)
        #expect(put.hasPrefix("POST /v3/kv/put HTTP/1.1\r\n"))
        let body = try #require(put.range(of: "\r\n\r\n").map { put[$0.upperBound...] })
        #expect(put.contains("Content-Length: \(body.utf8.count)\r\n"))
        let fields = try #require(try JSONSerialization.jsonObject(with: Data(body.utf8)) as? [String: String])
        #expect(fields["key"].flatMap { Data(base64Encoded: $0) } == Data(codec.keyText(0).utf8))
        let value = try #require(fields["value"])
        #expect(bulk("{\"header\":{\"revision\":\"2\"}}") { writer.complete(0, $0) })

        let inner = KeyValueReader(codec: codec, ledger: writer.inner.ledger, clients: 0..<1, seed: 1)
        var reader = HTTPWorkload(inner, driver: .etcd)
        reader.begin(0)
        #expect(request(reader).hasPrefix("POST /v3/kv/range HTTP/1.1\r\n"))
        #expect(bulk("{\"kvs\":[{\"key\":\"a\",\"value\":\"\(value)\"}],\"count\":\"1\"}") { reader.complete(0, $0) })
        #expect(reader.inner.findings.checked == 1 && reader.inner.findings.examples.isEmpty)
        #expect(bulk("{\"kvs\":[{\"key\":\"a\",\"value\":\"AAAA\"}],\"count\":\"1\"}") { reader.complete(0, $0) })
        #expect(reader.inner.findings.corrupt == 1)
    }

    @Test func strataGetsTheSameKeysAndValuesByHTTP() {
        let codec = KeyValueCodec(seed: 3, valueBytes: 64)
        let key = Data(codec.keyText(0).utf8).base64EncodedString()
        var bytes = [UInt8](repeating: 0, count: codec.valueBytes)
        bytes.withUnsafeMutableBytes { codec.writeValue(key: 0, version: 1, into: $0) }
        let value = Data(bytes).base64EncodedString()
        var writer = HTTPWorkload(KeyValueWriter(codec: codec, keys: 0..<1, clients: 0..<1, seed: 1), driver: .strata)
        writer.begin(0)
        #expect(request(writer).hasPrefix("POST /set "))
        #expect(request(writer).hasSuffix("{\"keyBase64\":\"\(key)\",\"valueBase64\":\"\(value)\"}"))
        #expect(bulk("{\"success\":true,\"index\":1}") { writer.complete(0, $0) })

        let inner = KeyValueReader(codec: codec, ledger: writer.inner.ledger, clients: 0..<1, seed: 1)
        var reader = HTTPWorkload(inner, driver: .strata)
        reader.begin(0)
        #expect(request(reader).hasPrefix("POST /get ") && request(reader).hasSuffix("{\"keyBase64\":\"\(key)\"}"))
        #expect(bulk("{\"key\":\"a\",\"valueBase64\":\"\(value)\",\"found\":true}") { reader.complete(0, $0) })
        #expect(reader.inner.findings.checked == 1 && reader.inner.findings.examples.isEmpty)
        let isAccepted = bulk("{\"key\":\"a\",\"found\":false}") { reader.complete(0, $0) }
        #expect(!isAccepted)
    }

    /// Each new connection sends CONNECT once.
    @Test func natsIsGreetedBeforeTheFirstRecord() {
        var workload = RepeatedRequest([.nats("events", client: 7, [65, 66])], firstClient: 7)
        let record = "PUB events _INBOX.7 2\r\nAB\r\n"
        workload.begin(7)
        #expect(request(workload, client: 7).hasPrefix("CONNECT ") && request(workload, client: 7).hasSuffix(record))
        workload.begin(7)
        #expect(request(workload, client: 7) == record)
        workload.abandon(7, mayBeApplied: true)
        workload.begin(7)
        #expect(request(workload, client: 7).hasPrefix("CONNECT "))
    }

    @Test func versionsOfNATSThatSync() {
        #expect(PeerServers.syncsNATS(version: "nats-server: v2.10.7") && PeerServers.syncsNATS(version: "v3.0"))
        #expect(!PeerServers.syncsNATS(version: "nats-server: v2.9.10") && !PeerServers.syncsNATS(version: "unknown"))
    }
}

@Suite(.shared) struct PeerLoadTests {
    private func load(_ servers: SimulatedServers) -> PeerLoad {
        var load = PeerLoad(warmupSeconds: 0.05, windowSeconds: 0.125)
        load.host = servers
        return load
    }

    private func target(_ servers: SimulatedServers) -> PeerLoad.Servers {
        PeerLoad.Servers(address: servers.endpoints[0], processes: [])
    }

    /// Each of 64 clients gets an answer every 10 ms: 13 in the window.
    @Test func figuresOfAKeyValueServer() throws {
        let servers = try SimulatedServers()
        let figures = try load(servers).keyValue(target(servers), by: RESPDriver(), seed: 5)
        #expect(figures.flatMap { [$0.rate, $0.p99Milliseconds] } == [6656, 10, 6656, 10])
    }

    /// Ends as the closed loop does after an UNKNOWN reply or a broken connection: with a count, but no message.
    private struct UnknownOutcomeDriver: KeyValueDriver {
        var count: UInt64 = 1

        func run<Workload: ClosedLoopWorkload>(
            _ plan: ClosedLoopPlan, _ workload: Workload
        ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
            var outcome = ClosedLoopOutcome(workload: workload)
            outcome.counts.unknown = count
            return outcome
        }
    }

    @Test func unknownOutcomesFail() throws {
        let server = try SimulatedServers()
        #expect(throws: LoadGenError.failed("an operation ended with an UNKNOWN reply or a broken connection")) {
            try load(server).keyValue(target(server), by: UnknownOutcomeDriver(), seed: 5)
        }
    }

    @Test func aLoadWithoutAcknowledgedWritesFails() throws {
        let server = try SimulatedServers()
        #expect(throws: LoadGenError.failed("too few writes were acknowledged to measure reads")) {
            try load(server).keyValue(target(server), by: UnknownOutcomeDriver(count: 0), seed: 5)
        }
    }

    /// A server that answers wrongly must not get a result, however fast it is.
    @Test func lostWritesAndErrorsFail() throws {
        let liar = try SimulatedServers { $0.command == "SET" ? .lose : .honest }
        #expect(throws: LoadGenError.self) { try load(liar).keyValue(target(liar), by: RESPDriver(), seed: 5) }
        let refuser = try SimulatedServers { _ in .text("-ERR full\r\n") }
        #expect(throws: LoadGenError.failed("ERR full")) {
            try load(refuser).append(target(refuser)) { _ in .redisAppend("events", record: [1, 2]) }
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
                let budget = plan.memtables * plan.memtableBytes + (plan.cacheBytes ?? 0)
                #expect(budget == size.budgetBytes && plan.writes == 10 * budget / (plan.keyBytes + plan.valueBytes))
            } else {
                #expect(plan.writes == (group.isSynced ? 10 : 1000 * group.times), "\(group.name)")
            }
            #expect(Set(group.counted).isSubset(of: group.verbs))
        }
        for pair in DiskPair.all {
            let line = pair.arguments(.quick, folder: "/data", seed: 7)
            try #require(try LoadGenCommand.parseSubcommand(line) as? DiskCommand).check()
        }
    }

    @Test func figuresOfOtherPrograms() {
        let fio = "note\n{\"jobs\":[{\"read\":{\"iops\":2.5,\"x\":1},\"write\":{\"iops\":10}}]}\n"
        #expect(DiskPair.rate(fio: fio) == 12.5 && DiskPair.rate(fio: "fio: no space") == nil)
        let stalls = "fillseq : 1\nMax: 7\noverwrite : 1\nMin: 4  Median: 4.0000  Max: 19154\nP99.9: 3 P99.99: 500\n"
        #expect(StorageGroup.milliseconds("Max", in: stalls) == 19.154)
        #expect(StorageGroup.milliseconds("P99.99", in: stalls) == 0.5)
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
        #expect(LoadFigures.isGeneratorLimit(.init(servers: 0.4, generator: 0.55), threads: 1, processors: 1))
    }
}
