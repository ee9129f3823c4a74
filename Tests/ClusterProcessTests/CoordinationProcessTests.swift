// The Swift client's transactions, watches, locks and elections, and `Server lock`, on real nodes.
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct CoordinationProcessTests {
        private func start(size: Int, _ arguments: [String] = []) throws -> (TestCluster, StrataClient) {
            let cluster = try TestCluster(size: size)
            for node in cluster.nodes { node.extraArguments = arguments }
            try cluster.start()
            for node in cluster.nodes { _ = try node.curlUntilServed("HOST/v1/kv/none") }
            var options = ClientOptions()
            options.requestTimeout = .seconds(60)
            options.responseBytesMax = 16 << 20
            return (
                cluster, try StrataClient(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" }, options: options)
            )
        }

        @Test func transactionsApplyOnceAndWatchesMissNothingWhenTheLeaderIsKilled() async throws {
            let (cluster, client) = try start(size: 3, ["--history", "on"])
            let leader = try cluster.waitForLeader()
            #expect(
                try await until {
                    try await client.transaction(then: [.put("h", ""), .get("h")]).results[1].records[0].version != nil
                })
            let first = try await client.page(of: .all).revision + 1
            let (writers, writes) = (8, 40)
            // Each watch begins at another node, so one is at the leader.
            let watchers = try client.endpoints.indices.map { start in
                try StrataClient(
                    endpoints: Array(client.endpoints[start...] + client.endpoints[..<start]), options: client.options)
            }
            let watches = watchers.map { watcher in
                Task {
                    var revisions: [UInt64] = []
                    for try await batch in watcher.watch(.prefix("w/"), from: first) {
                        revisions += batch.changes.map(\.record.modRevision)
                        if revisions.count >= writers * writes { break }
                    }
                    return revisions
                }
            }
            let gate = AsyncStream<Void>.makeStream()
            let killing = Task { for await _ in gate.stream {} }
            let writing = (0..<writers).map { writer in
                Task {
                    for write in 0..<writes {
                        // The last writes follow the kill, however fast the machine is.
                        if write == writes - 1 { await killing.value }
                        let key = "w/\(writer)/\(write)"
                        let revision = try await client.put(key, "x", if: [.isAbsent(.key(key))])
                        #expect(revision != nil, "\(key) ran twice")
                    }
                }
            }
            #expect(try await until { try await client.countKeys(.prefix("w/")) > 0 })
            try leader.kill()
            gate.continuation.finish()
            for task in writing { try await task.value }
            let all = Array(first..<first + UInt64(writers * writes))
            for watch in watches { #expect(try await watch.value == all) }
            for watcher in watchers { await watcher.close() }

            var read = 0
            for try await page in client.pages(of: .prefix("w/"), options: KeyReadOptions(limit: 100)) {
                read += page.records.count
                try await client.deleteKeys(.prefix("w/"))
            }
            #expect(read == all.count, "all pages show the revision of the first")
            await client.close()
        }

        @Test func locksAndElectionsWorkWithoutHistory() async throws {
            let (cluster, client) = try start(size: 1)
            // Keys from before the first revision have a version, as if there were history.
            for key in ["p/1", "p/2", "p/3"] { try await client.put(Array(key.utf8), [1]) }
            var paged = 0
            for try await page in client.pages(of: .prefix("p/"), options: KeyReadOptions(limit: 1)) {
                paged += page.records.count
            }
            #expect(paged == 3)

            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<40 {
                    group.addTask {
                        try await client.withLock("l", timeToLive: .seconds(60)) { lock in
                            let tokens = try await client.record("tokens")?.valueText ?? ""
                            try await client.transaction(
                                if: [lock.isHeld], then: [.put("tokens", tokens + " \(lock.fencingToken)")])
                            return
                        }
                    }
                }
            }
            let tokens = try #require(await client.record("tokens")).valueText.split(separator: " ").compactMap {
                Int($0)
            }
            #expect(tokens.count == 40 && tokens == Set(tokens).sorted())
            #expect(try await client.countKeys(.prefix("l/")) == 0)

            func campaign(_ name: String) -> Task<Void, any Error> {
                Task {
                    try await client.withLeadership(of: "e", as: name) { _ in try await Task.sleep(for: .seconds(100)) }
                }
            }
            var leaders = client.leaders(of: "e").map { $0?.valueText ?? "nobody" }.makeAsyncIterator()
            #expect(try await leaders.next() == "nobody")
            let ada = campaign("ada")
            #expect(try await leaders.next() == "ada")
            let bob = campaign("bob")
            #expect(try await until { try await client.countKeys(.prefix("e/")) == 2 })
            ada.cancel()
            #expect(try await leaders.next() == "bob")
            let lease = try #require(await client.page(of: .prefix("e/")).records.first?.lease)
            try await client.renewLease(lease)
            #expect(try await client.describeLease(lease, withKeys: true)?.keys.count == 1)
            try await client.revokeLease(lease)
            #expect(await #expect(throws: ClientError.self) { try await bob.value }?.reason == .leaseEnded)
            #expect(try await client.describeLease(lease) == nil)
            #expect(try await client.leader(of: "e") == nil)
            let old = await #expect(throws: ClientError.self) {
                try await client.page(of: .all, options: KeyReadOptions(revision: 2))
            }
            #expect(old?.reason == .historyOff)
            await client.close()

            let example = try Program(
                Program.productsFolder + "/LockAndWatch", [client.endpoints[0]], folder: cluster.folder.path,
                name: "example")
            let lines = ["config/colour is green"] + (0...3).map { "config/workers is \($0)" }
            #expect(try example.wait().output == lines.joined(separator: "\n") + "\n")
        }

        @Test func aWriteWhoseAnswerIsTooLargeHasAnUnknownOutcome() async throws {
            let (cluster, client) = try start(size: 1)
            defer { withExtendedLifetime(cluster) {} }
            // Answers of 6 MiB fit this client's `responseBytesMax`, and those of 18 MiB do not.
            try await client.put(Array("large".utf8), [UInt8](repeating: 1, count: 1 << 20))
            let fitting = try await client.transaction(then: (0..<6).map { _ in .get("large") }).results.count
            #expect(fitting == 6)
            let lost = await #expect(throws: ClientError.self) {
                try await client.transaction(then: [.put("lost", "x")] + (0..<18).map { _ in .get("large") }).revision
            }
            #expect(lost?.code == .unknown && lost?.description.contains("responseBytesMax") == true)
            #expect(try await client.record("lost") != nil)

            let read = try #require(await client.record("large"))
            #expect(try await client.put("large", "first", if: [.isUnchanged(read)]) != nil)
            #expect(try await client.put("large", "second", if: [.isUnchanged(read)]) == nil)
            await client.close()
        }

        @Test func aCommandRunsUnderALock() async throws {
            let (cluster, client) = try start(size: 1)
            func lock(_ name: String, _ arguments: String...) throws -> Program {
                try Program(
                    Program.server, ["lock", "job", "--endpoint", client.endpoints[0]] + arguments,
                    folder: cluster.folder.path, name: name)
            }
            let plain = try lock("plain", "--", "printf", "%s|", "$HOME; *", "--ttl").wait()
            #expect(plain.status == 0 && plain.output == "$HOME; *|--ttl|" && plain.errors.isEmpty)
            #expect(try lock("missing", "--", "./missing").wait().status == 127)
            #expect(try lock("usage").wait().status == 64)

            let holder = try lock("holder", "--", "sh", "-c", "trap 'exit 7' TERM; echo $LOCK_TOKEN; sleep 100 & wait")
            try eventually("the command runs") { holder.output.hasSuffix("\n") }
            #expect(try await client.leader(of: "job").map { "\($0.fencingToken)\n" } == holder.output)
            #expect(try lock("busy", "--wait", "0", "--", "true").wait().status == 75)
            let waiter = try lock("waiter", "--", "true")
            #expect(try await until { try await client.countKeys(.prefix("job/")) == 2 })
            waiter.signal(SIGTERM)
            #expect(try waiter.wait().status == 128 + SIGTERM)
            holder.signal(SIGTERM)
            #expect(try holder.wait().status == 7)
            #expect(try await client.countKeys(.prefix("job/")) == 0)

            let stubborn = try lock(
                "stubborn", "--ttl", "10", "--", "sh", "-c", "trap '' TERM; echo $$; exec sleep 1000")
            try eventually("the command runs") { stubborn.output.hasSuffix("\n") }
            #expect(try await client.deleteKeys(.prefix("job/")) == 1)
            let lost = try stubborn.wait()
            #expect(lost.status == 1 && lost.errors.contains("'job' is lost"), "\(lost.errors)")
            #expect(!FileManager.default.fileExists(atPath: "/proc/\(lost.output.dropLast())"))
            await client.close()
        }
    }
}
