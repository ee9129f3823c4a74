// What values and records contain: how well they compress, how a file fills them, and that damage is still found.
import ArgumentParser
import Base
import Foundation
import Records
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct PayloadTests {
    private static let text: [UInt8] = Array((0..<400).map { "order \($0);" }.joined().utf8)
    private static let payloads: [Payload] = [
        .random, .compressible(0.5), .compressible(1), .file(name: "long", bytes: text),
        .file(name: "short", bytes: [1, 2, 3]),
    ]

    private func value(_ codec: KeyValueCodec, key: UInt32 = 5) -> [UInt8] {
        var value = [UInt8](repeating: 0xAA, count: codec.valueBytes)
        value.withUnsafeMutableBytes { codec.writeValue(key: key, version: 2, into: $0) }
        return value
    }

    private func records(_ payload: Payload, bytes: ClosedRange<Int>, keys: Int = 0) -> IngestCodec {
        var shape = BatchShape(recordBytes: bytes, records: 20)
        (shape.payload, shape.keys) = (payload, keys)
        return IngestCodec(seed: 3, log: 0, shape: shape, timestamp: 1)
    }

    private func plan(_ words: [String]) throws -> SuitePlan {
        let command = try #require(try LoadGenCommand.parseSubcommand(["run"] + words) as? any LabCommand)
        var plan = try command.options.plan(command.kind, command: words)
        try command.adjust(&plan)
        return plan
    }

    /// Several batches are compressed together, so they must not repeat each other.
    @Test(arguments: [RecordCodec.zstd, .lz4, .gzip], [0, 0.25, 0.5, 0.9])
    func aCompressorSavesWhatWasAskedFor(compressor: RecordCodec, share: Double) {
        let keys = KeyValueCodec(seed: 7, sizes: 1000...1000, payload: .compressible(share))
        let topic = records(.compressible(share), bytes: 1000...1000)
        for bytes in [(0..<100).flatMap { value(keys, key: $0) }, (0..<5).flatMap(topic.encode)] {
            let saved = 1 - Double((compressor.compressed(bytes) ?? bytes).count) / Double(bytes.count)
            #expect(abs(saved - share) < 0.03)
        }
    }

    @Test func theUsualValuesAreRandomWords() {
        var random = SeededRandom(seed: 7, stream: 5 << 32 | 2)
        let words = [2 << 32 | 5, random.next(), random.next()].flatMap { word in
            (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
        }
        #expect(value(KeyValueCodec(seed: 7, valueBytes: 21)) == Array(words[..<21]))
    }

    @Test(arguments: payloads, [8, 9, 61])
    func eachChangedByteOfAValueIsFound(payload: Payload, size: Int) {
        let codec = KeyValueCodec(seed: 7, sizes: size...size, payload: payload)
        func version(_ bytes: [UInt8]) -> UInt32? { bytes.withUnsafeBytes { codec.version(of: 5, in: $0) } }
        #expect(version(value(codec)) == 2)
        for place in 0..<size {
            var damaged = value(codec)
            damaged[place] ^= 1
            #expect(version(damaged) != 2)
        }
    }

    @Test(arguments: payloads) func recordsAreRecognisedAndDamageIsFound(payload: Payload) throws {
        let codec = records(payload, bytes: 20...90, keys: 4)
        let batch = try #require(try RecordBatchView.batches(in: codec.encode(9)).first)
        #expect(codec.number(of: batch) == 9)
        var reader = try batch.readerWithoutHeaders()
        for draw in codec.draws(9) {
            var record = try #require(try reader.next())
            #expect(codec.matches(record, draw, of: 9))
            var value = try #require(record.value)
            value[value.endIndex - 1] ^= 1
            record.value = value
            #expect(!codec.matches(record, draw, of: 9))
        }
    }

    @Test func valuesAreTheFileOrChunksOfIt() {
        func filled(_ size: Int, key: UInt32 = 5) -> [UInt8] {
            let codec = KeyValueCodec(seed: 7, sizes: size...size, payload: .file(name: "f", bytes: Self.text))
            return Array(value(codec, key: key).dropFirst(8))
        }
        #expect(filled(Self.text.count) == Array(Self.text.dropFirst(8)))
        #expect(filled(2 * Self.text.count) == Array((Self.text + Self.text).dropFirst(8)))
        let chunks = (0..<20).map { filled(100, key: $0) }
        #expect(chunks.allSatisfy { Self.text.firstRange(of: $0) != nil } && Set(chunks).count > 15)
    }

    @Test func whatCompressesNeedsLessOfTheDisk() throws {
        func fits(_ percent: String) throws -> Bool {
            let load = "produce --rate 1k --duration 9 --record-size 1000 --compression zstd --nodes 1"
            let suite = try plan(load.split(separator: " ").map(String.init) + ["--compressibility", percent])
            return (try? suite.workload?.checkSpace(in: suite, freeBytes: 2e6)) != nil
        }
        #expect(try fits("90") && !fits("50"))
    }

    @Test func theOptionsChooseThePayloadAndAFileItsSize() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        // A text reader would take this beginning for UTF-16.
        let (path, bytes) = (folder.path + "/p", [0xFF, 0xFE] + Self.text)
        try Data(bytes).write(to: URL(fileURLWithPath: path))
        let keys = try plan(["kv_a", "--payload-file", path])
        #expect(keys.workload?.payload == .file(name: "p", bytes: bytes) && keys.valueBytes == bytes.count)
        #expect(try plan(["kv_a", "--payload-file", path, "--value-size", "64"]).valueSizes == 64...64)
        #expect(try plan(["produce", "--payload-file", path]).workload?.shape.meanRecordBytes == bytes.count)
        let topic = try plan(["produce", "--compressibility", "75%"])
        #expect(topic.workload?.shape.payload == .compressible(0.75))
        #expect(topic.workload?.text(in: topic).contains("\ncompressibility: 75%\n") == true)
        #expect(try plan(["kv_a"]).workload?.payload == nil && plan(["produce"]).workload?.shape.payload == nil)

        for (name, size) in [("empty", 0), ("tiny", 3)] {
            try Data(count: size).write(to: URL(fileURLWithPath: "\(folder.path)/\(name)"))
        }
        let files = ["/empty", "/tiny", "/missing", ""].map { ["kv_a", "--payload-file", folder.path + $0] }
        let shares = ["101", "-1", "0.5", "nan", "half"].map { ["kv_a", "--compressibility=" + $0] }
        let others = [["kv_a", "--payload-file", path], ["skiplist"], ["transact"]].map { $0 + ["--compressibility=5"] }
        for words in files + shares + others { #expect(throws: (any Error).self, "\(words)") { try plan(words) } }
    }
}
