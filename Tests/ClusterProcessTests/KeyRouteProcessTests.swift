// Keys with revisions as curl and the commands of `Server` use them, on real nodes.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct KeyRouteProcessTests {
        private func start(size: Int, _ arguments: [String]) throws -> TestCluster {
            let cluster = try TestCluster(size: size)
            for node in cluster.nodes { node.extraArguments = arguments }
            try cluster.start()
            for node in cluster.nodes { _ = try node.curlUntilServed("HOST/v1/kv/none") }
            return cluster
        }

        private func json(_ node: TestNode, _ request: String) throws -> [String: Any] {
            let answer = try node.curl(request)
            #expect(answer.status == 200, "\(request): \(answer.body)")
            return try #require(JSONSerialization.jsonObject(with: Data(answer.body.utf8)) as? [String: Any])
        }

        private func revision(_ node: TestNode, _ request: String) throws -> Int {
            try #require(json(node, request)["revision"] as? Int)
        }

        @Test func aKeyIsComparedSetAndExpired() throws {
            let cluster = try start(size: 1, [])
            let node = cluster.nodes[0]
            let key = "HOST/v1/kv/a//b+%FF%3F/"
            let first = try revision(node, "-X PUT \(key) -H 'If-None-Match: *' -d one")
            #expect(try node.curl("'HOST/get?key=a//b%2B%FF%3F/'").body.contains(#""value":"one""#))
            #expect(try node.curl("-I \(key)").body.contains("ETag: \"\(first)\""))
            #expect(try node.curl("\(key) -H 'If-None-Match: W/\"\(first)\"'").status == 304)
            for (condition, status) in [
                ("If-None-Match: *", 412), ("If-Match: \"\(first + 1)\"", 412), ("If-Match: W/\"\(first)\"", 412),
                ("If-None-Match: x", 400), ("Origin: http://other.example", 403),
                ("If-Match: \"999\", \"\(first)\"", 200), ("If-Match: \(first)", 412), ("If-Match: *", 200),
            ] {
                #expect(try node.curl("-X PUT \(key) -H '\(condition)' -d two").status == status, "\(condition)")
            }
            #expect(try node.curl("-X DELETE \(key) -H 'If-Match: \(first)'").status == 412)
            #expect(try node.curl(key) == (200, "two"))
            #expect(try json(node, "-X DELETE \(key)")["deleted"] as? Int == 1)
            #expect(try node.curl("-X PUT \(key) -H 'If-Match: *' -d three").status == 412)
            _ = try json(node, "-X PUT 'HOST/v1/kv/short?ttl=50ms' -d x")
            try eventually("the key expires") { try node.curl("HOST/v1/kv/short").status == 404 }

            let lease = try #require(json(node, #"HOST/v1/leases -d '{"ttl":"1h"}'"#)["id"] as? String)
            _ = try json(node, "-X PUT 'HOST/v1/kv/held?lease=\(lease)' -d x")
            #expect(try json(node, "-X POST HOST/v1/leases/\(lease)/renew")["ttl"] as? Int == 3600)
            #expect(
                try json(node, "'HOST/v1/leases/\(lease)?keys=true'")["keys"] as? [[String: String]] == [
                    ["key": "held"]
                ])
            #expect(try node.curl("HOST/console/keys").body.contains(#""key":"held","value":"x""#))
            _ = try json(node, "-X DELETE HOST/v1/leases/\(lease)")
            #expect(try node.curl("HOST/v1/kv/held").status == 404)
            #expect(try node.curl("HOST/v1/leases/\(lease)").body.contains(#""code":"leaseNotFound""#))
        }

        @Test func aTransactionWithAStepThatFailsChangesNothing() throws {
            let cluster = try start(size: 1, [])
            let node = cluster.nodes[0]
            _ = try json(node, "-X PUT HOST/v1/kv/ada -d 10")
            _ = try json(node, "-X PUT HOST/v1/kv/bob -d 9.5")
            let steps = #"[{"op":"increment","key":"ada","by":-5},{"op":"increment","key":"bob","by":5}]"#
            let answer = try node.curl(#"HOST/v1/txn -d '{"then":\#(steps)}'"#)
            #expect(answer.status == 409 && answer.body.contains(#""code":"stepFailed""#))
            #expect(answer.body.contains("step 2 failed: the value is not a whole number"))
            #expect(try node.curl("HOST/v1/kv/ada") == (200, "10"))
        }

        @Test func rangesArePagedAndWatchedThroughHistory() throws {
            let cluster = try start(size: 1, ["--history", "on"])
            let node = cluster.nodes[0]
            try eventually("history is on") { try node.curl("-m 1 'HOST/v1/watch?previous=true'").status == 200 }
            let puts = ["c", "a", "b"].map { #"{"op":"put","key":"p/\#($0)","value":"1"}"# }.joined(separator: ",")
            let written = try revision(node, #"HOST/v1/txn -d '{"then":[\#(puts)]}'"#)
            for query in ["", "/", "?prefix=", "?from=p", "?limit=1"] {
                #expect(try node.curl("-X DELETE 'HOST/v1/kv\(query)'").status == 400, "\(query)")
            }
            #expect(try json(node, "-X DELETE 'HOST/v1/kv?prefix=p/'")["deleted"] as? Int == 3)
            var (keys, cursor): ([String], String?) = ([], "")
            while let start = cursor {
                let page = try json(node, "'HOST/v1/kv?prefix=p/&limit=2&revision=\(written)&cursor=\(start)'")
                keys += (page["records"] as? [[String: Any]] ?? []).compactMap { $0["key"] as? String }
                cursor = page["next"] as? String
            }
            #expect(keys == ["p/a", "p/b", "p/c"])

            let watch = try Program.startShell(
                "curl -sN 'localhost:\(node.http)/v1/watch?prefix=p/' -H 'Last-Event-ID: \(written).2'",
                folder: node.folder, name: "watch")
            try eventually("the watch has all changes") { watch.output.contains("id: \(written + 1)\n") }
            #expect(watch.output.matches(of: /"key":"(.*?)"/).map(\.1) == ["p/c", "p/a", "p/b", "p/c"])
            _ = try json(node, #"HOST/v1/compact -d '{"revision":\#(written + 1)}'"#)
            #expect(try node.curl("'HOST/v1/kv/p/a?revision=\(written)'").status == 410)
            try node.stopWell()
            let end = try watch.wait()
            #expect(end.status == 0 && end.output.contains("event: end\ndata: {\"code\":\"unavailable\""))
        }

        @Test func theCommandsKeepEveryByteAndAWatchOutlivesItsNode() throws {
            let cluster = try start(size: 3, TestNode.steadyLeader)
            let leader = try cluster.waitForLeader()
            let followers = cluster.nodes.filter { $0 !== leader }
            func run(_ line: String) throws -> ProgramResult {
                try Program.shell("export STRATA_ENDPOINT=:\(leader.grpc); \(line)", folder: leader.folder)
            }
            try Data((0..<100_000).map { UInt8(truncatingIfNeeded: $0) }).write(
                to: URL(filePath: leader.folder + "/blob"))
            #expect(try run("Server set blob < blob && Server get blob | cmp - blob").status == 0)
            #expect(try run(#"Server set --escaped 'k/\xFF\t' $'a\nb' --ttl 1h"#).status == 0)
            #expect(try run("Server scan --prefix k/").output == #"k/\xFF\t"# + "\t" + #"a\nb"# + "\n")
            #expect(try run("Server set blob x --if-absent").status == 1)
            #expect(try run("Server get none").status == 1)
            #expect(try run("Server delete --prefix ''").status == 64)
            #expect(try run("Server delete --prefix k/ && Server scan --count").output == "1 key deleted\n1\n")

            // Only one of the watch's nodes runs at a time, and two changes happen while it has none.
            try followers[1].stopWell()
            let first = try revision(leader, "-X PUT HOST/v1/kv/w -d 0")
            let watch = try Program.startShell(
                "Server watch w --revision \(first) --max-events 3 "
                    + "--endpoint :\(followers[0].http),:\(followers[1].http)",
                folder: leader.folder, name: "watch")
            try eventually("the watch runs") { !watch.output.isEmpty }
            followers[0].program?.signal(SIGSTOP)
            try followers[1].start()
            _ = try leader.curlUntilServed("HOST/v1/kv/w")
            for value in 1...2 { _ = try json(leader, "-X PUT HOST/v1/kv/w -d \(value)") }
            try followers[0].kill()
            let result = try watch.wait()
            #expect(result.status == 0, "\(result.errors)")
            #expect(result.output == (0...2).map { "\(first + $0)\tput\tw\t\($0)\n" }.joined())
        }
    }
}
