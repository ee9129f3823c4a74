// Transactions that are applied whole or not at all, beside those that follow Redis's rule.
import SuiteTraits
import Testing

@testable import Cluster
@testable import KeyValue

extension KeyspaceReplica {
    fileprivate func run(whole steps: [TransactionStep]) throws -> KeyspaceAnswer.Outcome {
        try perform(.transaction(KeyTransaction(then: steps).whole))
    }
}

extension KeyspaceAnswer.Outcome {
    fileprivate var rangePages: [RangePage] {
        guard case .transaction(_, let results) = self else { return [] }
        return results.compactMap { if case .range(let page) = $0 { page } else { nil } }
    }
}

@Suite(.shared) struct WholeTransactionTests {
    private let jobs: KeyRange = .prefix("job".asKey)

    /// Six values that are together larger than a page.
    private func replicaWithJobs() throws -> KeyspaceReplica {
        let replica = try KeyspaceReplica()
        try replica.run((0..<6).map { .putting("job\($0)", String(repeating: "x", count: 1_000_000)) })
        return replica
    }

    @Test func aStepThatFailsUndoesTheOthers() throws {
        let replica = try KeyspaceReplica()
        try replica.run([.putting("ada", "10"), .putting("bob", "9.5"), .putting("eve", "\(Int64.max)")])
        let before = try replica.records()
        let debit = TransactionStep.increment(key: "ada".asKey, by: -5)
        let failing: [(step: TransactionStep, failure: StepFailure)] = [
            (.increment(key: "bob".asKey, by: 5), .notAnInteger), (.increment(key: "eve".asKey, by: 5), .outOfRange),
            (.putting("new", "v", .after(milliseconds: .max)), .invalidExpiry),
        ]
        for (step, failure) in failing {
            #expect(try replica.run(whole: [debit, step]) == .refused(.stepFailed(number: 2, failure)))
            #expect(try replica.records() == before)
        }
        let unmarked = try replica.run([debit, failing[0].step])
        #expect(unmarked == .transaction(succeeded: true, results: [.number(5), .failed(.notAnInteger)]))
    }

    @Test func belowItsLevelAFailedStepIsNoSuccess() throws {
        let replica = try KeyspaceReplica()
        try replica.run([.putting("ada", "10"), .putting("bob", "9.5")])
        func checked(crediting key: String) throws -> Result<KeyspaceAnswer, RequestError> {
            let steps: [TransactionStep] = [.increment(key: "ada".asKey, by: -5), .increment(key: key.asKey, by: 5)]
            let request = KeyspaceRequest.transaction(KeyTransaction(then: steps).whole)
            let outcome = try replica.perform(request.allowingParts)
            return request.checkingWhole(KeyspaceAnswer(revision: 7, now: 0, outcome: outcome))
        }
        let whole = try checked(crediting: "eve").get().outcome
        #expect(whole == .transaction(succeeded: true, results: [.number(5), .number(5)]))
        guard case .failure(.invalid(.appliedInPart, let message)) = try checked(crediting: "bob") else {
            Issue.record("half a transfer passed for a success")
            return
        }
        #expect(message.hasPrefix("step 2 failed, but the other steps were applied at revision 7"))
    }

    @Test(arguments: [false, true]) func aRangeReturnsAllThatIsDeleted(isDescending: Bool) throws {
        let replica = try replicaWithJobs()
        var query = RangeQuery(jobs)
        query.isDescending = isDescending
        let pages = try replica.run(whole: [.range(query), .delete(jobs)]).rangePages
        #expect(pages.map(\.records.count) == [6] && pages.map(\.next) == [nil])
        #expect(try replica.records().isEmpty)
    }

    @Test(arguments: [0, 6]) func rangesThatDoNotFitDeleteNothing(limit: Int) throws {
        let replica = try replicaWithJobs()
        // Four of them fit the answer, and one record of the fifth.
        let reads = Array(repeating: TransactionStep.range(RangeQuery(jobs, limit: limit)), count: 5)
        #expect(try replica.run(whole: reads + [.delete(jobs)]).isRefusedAsTooLarge)
        #expect(try replica.records().count == 6)
    }

    @Test func onlyItsLimitEndsARangeAmongExpiredKeys() throws {
        let replica = try KeyspaceReplica()
        let brief: [TransactionStep] = (0...KeyspaceLimits.expiredKeysMax).map {
            .putting("job\($0)", "v", .after(milliseconds: 10))
        }
        try replica.run(brief + [.putting("joby", "v"), .putting("jobz", "v")])
        replica.now += 100
        let pages = try replica.run(whole: [.range(RangeQuery(jobs, limit: 1)), .putting("z", "v")]).rangePages
        #expect(pages.map(\.joinedKeys) == ["joby"] && pages.map(\.next) == ["jobz".asKey])
    }

    @Test func rangesBehindWritesCostTheirSumAndNotTheirProduct() throws {
        var limits = ApplyLimits()
        limits.request.rowsRead = 8000
        let replica = try KeyspaceReplica(limits: limits)
        let keys = (1000..<2000).map { "k\($0)" }
        let puts: [TransactionStep] = keys.map { .putting($0, "v") }
        let ranges: [TransactionStep] = keys.map { .range(RangeQuery(.prefix($0.asKey))) }
        #expect(try replica.run(puts + ranges).isRefusedAsTooLarge, "an old log must apply as it did")
        #expect(try replica.run(whole: puts + ranges).rangePages.map(\.joinedKeys) == keys)
        // Each of these ranges has to bring the index up to date.
        let alternating = zip(puts, ranges).flatMap { [$0, $1] }
        #expect(try replica.run(whole: alternating).isRefusedAsTooLarge)
    }

    @Test func onlyATransactionThatCouldFallShortNeedsTheLevel() {
        func level(_ step: TransactionStep) -> UInt32 {
            let transaction = KeyTransaction(then: [], else: [.transaction(KeyTransaction(then: [step]))])
            return KeyValueCommand(.transaction(transaction.whole), session: nil).requiredLevel
        }
        let marked: [TransactionStep] = [
            .range(RangeQuery(jobs)), .increment(key: [1], by: 1), .putting("k", "v", .after(milliseconds: 1)),
        ]
        let unmarked: [TransactionStep] = [
            .getting("k"), .range(RangeQuery(jobs, content: .count)), .putting("k", "v"), .delete(jobs),
        ]
        #expect(marked.allSatisfy { level($0) == FeatureLevel.wholeTransactions })
        #expect(unmarked.allSatisfy { level($0) == FeatureLevel.oldest })
    }

    /// Logs and sessions hold these bytes, so they must never change.
    @Test func theMarkAndTheRefusalHaveTheirBytes() {
        let request = KeyspaceRequest.transaction(KeyTransaction(then: [.increment(key: [7], by: 1)]).whole)
        #expect(request.encoded == [0, 0, 1, 4, 1, 7, 2, 0, 2])
        #expect(request.allowingParts.encoded == [0, 0, 1, 4, 1, 7, 2, 0, 0])
        #expect(KeyspaceRequest.decode(request.encoded[...]) == request)
        #expect(KeyspaceRequest.decode([0, 0, 1, 4, 1, 7, 2, 0, 4]) == nil)
        let answer = KeyspaceAnswer(revision: 5, now: 1, outcome: .refused(.stepFailed(number: 3, .outOfRange)))
        #expect(answer.encoded == [5, 2, 4, 11, 6, 1])
        #expect(KeyspaceAnswer.decode(answer.encoded[...]) == answer)
    }
}
