// Decodes requests about keys, which a peer may forward and a log may hold, and their answers, which a peer may send
// and a session may keep. Also adds decimal numbers, which clients give as text.
@testable import KeyValue

func keyspaceTargets() -> [FuzzTarget] {
    [
        FuzzTarget(name: "keyspace-requests") { mutator in
            var bytes: [UInt8] = mutator.pick(KeyspaceCorpus.requests).encoded
            mutator.reshape(&bytes, donor: mutator.pick(KeyspaceCorpus.requests).encoded)
            guard let request = KeyspaceRequest.decode(bytes[...]) else { throw Refused() }
            precondition(KeyspaceRequest.decode(request.encoded[...]) == request, "a request that changes in the log")
            precondition(request.encoded.count <= request.byteCount, "a request that is larger than it says")
            _ = (request.problem, request.accesses, request.needsOrder, request.onlyDeletes)
        },
        FuzzTarget(name: "keyspace-answers") { mutator in
            var bytes: [UInt8] = mutator.pick(KeyspaceCorpus.answers).encoded
            mutator.reshape(&bytes, donor: mutator.pick(KeyspaceCorpus.answers).encoded)
            guard let answer = KeyspaceAnswer.decode(bytes[...]) else { throw Refused() }
            precondition(KeyspaceAnswer.decode(answer.encoded[...]) == answer, "an answer that changes on its way")
        },
        FuzzTarget(name: "decimals") { mutator in
            var bytes: [UInt8] = mutator.pick(KeyspaceCorpus.decimals)
            mutator.reshape(&bytes, donor: mutator.pick(KeyspaceCorpus.decimals))
            guard let number = ExtendedFloat(text: bytes),
                let sum = ExtendedFloat(text: mutator.pick(KeyspaceCorpus.decimals))?.adding(number)
            else { throw Refused() }
            precondition(ExtendedFloat(text: sum.text) != nil, "a sum that can't be added to")
        },
    ]
}

enum KeyspaceCorpus {
    static let requests: [KeyspaceRequest] =
        steps.map { .transaction(KeyTransaction(then: [$0])) } + [
            .transaction(
                KeyTransaction(if: comparisons, then: steps, else: [.transaction(KeyTransaction(then: steps))])),
            .grantLease(id: 7, seconds: 10), .renewLease(id: 7), .revokeLease(id: 7, within: [.prefix([1])]),
            .describeLease(id: 7, withKeys: true), .listLeases, .compact(revision: 2), .setHistory(isOn: true),
        ]

    /// The requests as entries of the log.
    static let commands: [[UInt8]] = requests.map { CommandList.encode([KeyValueCommand(action: .request($0))]) }

    static let answers: [KeyspaceAnswer] = outcomes.map { KeyspaceAnswer(revision: 9, now: 1000, outcome: $0) }

    static let decimals: [[UInt8]] = ["10.5", "-3e-20", "1e4932", "1e-4950", "0x1.8p-16400", "inf"].map {
        Array($0.utf8)
    }

    private static let comparisons: [KeyComparison] = [
        KeyComparison(.key([1]), .less, .lastChange(9)), KeyComparison(.all, .notEqual, .value([2])),
    ]

    private static let steps: [TransactionStep] = [
        .put(KeyPut(key: [1], value: [0x31], expiry: .after(milliseconds: 50))),
        .put(KeyPut(key: [2], value: [0x32], lease: 7, condition: .value([3]), returnsPrevious: true)),
        .range(RangeQuery(.prefix([1]), limit: 2)), .increment(key: [1], by: 5), .append(key: [2], suffix: [3]),
        .incrementDecimal(key: [1], by: [0x2E, 0x35]), .overwrite(key: [3], offset: 4, bytes: [5]), .anyKey(seed: 1),
        .expire(key: [1], .at(unixMilliseconds: 2000), if: .becomesLater), .delete(.prefix([2]), returnsPrevious: true),
        .copy(from: [1], to: [4], replaces: false, deletesSource: true), .deleteAll,
    ]

    private static let record: KeyRecord = KeyRecord(key: [1], value: [2], modRevision: 3, lease: 7, deadline: 2000)

    private static let outcomes: [KeyspaceAnswer.Outcome] = [
        .transaction(
            succeeded: true,
            results: [
                .range(RangePage(records: [record], count: 2, next: [2])), .put(isWritten: true, previous: record),
                .deleted(count: 1, previous: [record]), .number(-5), .bytes([1]), .done(true),
                .transaction(succeeded: false, results: [.failed(.noSuchKey)]),
            ]),
        .lease(LeaseDescription(id: 7, grantedSeconds: 10, remainingMilliseconds: 900, keys: [[1]])), .leases([7, 8]),
        .refused(.compacted(oldestRevision: 3)), .refused(.tooLarge("too large")), .done,
    ]
}
