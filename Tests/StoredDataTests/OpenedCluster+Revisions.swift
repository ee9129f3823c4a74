// Compares revisions, deadlines, leases and history with what the release was told to store. A store without them is
// made to keep revisions, and its old values are read through the routes that need them.
import Foundation
import StrataClient
import TestSupport
import Testing

extension OpenedCluster {
    private var admin: String { Self.bearer(contents.adminToken) }

    /// Leaves the same keys and values as it found.
    func beginRevisions() async throws {
        for node in nodes {
            try await until("\(node.name) allows revisions") { try node.status()["featureLevel"] as? Int ?? 0 >= 6 }
            #expect(try contents.keyspace != nil || node.metric("strata_keys_revision") == 0)
        }
        #expect(try await http("-X PUT -d brief \(admin)", "/v1/kv/with-a-deadline?ttl=1h").status == 200)
        #expect(try await http("-X DELETE \(admin)", "/v1/kv/with-a-deadline").status == 200)
        for (session, node) in zip(contents.sessions, nodes) {
            let counter = try await http(admin, "/v1/kv?key=\(session.counter)", at: node)
            #expect(counter.body == "\(session.writes)", "\(session.counter)")
        }
    }

    /// Waits until the cluster has deleted the keys that expired in the archive.
    func awaitExpiry(_ keyspace: Contents.Keyspace) async throws {
        // This machine's clock may be behind that of the one that made the archive.
        for record in keyspace.brief where record.expires ?? 0 > Date().timeIntervalSince1970 * 1000 {
            #expect(try await http("-X DELETE \(admin)", "/v1/kv/\(record.key)").status == 200)
        }
        try await until("the brief keys are gone") {
            try get(StoreHash.self, "/hash?group=kv", at: nodes[0]).keys == contents.keys.count { $0.value != nil }
        }
    }

    func compareRecords(_ keyspace: Contents.Keyspace) async throws {
        struct Answer: Decodable { var results: [Page] }
        struct Page: Decodable { var records: [Contents.KeyRecord] }
        let steps = keyspace.records.map { #"{"op":"get","key":"\#($0.key)"}"# }.joined(separator: ",")
        for node in nodes {
            let body = #"-H 'Content-Type: application/json' -d '{"then":[\#(steps)]}'"#
            let answer: Answer = try Self.decode(await http("\(admin) \(body)", "/v1/txn", at: node))
            #expect(answer.results.flatMap(\.records) == keyspace.records)
        }
    }

    /// Reads each key as it was after each change, and then the changes as events.
    func compareHistory(_ keyspace: Contents.Keyspace) async throws {
        for change in keyspace.changes {
            let past = try await http(admin, "/v1/kv/\(change.key)?revision=\(change.modRevision)")
            if isRestored || change.modRevision < keyspace.floor {
                #expect(past.status == 410, "\(change): \(past)")
            } else {
                #expect(change.value.map { past == (200, $0) } ?? (past.status == 404), "\(change): \(past)")
            }
        }
        guard !isRestored else { return }
        let watch = try Program.startShell(
            "exec curl -sN \(admin) 'localhost:\(nodes[0].http)/v1/watch?prefix=kept/&revision=\(keyspace.floor)"
                + "&consistency=stale'", folder: nodes[0].folder, name: "watch")
        defer { watch.signal(SIGKILL) }
        let written = keyspace.changes.filter { $0.modRevision >= keyspace.floor }
        var events: [Contents.Change] = []
        try await until("the watch has all changes") {
            events = watch.output.split(separator: "\n").compactMap {
                try? JSONDecoder().decode(Contents.Change.self, from: Data($0.trimmingPrefix("data: ").utf8))
            }
            return events.count >= written.count
        }
        #expect(events == written)
    }

    /// Each lease has its time and its keys, and takes only those with it.
    func revokeLeases(_ keyspace: Contents.Keyspace) async throws {
        struct List: Decodable { var leases: [String] }
        struct Lease: Decodable { var ttl, remainingMs: Int }
        let list: List = try Self.decode(await http(admin, "/v1/leases"))
        #expect(list.leases.sorted() == keyspace.leases.keys.sorted())
        for (id, seconds) in keyspace.leases {
            let lease: Lease = try Self.decode(await http(admin, "/v1/leases/\(id)"))
            #expect(lease.ttl == seconds && (seconds * 500...seconds * 1000).contains(lease.remainingMs))
            _ = try await http("-X DELETE \(admin)", "/v1/leases/\(id)")
        }
        for record in keyspace.records {
            #expect(try await (client.get(Array(record.key.utf8)) == nil) == (record.lease != nil), "\(record.key)")
        }
    }
}
