// Makes a release's store keep revisions, and reads its old values through the routes that need them.
import Foundation
import TestSupport
import Testing

extension OpenedCluster {
    /// Leaves the same keys and values as it found.
    func beginRevisions() async throws {
        let admin = Self.bearer(contents.adminToken)
        for node in nodes {
            try await until("\(node.name) allows revisions") { try node.status()["featureLevel"] as? Int ?? 0 >= 6 }
            #expect(try node.metric("strata_keys_revision") == 0)
        }
        #expect(try await http("-X PUT -d brief \(admin)", "/v1/kv/with-a-deadline?ttl=1h").status == 200)
        #expect(try await http("-X DELETE \(admin)", "/v1/kv/with-a-deadline").status == 200)
        for (session, node) in zip(contents.sessions, nodes) {
            let counter = try await http(admin, "/v1/kv?key=\(session.counter)", at: node)
            #expect(counter.body == "\(session.writes)", "\(session.counter)")
        }
    }
}
