// A conditional put on raw bytes must give the log, the answers, the rows and the events of its transaction.
import Base
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct ConditionalPutTests {
    private func draw(_ random: inout SeededRandom, _ body: (BorrowedPut) -> Void) {
        let bytes = [UInt8(1 + random.below(4)), UInt8(random.below(3)), UInt8(random.below(3))]
        let milliseconds: Int64? = [nil, nil, 1, 5, 100_000][random.below(5)]
        let (kind, size) = (random.below(4), random.below(8) == 0 ? 0 : 1)
        bytes.withUnsafeBytes { bytes in
            let parts = (0..<3).map { UnsafeRawBufferPointer(rebasing: bytes[$0..<$0 + ($0 == 0 ? 1 : size)]) }
            let condition: BorrowedPut.Condition = kind == 0 ? .absent : kind == 1 ? .present : .value(parts[2])
            body(BorrowedPut(key: parts[0], value: parts[1], milliseconds: milliseconds, condition: condition))
        }
    }

    @Test func itStandsInTheLogAsItsTransaction() {
        var random = SeededRandom(seed: 1)
        for _ in 0..<200 {
            draw(&random) { put in
                var bytes: [UInt8] = []
                put.encode(into: &bytes)
                let request = KeyspaceRequest.transaction(KeyTransaction(then: [.put(put.step)]))
                #expect(bytes == request.encoded)
                #expect(EncodedPut(bytes[...])?.request == request)
                #expect(EncodedPut(bytes.dropLast()) == nil && EncodedPut((bytes + [0])[...]) == nil)
            }
        }
    }

    @Test func whatIsTakenForOneDecodesAsThatOne() {
        var random = SeededRandom(seed: 2)
        var taken = 0
        for _ in 0..<5000 {
            var bytes: [UInt8] = []
            draw(&random) { $0.encode(into: &bytes) }
            bytes[random.below(bytes.count)] = [0, 1, 2, 3, 0x80, 0xFF][random.below(6)]
            guard let put = EncodedPut(bytes[...]) else { continue }
            taken += 1
            #expect(put.request == put.withPut { .transaction(KeyTransaction(then: [.put($0.step)])) })
        }
        #expect(taken > 500)
    }

    /// The other replica gets each put with a flag that means nothing at the top, and so builds the transaction.
    @Test(arguments: StorageEngineKind.allCases, [1, 2, 3] as [UInt64])
    func itAppliesAsItsTransaction(engine: StorageEngineKind, seed: UInt64) throws {
        var limits = ApplyLimits()
        if seed == 3 { (limits.entry.rowsRead, limits.request.bytesRead) = (2, 13) }
        let replicas = try [KeyspaceReplica(engine, limits: limits), KeyspaceReplica(engine, limits: limits)]
        var random = SeededRandom(seed: seed)
        for replica in replicas { try replica.perform(.grantLease(id: 7, seconds: 1000)) }
        for round in 0..<300 {
            var steps: [TransactionStep] = []
            for _ in 0...random.below(6) { draw(&random) { steps.append(.put($0.step)) } }
            let key = [UInt8(1 + random.below(4))]
            let others: [TransactionStep] = [
                .put(KeyPut(key: key, value: [1], lease: 7)), .delete(.key(key), ifValue: nil, returnsPrevious: false),
                .deleteAll,
            ]
            if round.isMultiple(of: 3) { steps.insert(others[random.below(3)], at: random.below(steps.count)) }
            var results: [[String]] = []
            for (place, replica) in replicas.enumerated() {
                replica.now += 1
                if round == 250 { _ = try? replica.perform(.setHistory(isOn: true)) }
                let commands = steps.map { step in
                    var transaction = KeyTransaction(then: [step])
                    transaction.seesEarlierSteps = place == 1
                    return KeyValueCommand(action: .request(.transaction(transaction)))
                }
                let first = try replica.keys().revision + 1
                let answers = try replica.apply(payload: replica.payload(commands))
                if round.isMultiple(of: 50), engine == .lsm { try replica.store.flush() }
                results.append([
                    "\(answers)", "\(replica.machine.answerBytes)", "\(replica.events(from: first) ?? [])",
                    "\(replica.store.lastSequence)", "\(try replica.store.scan(from: [], to: nil, limit: 10_000))",
                ])
            }
            try #require(results[0] == results[1], "round \(round)")
        }
    }
}
