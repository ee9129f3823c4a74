// What feature level 7 adds to commands: chains that keep their order, and limits that count each value once. Older
// commands apply as they did.
import Storage
import SuiteTraits
import Testing

@testable import Cluster
@testable import KeyValue

extension KeyspaceReplica {
    /// Applies commands as one entry, and returns the deferral of each.
    fileprivate func deferrals(_ commands: KeyValueCommand...) throws -> [UInt64?] {
        try apply(payload: payload(commands)).enumerated().map { place, result in
            CommandAnswer(result: result, bytes: machine.answerBytes.dropFirst(place).first ?? []).deferral
        }
    }

    fileprivate func run(countingOnce steps: [TransactionStep]) throws -> KeyspaceAnswer.Outcome {
        _ = try deferrals(
            KeyValueCommand(.transaction(KeyTransaction(then: steps)), session: nil))
        return try answer().outcome
    }
}

@Suite(.shared) struct ChainTests {
    private func append(_ byte: UInt8, slot: UInt8 = 1, known: UInt64 = 0) -> KeyValueCommand {
        KeyValueCommand(
            action: .request(.transaction(KeyTransaction(then: [.append(key: [slot], suffix: [byte])]))),
            chain: ChainID(slot: slot, knownBreak: known), countsValuesOnce: true)
    }

    @Test(arguments: [StorageEngineKind.lsm, .hashlog])
    func aBrokenChainStaysBrokenAndOthersGoOn(engine: StorageEngineKind) throws {
        var limits = ApplyLimits()
        limits.chain.bytesWritten = 1
        let replica = try KeyspaceReplica(engine, limits: limits)
        #expect(try replica.deferrals(append(1), append(2), append(9, slot: 2), append(3)) == [nil, 1, nil, 1])
        var plain = append(4)
        plain.action = .write(try WriteBatch(writing: [([1], [4]), ([1], nil)]))
        for flush in [false, true] {
            try replica.restart(flush: flush)
            #expect(try replica.deferrals(plain) == [1, 1])
        }
        let other = try KeyspaceReplica(engine, limits: limits)
        try other.receive(from: replica)
        #expect(try other.deferrals(append(2, known: 1), append(4), append(3, known: 1)) == [nil, 1, 2])
        #expect(try other.records().map(\.value) == [[1, 2], [9]])
    }

    @Test(arguments: [nil, ChainID(slot: 1, knownBreak: 0)], [nil, ChainID(slot: 2, knownBreak: 9)])
    func aDeferredWriteJoinsAnotherChainAsANewOneWould(old: ChainID?, new: ChainID?) throws {
        let session = WriteSequence(client: 3, sequence: 2, acknowledged: 1)
        let steps: [TransactionStep] = [.append(key: [1], suffix: [2]), .deleteAll]
        var operations: [KeyOperation] = steps.flatMap { step in
            [nil, session].map {
                .keyspace(.transaction(KeyTransaction(then: [step])), session: $0, consistency: .linearizable)
            }
        }
        if old != nil, new != nil {
            operations += [
                .write(.put(key: [1], value: [2]), session: nil), .write(.delete(key: [1]), session: session),
            ]
        }
        var (first, again, fresh) = (KeyValueWrites(), KeyValueWrites(), KeyValueWrites())
        for operation in operations {
            try first.append(operation, in: old)
            try fresh.append(operation, in: new)
        }
        for write in first.drain().flatMap(\.writes) { again.append(write, in: new) }
        let (found, expected) = (again.drain(), fresh.drain())
        #expect(found.map(\.payload) == expected.map(\.payload))
        #expect(found.allSatisfy { $0.requiredLevel == FeatureLevel.oldest && $0.isAnsweredEach })
    }

    @Test func aChainedCommandHasItsBytes() throws {
        var query = RangeQuery(.key([7]))
        query.part = .bytes(start: 1, end: -1)
        let request = KeyspaceRequest.transaction(KeyTransaction(then: [.range(query)]))
        let chain = ChainID(slot: 5, knownBreak: 2)
        let bytes = CommandList.encode([
            KeyValueCommand(action: .request(request), chain: chain, countsValuesOnce: true)
        ])
        let step: [UInt8] = [12, 0, 1, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 1]
        #expect(Array(bytes[40..<53]) == [0x66, 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1])
        #expect(Array(bytes[53...].dropLast(2)) == step)
        #expect(CommandList.encode(try #require(CommandList.decode(bytes[...])).commands) == bytes)
    }

    @Test func aRequestOfAnOldLogHasNoChainAndCountsEveryValue() throws {
        let request = KeyspaceRequest.transaction(KeyTransaction(then: [.range(RangeQuery(.key([7])))]))
        let bytes = CommandList.encode([KeyValueCommand(action: .request(request))])
        #expect(Array(bytes[40..<45]) == [6, 0, 0, 1, 0])
        let command = try #require(CommandList.decode(bytes[...])?.commands.first)
        #expect(command.chain == nil && !command.countsValuesOnce)
    }

    @Test func onlyAMarkedRequestCountsNetSizes() throws {
        let replica = try KeyspaceReplica()
        let edits = Array(repeating: TransactionStep.overwrite(key: [1], offset: 100_000, bytes: [1]), count: 700)
        #expect(try replica.run(edits).isRefusedAsTooLarge)
        #expect(try !replica.run(countingOnce: edits).isRefusedAsTooLarge)
    }

    @Test func copiesThatLeaveNothingBehindStillCount() throws {
        var limits = ApplyLimits()
        limits.request.bytesRead = 10_000
        let replica = try KeyspaceReplica(limits: limits)
        let fill = TransactionStep.overwrite(key: [1], offset: 1000, bytes: [1])
        for step in [
            TransactionStep.delete(.key([1])), .copy(from: [1], to: [2], replaces: true, deletesSource: false),
        ] {
            #expect(try replica.run(countingOnce: (0..<20).flatMap { _ in [fill, step] }).isRefusedAsTooLarge)
        }
    }
}
