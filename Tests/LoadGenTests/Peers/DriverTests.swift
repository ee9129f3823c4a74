// The gRPC drivers without a server: etcd's messages against bytes of etcd 3.4, and the loop of calls against a store
// in memory, whose clock moves only when it is called.
import Foundation
import LabKit
import SuiteTraits
import SwiftProtobuf
import Synchronization
import TestSupport
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore

/// Each call takes an eighth of a second.
private final class TimedStore: Sendable {
    private let clock = ManualClock()
    private let values = Mutex<[Data: Data]>([:])

    /// Runs one client: half a second of warm-up, then a window of one second.
    /// - Parameter change: turns the correct answer into the one that is sent.
    func run<Workload: ClosedLoopWorkload>(
        _ workload: Workload, change: @escaping @Sendable (KeyAnswer) throws -> KeyAnswer = { $0 }
    ) async throws -> ClosedLoopOutcome<Workload> {
        let plan = ClosedLoopPlan(
            endpoints: [], clients: 0..<1, warmupSeconds: 0.5, windowSeconds: 1, giveUpSeconds: 600)
        let loop = CallLoop(plan, workload, clock: clock)
        return try await loop.run { try change(self.answer($0)) }
    }

    private func answer(_ request: KeyRequest) -> KeyAnswer {
        clock.advance(by: .milliseconds(125))
        switch request {
        case .put(let key, let value):
            values.withLock { $0[key] = value }
            return .stored
        case .get(let key):
            return values.withLock { $0[key] }.map(KeyAnswer.found) ?? .missing
        }
    }
}

@Suite(.exclusive) struct DriverTests {
    private let codec = KeyValueCodec(seed: 3, valueBytes: 64)
    private let store = TimedStore()
    private var writer: KeyValueWriter { KeyValueWriter(codec: codec, keys: 0..<4, clients: 0..<1, seed: 1) }

    @Test func onlyCallsThatEndInTheWindowCount() async throws {
        let outcome = try await store.run(writer)
        #expect(outcome.firstError == nil)
        #expect(outcome.counts.ok == 8)
        #expect(outcome.service.count == 8)
        #expect(outcome.service.maximum == 125_000_000)
    }

    @Test func everyReadIsChecked() async throws {
        let ledger = try await store.run(writer).workload.ledger
        let reader = KeyValueReader(codec: codec, ledger: ledger, clients: 0..<1, seed: 1)
        let honest = try await store.run(reader).workload.findings
        #expect(honest.checked == 12 && honest.examples.isEmpty)
        let forgetful = try await store.run(reader) { _ in .missing }
        #expect(forgetful.workload.findings.lost == 12)
        let wrong = try await store.run(reader) { _ in .found(Data([1])) }
        #expect(wrong.workload.findings.corrupt == 12)
    }

    @Test func theFirstFailureEndsTheLoop() async throws {
        let outcome = try await store.run(writer) { _ in throw LoadGenError.cluster("full") }
        #expect(outcome.firstError == "full" && outcome.counts.unknown == 1)
    }

    /// Warm-up, window and the time to give up take 1, 2 and 4 s.
    @Test(arguments: [6999, 7000]) func aCallWithoutAnAnswerIsGivenUp(milliseconds: Int) async throws {
        let plan = ClosedLoopPlan(endpoints: [], clients: 0..<1, warmupSeconds: 1, windowSeconds: 2, giveUpSeconds: 4)
        let clock = ManualClock()
        let outcome = try await CallLoop(plan, writer, clock: clock).run { _ in
            while clock.wakeUps.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            #expect(clock.wakeUps == [.seconds(7)])
            clock.advance(to: .milliseconds(milliseconds))
            // If the loop's timer has fired, it cancels this sleep.
            if clock.wakeUps.isEmpty { try await Task.sleep(for: .seconds(100)) }
            return .stored
        }
        #expect(outcome.firstError == (milliseconds < 7000 ? nil : "no answer within 4 s"))
    }

    @Test func messagesOfEtcd() throws {
        let (key, value) = (Data("k".utf8), Data("v".utf8))
        let put: [UInt8] = try EtcdRequest(key: key, value: value).serializedBytes()
        let range: [UInt8] = try EtcdRequest(key: key).serializedBytes()
        #expect(put == [0x0A, 1, 0x6B, 0x12, 1, 0x76])
        #expect(range == [0x0A, 1, 0x6B])
        let found = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAhIMCgFrEAIYAiABKgF2IAE="))
        let missing = try #require(Data(base64Encoded: "ChoIspjq8ZSDhvzNARDN0pGL0riBz44BGAIgAg=="))
        #expect(try EtcdRangeResponse(serializedBytes: found).answer == .found(value))
        #expect(try EtcdRangeResponse(serializedBytes: missing).answer == .missing)
    }

    @Test func pairsNameTheirProtocol() {
        let load = PeerLoad(warmupSeconds: 0, windowSeconds: 1)
        let works = ServerPair.keyValue.map { $0.work(load, isDurable: true, program: "", server: "") }
        #expect(
            works.map { [$0.name] + $0.sides } == [
                ["kv Redis by RESP, one node, fsync", "Redis", "Strata RESP"],
                ["kv etcd by HTTP, one node, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by HTTP, three nodes, fsync", "etcd JSON gateway", "Strata HTTP"],
                ["kv etcd by gRPC, three nodes, fsync", "etcd gRPC", "Strata gRPC"],
            ])
    }
}
