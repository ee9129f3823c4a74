// The server must announce its limit of concurrent calls per connection, or clients assume that there is none.
import SuiteTraits
import Testing

@testable import GRPCFrontEnd

@Suite(.exclusive) struct CallLimitTests {
    /// The identifier of this HTTP/2 setting (RFC 9113 §6.5.2).
    private static let maxConcurrentStreams: UInt16 = 3

    @Test func clientsAreToldHowManyCallsTheyMayMake() async throws {
        try await withGRPCServices(FakeBroker(), FakeStore()) { port in
            let client = try LoopbackClient(port: port)
            // The preface, and an empty SETTINGS frame.
            try await client.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            try await client.send([0, 0, 0, 4, 0, 0, 0, 0, 0])
            let head = try await client.receive(9)
            #expect(head[3] == 4, "the first frame is SETTINGS")
            let settings = try await client.receive(Int(head[1]) << 8 | Int(head[2]))
            var limit: UInt32?
            for start in stride(from: 0, to: settings.count, by: 6) {
                let number = UInt16(settings[start]) << 8 | UInt16(settings[start + 1])
                guard number == Self.maxConcurrentStreams else { continue }
                limit = settings[start + 2..<start + 6].reduce(0) { $0 << 8 | UInt32($1) }
            }
            #expect(limit == UInt32(GRPCServerSettings.callsMax))
        }
    }
}
