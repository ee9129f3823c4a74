// Compares the keys and the sessions with what the release was told to store.
import Foundation
import StrataClient
import TestSupport
import Testing

extension OpenedCluster {
    struct StoreHash: Decodable, Hashable {
        var applied: UInt64
        var hash: String
        var sessions: String
        var keys: Int
    }

    private struct Answer: Decodable {
        var client: UInt64?
        var value: Int?
    }

    /// Reads each key at one node. The hashes then show that all nodes hold these keys, and no others.
    func compareKeys() async throws {
        try #require(contents.keys.contains { $0.value == nil } && contents.keys.contains { $0.value != nil })
        for written in contents.keys {
            let found = try await client.get(Array(written.key)).map { Data($0) }
            #expect(found == written.value, "key \(String(decoding: written.key, as: UTF8.self))")
        }
        var hashes: [StoreHash] = []
        try await until("all nodes have applied the same entries") {
            hashes = try nodes.map { try get(StoreHash.self, "/hash?group=kv", at: $0) }
            return Set(hashes.map(\.applied)).count == 1
        }
        #expect(Set(hashes).count == 1, "\(hashes)")
        #expect(hashes[0].keys == contents.keys.count { $0.value != nil })
    }

    /// Reads the databases 1 to 15. Removes the deadlines of their keys, which shows that they had one.
    func compareDatabases() throws {
        for (database, values) in contents.databases ?? [:] {
            var commands = #"SELECT \#(database)\nDBSIZE\n"#
            var expected = "+OK\r\n:\(values.count)\r\n"
            for (key, value) in values {
                let deadlines = contents.expiring?[database]?.contains(key) == true ? 1 : 0
                commands += #"GET \#(key)\nPERSIST \#(key)\n"#
                expected += "$\(value.utf8.count)\r\n\(value)\r\n:\(deadlines)\r\n"
            }
            let line = "printf '\(commands)' | nc -N 127.0.0.1 \(nodes[0].resp)"
            #expect(try Program.shell(line, folder: nodes[0].folder).output == expected)
        }
    }

    /// Sends each write of each session again. It must get its first answer; ``compareKeys()`` shows the counters.
    func retrySessionWrites() async throws {
        try #require(!contents.sessions.isEmpty)
        for session in contents.sessions {
            for sequence in 1...session.writes {
                let answer = try await increment(session, sequence: sequence)
                if session.isOpen {
                    #expect(try (Self.decode(answer) as Answer).value == sequence, "\(session.counter)")
                } else {
                    #expect(answer.status == 410, "\(session.counter): \(answer.body)")
                }
            }
        }
    }

    /// Old sessions go on, a new one gets a number of its own, and keys can be written.
    func writeKeys() async throws {
        for session in contents.sessions where session.isOpen {
            let answer: Answer = try Self.decode(await increment(session, sequence: session.writes + 1))
            #expect(answer.value == session.writes + 1, "\(session.counter)")
        }
        let owner = Self.bearer(contents.sessions[0].token)
        let opened: Answer = try Self.decode(await http("-X POST \(owner)", "/session"))
        #expect(try #require(opened.client) > #require(contents.sessions.map(\.client).max()))
        let key = Array(contents.keys[0].key)
        _ = try await client.put(key, Array("new".utf8))
        #expect(try await client.get(key) == Array("new".utf8))
    }

    private func increment(_ session: Contents.Session, sequence: Int) async throws -> (status: Int, body: String) {
        try await http(
            "-X POST \(Self.bearer(session.token))",
            "/increment?key=\(session.counter)&client=\(session.client)&sequence=\(sequence)")
    }
}
