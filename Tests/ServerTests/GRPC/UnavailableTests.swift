// A gRPC library gives UNAVAILABLE for a broken connection too. So a node marks its own, and the documents say so.
import Cluster
import Foundation
import GRPCCore
import SuiteTraits
import Testing

@testable import GRPCFrontEnd

@Suite(.shared) struct UnavailableTests {
    @Test func onlyAMarkedUnavailableMeansNotAppended() throws {
        let status = RequestError.unavailable("busy").status
        #expect(status.code == .unavailable && Array(status.metadata[stringValues: "strata-error"]).count == 1)

        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appending(path: "../../../Docs/Use/Sessions.md").standardizedFileURL
        let rows = try String(contentsOf: page, encoding: .utf8).split(separator: "\n").map { $0.split(separator: "|") }
        let head = try #require(rows.first { $0.first == " front end " })
        let row = try #require(rows.first { $0.first == " gRPC " })
        let cells = Dictionary(uniqueKeysWithValues: zip(head, row))
        #expect(cells[" not appended "]?.contains("with `strata-error`") == true)
        #expect(cells[" unknown "]?.contains("UNAVAILABLE without `strata-error`") == true)
    }
}
