// Leases and locks against scripted nodes, on a clock that the test moves.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct LockTests {
    private static let older = Mvccpb_KeyValue("l/ff", revision: 3, lease: 0xFF)
    private static let own = Mvccpb_KeyValue("l/ab", revision: 5, lease: 0xAB)

    private let revoke = ScriptedEtcd.revoke()
    private let quietWatch = ScriptedEtcd.watch { _, _, writer, context in
        try await writer.write(.init(revision: 9, created: true))
        throw await context.hang()
    }

    /// Runs `body`, and expects that the lease was revoked meanwhile.
    private func with(
        _ services: [any RegistrableRPCService], _ body: @Sendable (StrataClient, ManualClock) async throws -> Void
    ) async throws {
        let entry = ScriptedEtcd.txn { _, _, writer, _ in try await writer.write(ScriptedEtcd.put(revision: 5)) }
        try await FakeCluster.with(nodes: 1, services: services + [ScriptedEtcd.grant(), revoke, entry]) {
            _, addresses in
            var options = ClientOptions.patient
            options.attemptTimeout = .milliseconds(9_500)
            let clock = ManualClock()
            let client = try StrataClient(endpoints: addresses, options: options, clock: clock)
            try await body(client, clock)
            await client.close()
        }
        #expect(revoke.requests.map(\.id) == [0xAB])
    }

    private func queue(_ records: @escaping @Sendable (Int) -> [Mvccpb_KeyValue]) -> ScriptedEtcd.Range {
        ScriptedEtcd.range { call, _, writer, _ in try await writer.write(.init(records(call), revision: 9)) }
    }

    private func reason<Value>(_ result: Result<Value, any Error>) -> ClientError.Reason? {
        guard case .failure(let error) = result else { return nil }
        return (error as? ClientError)?.reason
    }

    @Test func aLeaseIsTrustedFromWhenItsRenewalWasSent() async throws {
        let mayAnswer = Counter()
        let renew = ScriptedEtcd.renew { call, _, writer, context in
            guard call == 1 else { throw await context.hang() }
            try await waitUntil("the renewal may be answered") { mayAnswer.value == 1 }
            try await writer.write(.with { $0.ttl = 30 })
        }
        try await with([renew]) { client, clock in
            // The body hides its cancellation, and the scope must fail all the same.
            let holding = Pending {
                try await client.withLease(timeToLive: .seconds(30)) { _ in try? await Task.sleep(for: .seconds(100)) }
            }
            try await waitUntil("a renewal is due") { clock.wakeUps.contains(.seconds(10)) }
            clock.advance(to: .seconds(10))
            try await waitUntil("the renewal arrives") { renew.requests.count == 1 }
            clock.advance(to: .seconds(19))
            mayAnswer.add()
            try await waitUntil("the next renewal is due") { clock.wakeUps.contains(.seconds(20)) }
            let result = try await holding.end(at: .seconds(10 + 27), of: clock)
            #expect(reason(result) == .leaseEnded)
        }
    }

    @Test func aCancelledBodyKeepsItsLeaseUntilItReturns() async throws {
        let renew = ScriptedEtcd.renew { _, _, writer, _ in try await writer.write(.with { $0.ttl = 30 }) }
        try await with([renew]) { client, clock in
            let holding = Task {
                try await client.withLease(timeToLive: .seconds(30)) { _ in
                    try await Task { try await waitUntil("a renewal arrives") { renew.requests.count == 1 } }.value
                }
            }
            try await waitUntil("a renewal is due") { clock.wakeUps.contains(.seconds(10)) }
            holding.cancel()
            clock.advance(to: .seconds(10))
            try await holding.value
        }
    }

    @Test func otherKeysBelowTheNameAreNoContenders() async throws {
        let others = [Mvccpb_KeyValue("l/note", revision: 1), Mvccpb_KeyValue("l/inner/1", revision: 2, lease: 1)]
        try await with([queue { _ in [Self.own] + others }]) { client, _ in
            let token = try await client.withLock("l", waitingAtMost: .zero) { $0.fencingToken }
            #expect(token == 5)
        }
    }

    @Test func aContenderWhoseKeyWentWithItsPredecessorsDoesNotHold() async throws {
        let watch = ScriptedEtcd.watch { _, _, writer, _ in
            try await writer.write(.init(revision: 10, created: true))
            try await writer.write(.init(revision: 10, changes: [10]))
        }
        try await with([queue { $0 == 1 ? [Self.own, Self.older] : [] }, watch]) { client, _ in
            let waiting = Pending { try await client.withLock("l") { _ in "held" } }
            let result = try await waiting.result()
            #expect(reason(result) == .leaseEnded)
        }
        #expect(watch.requests.map(\.createRequest.key) == [Self.older.key])
        #expect(watch.requests.map(\.createRequest.startRevision) == [10])
    }

    @Test func aCancelledContenderLeavesTheQueue() async throws {
        try await with([queue { _ in [Self.own, Self.older] }, quietWatch]) { client, _ in
            let waiting = Task { try await client.withLock("l") { _ in "held" } }
            try await waitUntil("it waits") { quietWatch.requests.count == 1 }
            waiting.cancel()
            await #expect(throws: CancellationError.self) { try await waiting.value }
        }
    }

    @Test func aWaitEndsAtItsLimit() async throws {
        try await with([queue { _ in [Self.own, Self.older] }, quietWatch]) { client, clock in
            let waiting = Pending { try await client.withLock("l", waitingAtMost: .seconds(2)) { _ in "held" } }
            try await waitUntil("it waits") { quietWatch.requests.count == 1 }
            let result = try await waiting.end(at: .seconds(2), of: clock)
            #expect(reason(result) == .notAcquired)
        }
    }
}
