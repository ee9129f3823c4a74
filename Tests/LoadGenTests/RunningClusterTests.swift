// Unit tests for using an external cluster: leader lookup, cleanup of a run's topics and keys, and live metrics.
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct RunningClusterUnitTests {
    @Test func theLeaderStandsInTheAnswerToINFO() {
        let answer = "# Replication\r\nleader:node2\r\nleader_address:127.0.0.1:7002\r\n# Health\r\n"
        #expect(RunningCluster.leader(in: answer) == "127.0.0.1:7002")
        #expect(RunningCluster.leader(in: "leader_address:\r\n") == nil)
        #expect(RunningCluster.leader(in: "redis_version:7.0.15\r\n") == nil)
    }

    @Test func onlyTopicsOfRunsAreTakenForSuch() {
        #expect(Footprint.tag(ofTopic: "loadgen-00c0ffee") == "00c0ffee")
        for name in ["loadgen-", "loadgen-results1", "loadgen-00C0FFEE", "loadgen-00c0ffee0", "ingest-00c0ffee"] {
            #expect(Footprint.tag(ofTopic: name) == nil)
        }
    }

    @Test func keysOfARunAreReadBack() throws {
        var keys = OwnedData(written: 200_000)
        keys.offeredEnd += 5000
        #expect(OwnedData(keys.text(heartbeats: 7), tag: "00c0ffee") == keys)
        keys.meeting = "monday morning"
        #expect(OwnedData(keys.text(heartbeats: 7), tag: "00c0ffee") == keys)
        #expect(keys.ranges.map(\.count) == [200_000, 5000])
        #expect(OwnedData().ranges.isEmpty)
        for text in ["", "1 2", "1 2 3", "1 x 16777216", "1 4294967295 16777216"] {
            #expect(OwnedData(text, tag: "00c0ffee") == nil)
        }
    }

    @Test func aRecordNamesItsTopicsAndGroups() {
        var data = OwnedData()
        (data.topics, data.groups) = (["run-00c0ffee": 3, "ingest-00c0ffee": 1], ["groups-00c0ffee"])
        (data.keyBytes, data.hasNamedKeys) = (300, true)
        #expect(OwnedData(data.text(heartbeats: 7), tag: "00c0ffee") == data)
        #expect(data.topicNames == ["ingest-00c0ffee", "run-00c0ffee", "t1-run-00c0ffee", "t2-run-00c0ffee"])
        #expect(OwnedData(data.text(heartbeats: 7), tag: "20270105") == nil)
    }

    @Test(arguments: [
        "load", "/", "1/topic:orders:1", "1/group:billing", "1/topic:a-00c0ffee:-1", "1/topic:a-00c0ffee:9999999999",
    ])
    func aTextThatNoRunWroteIsNoRecord(firstWord: String) {
        #expect(OwnedData("1 0 16777216", tag: "00c0ffee") == OwnedData())
        #expect(OwnedData(firstWord + " 0 16777216", tag: "00c0ffee") == nil)
    }

    @Test func everyKeyIsDeletedOnce() throws {
        var removal = KeyRemoval(tag: 0xC0FFEE, pending: [0..<2500, 7000..<7001])
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: removal.scratchBytes, alignment: 1)
        defer { buffer.deallocate() }
        var keys: [String] = []
        while !removal.isExhausted {
            _ = removal.begin(3, due: 1)
            guard case .delete(let bytes, let keyBytes) = removal.request(3, in: buffer) else {
                throw LoadGenError.failed("not a deletion")
            }
            var request = [UInt8](repeating: 0, count: 2 * bytes.count + RESPRequest.overheadBytes)
            let count = request.withUnsafeMutableBytes { RESPRequest.delete(bytes, of: keyBytes, into: $0) }
            let words = try #require(RESPRequest.parse(Array(request[..<count]))).words
            #expect(words[0] == Array("DEL".utf8))
            keys += words.dropFirst().map { String(decoding: $0, as: UTF8.self) }
        }
        #expect(keys.count == 2501 && Set(keys).count == 2501)
        #expect(keys.contains("00c0ffee000009c3") && keys.contains("00c0ffee00001b58"))
    }

    @Test func remoteWriteSortsItsLabels() throws {
        var metrics = LiveMetrics()
        #expect(metrics.text.isEmpty)
        metrics.identity = RunIdentity(
            host: "here", backend: "uring", allocator: "arena", durability: "quorum-fsync", topology: "external",
            engine: "lsm", transport: "tcp")
        metrics.begin("kv_write", loop: .open)
        var latencies = LatencyHistogram(.coarse)
        latencies.record(1_500_000)
        metrics.add(OperationCounts(ok: 1), latencies, duePerSecond: 250, to: "kv_write")
        #expect(metrics.samples.filter { $0.name == "loadgen_due_operations_per_second" }.map(\.value) == [250])
        metrics.begin("kv_read", loop: nil)
        #expect(metrics.text.contains("outcome=\"ok\"} 1\n"))
        #expect(metrics.samples.count > 20)
        for sample in metrics.samples {
            let names = RemoteWrite.labels(of: sample).map(\.key)
            #expect(names == names.sorted() && Set(names).isSuperset(of: ["__name__", "job", "instance", "scenario"]))
        }
        metrics.generator = "00c0ffee"
        #expect(metrics.samples.allSatisfy { $0.labels["generator"] == "00c0ffee" })
        let results = metrics.samples(of: "# HELP a b\n" + #"a{load="x \"y\", \\n} z\n",empty="",op="put"} 1.5"#)
        #expect(results.map(\.labels) == [["load": "x \"y\", \\n} z\n", "op": "put", "generator": "00c0ffee"]])
        #expect(results.map(\.value) == [1.5])
    }

    @Test func aHeartbeatTellsTheSizeOfTheKeys() {
        var keys = OwnedData(written: 9)
        keys.keyBytes = 300
        #expect(OwnedData(keys.text(heartbeats: 1), tag: "00c0ffee") == keys)
        #expect(OwnedData("1/99999999 9 16777216", tag: "00c0ffee") == nil)
    }
}
