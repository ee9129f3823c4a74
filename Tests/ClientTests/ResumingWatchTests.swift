// Watches against scripted nodes: where they resume, and when they give up.
import Foundation
import GRPCCore
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct ResumingWatchTests {
    @Test func onlyEventsAndProgressMoveThePosition() throws {
        var position = WatchPosition(from: 5)
        #expect(try position.receive(.init(revision: 90, created: true)) == nil)
        #expect(try position.receive(.init(revision: 90, changes: [4, 5, 6]))?.changes.count == 2)
        #expect(position.next == 7)
        #expect(try position.receive(.init(revision: 3)) == nil, "a member that lags")
        #expect(try position.receive(.init(revision: 90))?.revision == 90)
        #expect(position.next == 91)
    }

    @Test func aBrokenStreamLosesAndRepeatsNothing() async throws {
        let watch = ScriptedEtcd.watch { call, _, writer, context in
            try await writer.write(.init(revision: Int64(call) * 10, created: true))
            if call == 1 { return }
            if call == 2 { try await writer.write(.init(revision: 20, changes: [11])) }
            try await writer.write(.init(revision: 20, changes: [12], fragment: true))
            if call == 2 { throw RPCError(code: .unavailable, message: "etcdserver: no leader") }
            try await writer.write(.init(revision: 20, changes: [12]))
            throw await context.hang()
        }
        try await FakeCluster.with(nodes: 2, services: [watch]) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            var batches: [[UInt64]] = []
            for try await batch in client.watch("k").prefix(2) {
                batches.append(batch.changes.map(\.record.modRevision))
            }
            #expect(batches == [[11], [12, 12]])
            await client.close()
        }
        #expect(watch.requests.map(\.createRequest.startRevision) == [0, 11, 12])
    }

    @Test func compactedIsThrownWhenEachEndpointSaysSo() async throws {
        let watch = ScriptedEtcd.watch { _, _, writer, _ in
            try await writer.write(.init(revision: 50, created: true))
            try await writer.write(.with { ($0.canceled, $0.compactRevision) = (true, 40) })
        }
        try await FakeCluster.with(nodes: 3, services: [watch]) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            let error = await #expect(throws: ClientError.self) { for try await _ in client.watch("k", from: 2) {} }
            #expect(error?.reason == .compacted && error?.oldestRevision == 40)
            await client.close()
        }
        #expect(watch.requests.count == 3)
    }

    @Test func aWatchThatNobodyAcceptsEndsAtTheDeadline() async throws {
        let watch = ScriptedEtcd.watch { _, _, _, context in throw await context.hang() }
        try await FakeCluster.with(nodes: 1, services: [watch]) { _, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            let reading = Pending { for try await _ in client.watch("k") {} }
            try await waitUntil("the watch arrives") { watch.requests.count == 1 }
            #expect(try await reading.end(at: .milliseconds(400), of: clock).code == .unavailable)
            await client.close()
        }
    }

    @Test func theProducerStaysOneElementAheadAndEndsWithTheIterator() async throws {
        let (offered, ended) = (Counter(), Counter())
        let sequence = KeyWatchSequence<Int> { offer in
            while !Task.isCancelled {
                offered.add()
                await offer(offered.value)
            }
            ended.add()
        }
        for try await number in sequence {
            try await waitUntil("the next is offered") { offered.value > number }
            #expect(offered.value == number + 1)
            if number == 20 { break }
        }
        try await waitUntil("the producer ends") { ended.value == 1 }
    }
}
