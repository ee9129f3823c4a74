// The bounds on what unauthenticated connections and users without permissions can make a node hold.
import GRPCCore
import NIOCore
import NIOEmbedded
import NIOHTTP1
import SuiteTraits
import Testing

@testable import DocumentInput
@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import HTTPFrontEnd
@testable import ServerConfig

@Suite(.shared) struct FloodBoundsTests {
    private func unauthenticated(_ id: UInt64) -> AcceptedConnection {
        AcceptedConnection(EmbeddedChannel(), id: id, listener: .grpc, awaitsAuthentication: true)
    }

    @Test func theLargestShareMakesRoom() {
        let (budget, large, small) = (SharedBudget(totalMax: 10), unauthenticated(1), unauthenticated(2))
        #expect(budget.acquire(9, for: large)?.id == nil)
        #expect(budget.acquire(2, for: small)?.id == 1)
        budget.release(9, of: large)
        #expect(budget.acquire(8, for: small)?.id == nil)
        #expect(budget.acquire(1, for: small)?.id == 2)
    }

    @Test(arguments: [false, true]) func onlyUnfinishedMessagesCount(isFinished: Bool) throws {
        let call = ServiceCall(path: "/", metadata: [:], bytesMax: 100, on: unauthenticated(1)) {}
        let frames: [[UInt8]] = [[0, 0, 0, 0, 4, 1, 2], isFinished ? [3, 4] : [3]]
        var (state, held) = (CallState(), [Int]())
        state.begin(.service, .service(call), messages: nil)
        for frame in frames {
            try frame.withUnsafeBytes { try call.receive($0) }
            held.append(state.unfinishedBytes(in: state.buffer(watchedFrom: .max)))
        }
        #expect(held == [2, isFinished ? 0 : 3])
    }

    @Test func aStrangerPipelinesFewRequests() throws {
        let channel = EmbeddedChannel(handler: HTTPConnectionHandler(connection: unauthenticated(1)))
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/", headers: ["Host": "a"])
        for _ in 0..<20 {
            try channel.writeInbound(HTTPServerRequestPart.head(head))
            try channel.writeInbound(HTTPServerRequestPart.end(nil))
        }
        var parts = 0
        while try channel.readInbound(as: HTTPServerRequestPart.self) != nil { parts += 1 }
        #expect(parts == 2 * HTTPConnectionHandler.unauthenticatedRequestsMax)
    }

    @Test func anIPv6NetworkCountsAsOneHost() {
        #expect(AcceptedConnection.host(of: "2001:db8:0:7:1:2:3:4") == "2001:db8:0:7::/64")
        for ip in ["10.0.0.1", "::1", "::ffff:10.0.0.1", "unknown"] { #expect(AcceptedConnection.host(of: ip) == ip) }
    }

    @Test func aDocumentHasBoundedValues() {
        func isRead(_ valuesMax: Int) -> Bool {
            Array("[0,[0]]".utf8).withUnsafeBytes { (try? JSONReader.read($0, valuesMax: valuesMax)) != nil }
        }
        #expect(isRead(4))
        #expect(!isRead(3))
    }
}
