// One table of what clients do to a connection, over every protocol. Each runs the server's own handlers, signed in by
// a token, on a socket and a clock that the test controls.
import AccessControl
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.exclusive) struct ConnectionCasesTests {
    @Test(arguments: ClientProtocol.allCases) func neverReads(over spoken: ClientProtocol) async throws {
        let client = try await CaseClient(spoken, valueBytes: 20_000)
        client.socket.stopReading()
        for _ in 0..<200 { try await client.ask() }
        #expect((1..<100).contains(client.answerCount))
        await client.wait(seconds: 100)
        #expect(!client.isClosed)
        await client.wait(seconds: 40)
        #expect(client.isClosed && client.gate.output.usedBytes == 0)
    }

    @Test(arguments: ClientProtocol.allCases) func halfCloses(over spoken: ClientProtocol) async throws {
        let client = try await CaseClient(spoken)
        client.store.hold()
        for _ in 0..<3 { try await client.ask() }
        try await client.closeSending()
        #expect(client.answerCount == 0 && client.isClosed == !spoken.allowsHalfClose)
        client.store.release()
        try await client.expect { $0.isClosed }
        #expect(client.answerCount == (spoken.allowsHalfClose ? 3 : 0))
    }

    @Test(arguments: ClientProtocol.allCases, [1, 20]) func cutsAFrame(over spoken: ClientProtocol, by count: Int)
        async throws
    {
        let client = try await CaseClient(spoken)
        try await client.ask()
        try await client.expect { $0.answerCount == 1 }
        try await client.ask(leavingOut: count)
        try await client.closeSending()
        try await client.expect { $0.isClosed }
        #expect(client.answerCount == 1)
    }

    /// Thirty bytes take 90 or 150 seconds.
    @Test(arguments: ClientProtocol.allCases, [3, 5]) func sendsSlowly(over spoken: ClientProtocol, pause: Int)
        async throws
    {
        let client = try await CaseClient(spoken)
        let rest = try await client.ask(leavingOut: 30)
        for (place, byte) in rest.enumerated() {
            await client.wait(seconds: pause)
            try await client.send(body: [byte], isLast: place == rest.count - 1)
        }
        if pause == 3 { return try await client.expect { $0.answerCount == 1 && !$0.isClosed } }
        // gRPC gives up only the call.
        #expect(client.answerCount == 0 && client.isClosed == (spoken != .grpc))
    }

    @Test(arguments: ClientProtocol.allCases) func losesItsToken(over spoken: ClientProtocol) async throws {
        let client = try await CaseClient(spoken)
        try client.users.apply(.revokeToken(user: "ada", id: client.users.token.id))
        try await client.ask()
        // Kafka has no answer for this, and closes.
        await client.wait(seconds: 2)
        try await client.expect { $0.isClosed || $0.socket.byteCount > 0 }
        #expect(client.answerCount == 0)
    }

    @Test(arguments: ClientProtocol.allCases) func meetsTheStopOfTheNode(over spoken: ClientProtocol) async throws {
        let client = try await CaseClient(spoken)
        client.store.hold()
        try await client.ask()
        try await client.stopNode()
        #expect(client.answerCount == 0 && !client.isClosed)
        client.store.release()
        try await client.expect { $0.answerCount == 1 }
        // gRPC waits for the client to confirm the end.
        await client.wait(seconds: spoken == .grpc ? 130 : 2)
        #expect(client.isClosed)
    }
}
