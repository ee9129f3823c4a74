// Tests the encoding of requests and answers, and what is known of a request before it runs.
import SuiteTraits
import Testing

@testable import KeyValue

private func request(_ steps: TransactionStep...) -> KeyspaceRequest { .transaction(KeyTransaction(then: steps)) }

private func nested(depth: Int) -> KeyspaceRequest {
    var transaction = KeyTransaction(then: [])
    for _ in 1..<depth { transaction = KeyTransaction(then: [], else: [.transaction(transaction)]) }
    return .transaction(transaction)
}

@Suite(.shared) struct KeyspaceCodingTests {
    private static let requests: [KeyspaceRequest] = {
        var query = RangeQuery(.span(from: [1], to: [2]), limit: .max, content: .keys)
        (query.revision, query.countsAll, query.sortTarget, query.isDescending) = (.max, true, .value, true)
        (query.modRevisions, query.createRevisions) = ((1 << 63)...(1 << 63), 3...4)
        let targets: [KeyComparison.Target] = [
            .value([1]), .modRevision(1), .createRevision(2), .version(3), .lease(.min), .lastChange(.max),
        ]
        let steps: [TransactionStep] = [
            .range(query), .range(RangeQuery(.all)), .putting("a", "b", .after(milliseconds: -1)),
            .putting("a", "b", .at(unixMilliseconds: .max), if: .value([1])), .putting("a", "", if: .absent),
            .put(
                KeyPut(key: [1], value: nil, expiry: .unchanged, lease: nil, condition: .present, returnsPrevious: true)
            ),
            .delete(.key([1]), ifValue: [], returnsPrevious: true), .deleteAll, .increment(key: [1], by: .min),
            .incrementDecimal(key: [1], by: [2]), .append(key: [1], suffix: [2]), .anyKey(seed: 9),
            .overwrite(key: [1], offset: 300, bytes: [2]), .expire(key: [1], .never, if: [.hasOne, .becomesLater]),
            .copy(from: [1], to: [2], replaces: true, deletesSource: false),
            .transaction(KeyTransaction(then: [.deleteAll], seesEarlierSteps: true)),
        ]
        let comparisons = targets.map { KeyComparison(.key([1]), .notEqual, $0) }
        let others: [KeyspaceRequest] = [
            .transaction(KeyTransaction(if: comparisons, then: [], else: steps)), .grantLease(id: -1, seconds: 5),
            .renewLease(id: 1), .revokeLease(id: 1), .revokeLease(id: 1, within: [.all, .key([1])]), .listLeases,
            .describeLease(id: 1, withKeys: true), .compact(revision: 7), .setHistory(isOn: true),
            nested(depth: KeyspaceLimits.depthMax),
        ]
        return steps.map { request($0) } + others
    }()

    @Test func aRequestIsReadAsItWasWritten() {
        for request in Self.requests {
            let bytes = request.encoded
            #expect(KeyspaceRequest.decode(([9] + bytes)[1...]) == request)
            #expect(bytes.count <= request.byteCount)
            #expect(KeyspaceRequest.readsStore(encoded: bytes[...]) == request.readsStore)
            #expect(bytes.indices.allSatisfy { KeyspaceRequest.decode(bytes[..<$0]) == nil })
            #expect(KeyspaceRequest.decode((bytes + [0])[...]) == nil)
        }
    }

    @Test func anAnswerIsReadAsItWasWritten() {
        let record = KeyRecord(
            key: [1], value: [2], modRevision: 3, createRevision: 4, version: 5, lease: -6, deadline: 7)
        let results: [StepResult] = [
            .range(RangePage(records: [record, KeyRecord(key: [2])], count: 9, next: [3])), .number(.min), .bytes(nil),
            .put(isWritten: true, previous: record), .deleted(count: 2, previous: [record]), .bytes([]), .done(true),
            .transaction(succeeded: false, results: [.failed(.notFinite)]),
        ]
        let refusals: [KeyspaceRefusal] = [
            .compacted(oldestRevision: 3), .futureRevision, .historyIsOff, .needsOrder, .leaseNotFound, .leaseExists,
            .leaseNotPermitted, .keyNotFound, .invalid("é"), .tooLarge("b"), .exhausted("c"),
        ]
        let outcomes: [KeyspaceAnswer.Outcome] = [
            .transaction(succeeded: true, results: results), .leases([1, -2]), .done,
            .lease(LeaseDescription(id: 1, grantedSeconds: 2, remainingMilliseconds: 3, keys: [[4]])),
        ]
        for outcome in outcomes + refusals.map({ .refused($0) }) {
            let answer = KeyspaceAnswer(revision: .max, now: -1, outcome: outcome)
            let bytes = answer.encoded
            #expect(KeyspaceAnswer.decode(bytes[...]) == answer)
            #expect(bytes.indices.allSatisfy { KeyspaceAnswer.decode(bytes[..<$0]) == nil })
        }
    }

    /// Logs and sessions hold these bytes, so they must never change.
    @Test func theLayoutIsTheDocumentedOne() {
        let put = request(.putting("k", "v", .after(milliseconds: 100)))
        #expect(put.encoded == [1, 0, 1, 1, 1, 0x6B, 1, 1, 0x76, 2, 0xC8, 1, 1, 0, 0, 0, 0, 0])
        let answer = KeyspaceAnswer(revision: 5, now: 1, outcome: .transaction(succeeded: true, results: [.number(-1)]))
        #expect(answer.encoded == [5, 2, 0, 1, 1, 3, 1])
    }

    @Test func decodingTrustsNeitherCountsNorTheFirstByte() {
        var claimsToBeBlind = request(.deleteAll).encoded
        claimsToBeBlind[0] = 1
        let many = KeyTransaction(then: Array(repeating: .deleteAll, count: KeyspaceLimits.stepsMax + 1))
        let inputs: [[UInt8]] = [
            claimsToBeBlind, nested(depth: KeyspaceLimits.depthMax + 1).encoded,
            KeyspaceRequest.transaction(many).encoded,
            [0, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F], [7] + [UInt8](repeating: 0xFF, count: 9) + [2],
        ]
        for bytes in inputs { #expect(KeyspaceRequest.decode(bytes[...]) == nil) }
    }
}

@Suite(.shared) struct KeyspaceRequestNeedsTests {
    @Test func aMalformedRequestIsInvalid() {
        let requests: [KeyspaceRequest] = [
            request(.getting("")), request(.increment(key: KeyValueLimits.reservedPrefix, by: 1)),
            request(.transaction(KeyTransaction(then: [], else: [.putting("", "v")]))),
            request(.copy(from: [1], to: [], replaces: true, deletesSource: true)), request(.delete(.all, ifValue: [])),
            request(.range(RangeQuery(.all, limit: -1))), request(.overwrite(key: [1], offset: -1, bytes: [])),
            .transaction(KeyTransaction(if: [KeyComparison(.all, .less, .lastChange(1))], then: [])),
            .grantLease(id: 0, seconds: 0),
        ]
        for request in requests {
            if case .invalid = request.problem {} else { Issue.record("\(request) is not invalid") }
        }
    }

    @Test func limitsAllowTheirBoundAndNoMore() {
        let value = [UInt8](repeating: 0, count: KeyValueLimits.valueBytesMax)
        let large = TransactionStep.put(KeyPut(key: [1], value: value))
        let steps = Array(repeating: TransactionStep.putting("k", "v"), count: KeyspaceLimits.stepsMax)
        let pairs: [(KeyspaceRequest, KeyspaceRequest)] = [
            (nested(depth: KeyspaceLimits.depthMax), nested(depth: KeyspaceLimits.depthMax + 1)),
            (.transaction(KeyTransaction(then: steps)), request(.transaction(KeyTransaction(then: steps)))),
            (request(large), request(large, large)),
            (request(large), request(.put(KeyPut(key: [1], value: value + [0])))),
            (.grantLease(id: 0, seconds: KeyspaceLimits.leaseSecondsMax), .grantLease(id: 0, seconds: .max)),
        ]
        for (allowed, refused) in pairs {
            #expect(allowed.problem == nil)
            if case .tooLarge = refused.problem {} else { Issue.record("a request beyond a limit is not too large") }
        }
    }

    @Test func aRequestKnowsWhatItNeeds() {
        let hidden = request(.transaction(KeyTransaction(then: [.getting("a")], else: [.delete(.all)])))
        #expect(hidden.canWrite && hidden.needsOrder && hidden.onlyDeletes && hidden.readsStore)
        let blind = request(.putting("a", "1"), .putting("b", "1", .after(milliseconds: 1)))
        #expect(blind.canWrite && !blind.needsOrder && !blind.onlyDeletes && !blind.readsStore)
        #expect(request(.putting("a", "1", .unchanged)).readsStore && request(.putting("a", "1", lease: 1)).readsStore)
        #expect(!request(.getting("a"), .anyKey(seed: 1)).canWrite)
        #expect(!request(.deleteAll, .range(RangeQuery(.all, content: .count))).needsOrder)
    }

    @Test func permissionsCoverComparisonsAndBothBranches() {
        let transaction = KeyTransaction(
            if: [KeyComparison(.prefix([1]), .equal, .lease(0))],
            then: [.put(KeyPut(key: [2], value: [], returnsPrevious: true)), .delete(.key([3]), ifValue: [])],
            else: [
                .transaction(KeyTransaction(then: [.copy(from: [4], to: [5], replaces: true, deletesSource: true)])),
                .putting("\u{6}", "", if: .value([])), .anyKey(seed: 0), .deleteAll,
            ])
        let accesses = KeyspaceRequest.transaction(transaction).accesses
        #expect(accesses.read == [.prefix([1]), .key([2]), .key([3]), .key([4]), .key([6]), .all])
        #expect(accesses.written == [.key([2]), .key([3]), .key([4]), .key([5]), .key([6]), .all])
    }
}
