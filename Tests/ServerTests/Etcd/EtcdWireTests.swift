// The hand-written codec of etcd's frequent messages against the generated one, and the checks of a transaction.
import Base
import Foundation
import GRPCCore
import KeyValue
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd

@Suite(.shared) struct EtcdWireTests {
    private typealias Operation = Etcdserverpb_RequestOp

    private func read(_ request: Etcdserverpb_TxnRequest) throws -> KeyTransaction {
        try TxnReader.read(RequestFields(try request.serializedBytes()), settings: EtcdSettings()).transaction
    }

    private func failure(_ steps: [Operation]) throws -> RPCError? {
        do {
            _ = try read(.init(then: [], else: steps))
            return nil
        } catch let error as RPCError {
            return error
        }
    }

    /// Lengths around those at which a varint grows.
    private func bytes(_ random: inout SeededRandom, atLeast least: Int = 0) -> [UInt8] {
        let count = max([0, 1, 100, 120, 16_370][random.below(5)] + random.below(2) * random.below(16), least)
        return [UInt8](repeating: UInt8(1 + random.below(255)), count: count)
    }

    private func number(_ random: inout SeededRandom) -> UInt64 { random.next() >> UInt64(1 + random.below(70)) }

    @Test func responsesHaveTheBytesOfGeneratedOnes() throws {
        var random = SeededRandom(seed: 41)
        for _ in 0..<200 {
            let records = (0..<random.below(4)).map { _ in
                KeyRecord(
                    key: bytes(&random), value: bytes(&random), modRevision: number(&random),
                    createRevision: number(&random), version: number(&random), lease: Int64(number(&random)) - 5)
            }
            let pairs = records.map { record in
                Mvccpb_KeyValue.with {
                    ($0.key, $0.value, $0.lease) = (Data(record.key), Data(record.value), record.lease)
                    ($0.modRevision, $0.createRevision) = (Int64(record.modRevision), Int64(record.createRevision))
                    $0.version = Int64(record.version)
                }
            }
            let header = EtcdResponseHeader(
                clusterID: random.next(), memberID: random.next(), revision: 2 + number(&random) / 2,
                term: number(&random))
            let hasMore = random.chance(1, in: 2)
            let result = StepResult.transaction(
                succeeded: hasMore,
                results: [
                    .range(RangePage(records: records, count: 300, next: hasMore ? [1] : nil)),
                    .transaction(succeeded: true, results: [.put(isWritten: true, previous: records.first)]),
                    .deleted(count: records.count, previous: records),
                ])
            var (range, put, delete) = (
                Etcdserverpb_RangeResponse(), Etcdserverpb_PutResponse(), Etcdserverpb_DeleteRangeResponse()
            )
            let revision = Int64(header.revision)
            (range.header.revision, put.header.revision, delete.header.revision) = (revision - 1, revision, revision)
            (range.kvs, range.count, range.more) = (pairs, 300, hasMore)
            if let first = pairs.first { put.prevKv = first }
            (delete.deleted, delete.prevKvs) = (Int64(pairs.count), pairs)
            var (nested, whole) = (Etcdserverpb_TxnResponse(), Etcdserverpb_TxnResponse())
            (nested.header, nested.succeeded) = (Etcdserverpb_ResponseHeader(), true)
            nested.responses = [.with { $0.responsePut = put }]
            whole.header = .with {
                ($0.clusterID, $0.memberID, $0.raftTerm) = (header.clusterID, header.memberID, header.term)
                $0.revision = revision
            }
            whole.succeeded = hasMore
            whole.responses = [
                .with { $0.responseRange = range }, .with { $0.responseTxn = nested },
                .with { $0.responseDeleteRange = delete },
            ]
            var writer = ProtobufWriter()
            writer.write(header)
            writer.write(result, endingAt: header.revision)
            let expected: [UInt8] = try whole.serializedBytes()
            #expect(writer.bytes == expected)
            #expect(writer.bytes.count <= result.responseBytes)
        }
    }

    @Test func generatedRequestsAreReadWithAllTheirFields() throws {
        var random = SeededRandom(seed: 42)
        for _ in 0..<200 {
            let (key, end, value) = (bytes(&random, atLeast: 1), bytes(&random, atLeast: 1), bytes(&random))
            let (low, lease) = (number(&random) / 4 + 1, Int64(bitPattern: random.next()))
            let (target, flag) = (random.below(5), random.chance(1, in: 2))
            var range = Etcdserverpb_RangeRequest()
            (range.key, range.rangeEnd, range.limit, range.revision) = (Data(key), Data(end), 7, Int64(low))
            (range.sortTarget, range.sortOrder) = (.allCases[target], flag ? .descend : .ascend)
            (range.keysOnly, range.minModRevision, range.maxCreateRevision) = (flag, Int64(low), Int64(low) + 1)
            var query = RangeQuery(.span(from: key, to: end), limit: 7, content: flag ? .keys : .records)
            (query.revision, query.countsAll, query.isDescending) = (low, true, flag)
            query.sortTarget = [.key, .version, .createRevision, .modRevision, .value][target]
            (query.modRevisions, query.createRevisions) = (low...UInt64.max, 0...low + 1)
            var put = Etcdserverpb_PutRequest()
            (put.key, put.value, put.lease, put.prevKv) = (Data(key), Data(value), lease, flag)
            var compare = Etcdserverpb_Compare()
            (compare.key, compare.rangeEnd) = (Data(key), Data([0]))
            (compare.result, compare.target) = (.allCases[target % 4], .allCases[target])
            let operands: [Etcdserverpb_Compare.OneOf_TargetUnion] = [
                .version(Int64(low)), .createRevision(Int64(low)), .modRevision(Int64(low)), .value(Data(value)),
                .lease(lease),
            ]
            compare.targetUnion = operands[target]
            let targets: [KeyComparison.Target] = [
                .version(low), .createRevision(low), .modRevision(low), .value(value), .lease(lease),
            ]
            let relations: [KeyComparison.Relation] = [.equal, .greater, .less, .notEqual]
            var request = Etcdserverpb_TxnRequest(
                then: [.nesting([.with { $0.requestRange = range }], else: [.deleting("a")])],
                else: [.with { $0.requestPut = put }])
            request.compare = [compare]
            let expected = KeyTransaction(
                if: [KeyComparison(.span(from: key, to: nil), relations[target % 4], targets[target])],
                then: [.transaction(KeyTransaction(then: [.range(query)], else: [.delete(.key([0x61]))]))],
                else: [.put(KeyPut(key: key, value: value, lease: lease, returnsPrevious: flag))])
            #expect(try read(request) == expected)
        }
    }

    @Test func unknownFieldsAreSkippedAndBrokenOnesRefused() throws {
        let key: [UInt8] = [0x0A, 1, 0x61]
        let unknown: [[UInt8]] = [
            [0x78, 0x80, 1], [0x7A, 1, 9], [0x7D, 1, 2, 3, 4], [0x79, 1, 2, 3, 4, 5, 6, 7, 8],
        ]
        for field in unknown {
            #expect(try KeyPut(RequestFields(field + key)) == KeyPut(key: [0x61], value: []))
            #expect(throws: EtcdError.malformed) { try KeyPut(RequestFields(key + field.dropLast())) }
        }
        let endless = [UInt8](repeating: 0xFF, count: 9)
        let broken: [[UInt8]] = [
            [0, 0], [0x7B], [0x10, 1], [0x1A, 0], [0x12] + endless + [1], [0x18] + endless + endless,
        ]
        for field in broken { #expect(throws: EtcdError.malformed) { try KeyPut(RequestFields(key + field)) } }
    }

    @Test func oddOperandsCompareAsInEtcd() throws {
        func comparison(_ result: Etcdserverpb_Compare.CompareResult, version: Int64) throws -> KeyComparison? {
            var request = Etcdserverpb_TxnRequest()
            request.compare = [.with { ($0.key, $0.result, $0.version) = (Data([1]), result, version) }]
            if version > 0 { request.compare[0].target = .mod }
            return try read(request).comparisons.first
        }
        #expect(try comparison(.greater, version: -1) == KeyComparison(.key([1]), .less, .version(.max)))
        #expect(try comparison(.equal, version: -1) == KeyComparison(.key([1]), .less, .version(0)))
        #expect(try comparison(.equal, version: 5) == KeyComparison(.key([1]), .equal, .modRevision(0)))
    }

    @Test func aBranchWritesAKeyOnce() throws {
        let refused: [[Operation]] = [
            [.putting("a"), .putting("a")], [.putting("b"), .deleting("a", "c")], [.deleting("a"), .putting("a")],
            [.nesting([], else: [.putting("a")]), .putting("a")], [.nesting([.putting("a"), .putting("a")])],
            [.nesting([.deleting("a")]), .nesting([.putting("a")])], [.nesting([.putting("a")]), .deleting("a")],
        ]
        for steps in refused { #expect(try failure(steps) == EtcdError.duplicateKey) }
        let allowed: [[Operation]] = [
            [.deleting("a", "c"), .deleting("b", "d"), .putting("d")], [.deleting("c", "a"), .putting("b")],
            [.nesting([.putting("a")], else: [.putting("a")])], [.nesting([.putting("a")], else: [.deleting("a")])],
        ]
        for steps in allowed { #expect(try failure(steps) == nil) }
    }

    @Test func mergedDeletionsCoverExactlyTheirKeys() throws {
        var random = SeededRandom(seed: 43)
        for _ in 0..<500 {
            let spans = (0..<6).map { _ in (10 + random.below(30), random.below(8)) }.map { $0..<$0 + $1 }
            let key = 10 + random.below(40)
            let steps = spans.map { Operation.deleting("\($0.lowerBound)", "\($0.upperBound)") } + [.putting("\(key)")]
            #expect(try failure(steps) == (spans.contains { $0.contains(key) } ? EtcdError.duplicateKey : nil))
        }
    }

    @Test func longAndDeepTransactionsAreRefused() throws {
        func reads(_ count: Int) -> [Operation] { Array(repeating: .reading("a"), count: count) }
        func nested(depth: Int) -> [Operation] { (1..<depth).reduce(reads(1)) { inner, _ in [.nesting(inner)] } }
        let wide = Operation.nesting(reads(42), else: reads(42))
        let wider = Operation.nesting(Array(repeating: wide, count: 42))
        for steps in [reads(128), [.nesting(reads(127))], nested(depth: 16), [wider]] {
            #expect(try failure(steps) == nil)
        }
        for steps in [reads(129), [.nesting(reads(128))], nested(depth: 17), Array(repeating: wider, count: 5)] {
            #expect(try failure(steps) == EtcdError.tooManyOperations)
        }
        #expect(try failure([Operation()]) == EtcdError.keyNotFound)
    }
}
