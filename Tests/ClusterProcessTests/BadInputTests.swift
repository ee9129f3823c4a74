// Bad input gets one clear sentence with the problem and the remedy, and the right exit or HTTP status. It has no side
// effects.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct BadInputTests {
        private func refused(_ arguments: [String], status: Int32, says words: String...) throws {
            let folder = try TemporaryFolder()
            let result = try Program.run(Program.server, arguments, folder: folder.path)
            #expect(result.status == status, "\(arguments): \(result.errors)")
            for word in words { #expect(result.errors.contains(word), "\(arguments): \(result.errors)") }
        }

        /// A node behind a tunnel names addresses at which the operator's own cluster may listen.
        @Test func anAdvertisedAddressOfAnotherClusterIsNotUsed() throws {
            let (own, far) = (try TestCluster(size: 1), try TestCluster(size: 1))
            far.nodes[0].extraArguments = ["--advertise", "127.0.0.1:\(own.nodes[0].grpc)"]
            for cluster in [own, far] {
                try cluster.start()
                try cluster.waitForLeader()
            }
            func run(_ command: String, _ port: Int) throws -> ProgramResult {
                try Program.shell("Server \(command) --endpoint :\(port)", folder: own.folder.path)
            }
            #expect(try run("topics create t", own.nodes[0].grpc).status == 0)
            for port in [far.nodes[0].http, far.nodes[0].resp] {
                try eventually("the command refuses") {
                    try run("topics delete t", port).errors.contains("another cluster answers")
                }
            }
            #expect(try run("topics list", own.nodes[0].grpc).output == "t\n")
            for port in [own.nodes[0].grpc, own.nodes[0].resp] {
                try eventually("the command finds the HTTP port") { try run("cluster status", port).status == 0 }
            }
        }

        @Test func linesThatEndWithACarriageReturnAloneGetAWarning() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            try cluster.waitForLeader()
            let warnings = try [("a\\rb", ""), ("a\\r\\nb", ""), ("a\\rb", "--raw")].map { text, flag in
                let command = "printf '\(text)' | Server produce --topic t \(flag) --endpoint :\(cluster.nodes[0].grpc)"
                let result = try Program.shell(command, folder: cluster.folder.path)
                #expect(result.status == 0, "\(result.errors)")
                return result.errors.contains("carriage return")
            }
            #expect(warnings == [true, false, false])
        }

        @Test func wrongFlags() throws {
            try refused(["--nonsense"], status: 64, says: "nonsense")
            try refused(["--port", "many"], status: 64, says: "port")
            try refused(["--address", "nowhere"], status: 64, says: "nowhere", "port")
            try refused(["--address", ":99999"], status: 64, says: "99999", "port")
            try refused(["--id", "a/b"], status: 1, says: "a/b", "letters")
            try refused(["--peers", ":7002"], status: 1, says: "--peers", "--address")
            try refused(["--address", ":7001", "--peers", ":7002,:7002"], status: 1, says: "an address twice")
            try refused(
                ["--address", "nowhere.invalid:7001"], status: 1, says: "nowhere.invalid", "resolved", "--address")
            try refused(
                ["--address", "0.0.0.0:0", "--http", ":0", "--resp", ":0"], status: 1, says: "--insecure-listen")
            try refused(["--advertise", "0.0.0.0:1"], status: 1, says: "--advertise", "host:port")
            try refused(["--log-format", "xml"], status: 1, says: "xml", "text, json")
            try refused(["--log-level", "loud"], status: 1, says: "loud", "info")
            try refused(["--fault", "pull-plug"], status: 1, says: "pull-plug", "power-loss")
            try refused(["--transport", "pigeon"], status: 1, says: "pigeon", "tcp")
            try refused(["produce", "--message", "x"], status: 64, says: "topic")
            try refused(["cluster", "status", "--endpoint", ":1"], status: 1, says: "connection refused", "--endpoint")
        }

        /// The node reports the file's error and creates no folder, no listener and no cluster of its own.
        @Test(arguments: [
            (#"{"strata":{"address":":21050","peers":":21051","joins":true}}"#, "strata.join"),
            (#"{"strata":{"address":":21050","peer":":21051"}}"#, "strata.peer"),
            (#"{"strata":{"address":true,"peers":[":21051"]}}"#, "strata.address"),
            (#"{"address":":21050","peers":[":21051"]}"#, "within \"strata\""), ("", "holds null"),
            ("{}", "no \"strata\""),
        ])
        func aWrongConfigurationFile(json: String, words: String) throws {
            let folder = try TemporaryFolder()
            try Data(json.utf8).write(to: URL(fileURLWithPath: "\(folder.path)/strata.json"))
            let result = try Program.run(
                Program.server, ["--config", "strata.json", "--data", "kept/out"], folder: folder.path)
            #expect(result.status == 1, "\(result.errors)")
            #expect(result.errors.contains("strata.json") && result.errors.contains(words), "\(result.errors)")
            #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/kept"))
        }

        @Test func aWrongEnvironmentOrAMissingFile() throws {
            let folder = try TemporaryFolder()
            let wrong = try Program.run(
                Program.server, [], folder: folder.path, environment: ["STRATA_PEER": ":21051"])
            #expect(wrong.status == 1 && wrong.errors.contains("STRATA_PEERS"), "\(wrong.errors)")
            let missing = try Program.run(
                Program.server, ["--config", "nowhere.json"], folder: folder.path)
            let message = "nowhere.json can't be read: No such file or directory"
            #expect(missing.status == 1 && missing.errors.contains(message), "\(missing.errors)")
            #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/data"))
        }

        /// Regression: `peers` as a list and `join` as a string were ignored, so each node formed its own cluster.
        @Test func naturalTypesInTheFileMakeOneClusterOfThree() throws {
            let cluster = try TestCluster()
            for node in cluster.nodes {
                let peers = node.peers.map { "\":\($0)\"" }.joined(separator: ",")
                let json = "{\"strata\":{\"peers\":[\(peers)],\"join\":\"false\",\"stall\":{\"limit\":5000}}}"
                try Data(json.utf8).write(to: URL(fileURLWithPath: "\(cluster.folder.path)/\(node.name).json"))
                node.peers = []
                node.extraArguments = ["--config", "\(node.name).json"]
            }
            try cluster.start()
            let members = try cluster.nodes[0].curl("HOST/cluster").body
            for node in cluster.nodes { #expect(members.contains("\"\(node.name)\""), "\(members)") }
        }

        @Test func theVersionIsPrinted() throws {
            let folder = try TemporaryFolder()
            for word in ["--version", "-version"] {
                let result = try Program.run(Program.server, [word], folder: folder.path)
                #expect(result.status == 0 && result.output.hasPrefix("strata "), "\(result.output)\(result.errors)")
            }
        }

        @Test func aPortInUse() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            for (flag, port) in [("--address", node.grpc), ("--http", node.http), ("--resp", node.resp)] {
                let others = ["--address", "--http", "--resp"].filter { $0 != flag }
                let arguments =
                    try ["--data", "other", flag, ":\(port)"] + others.flatMap { [$0, ":\(try freePort())"] }
                let result = try Program.run(Program.server, arguments, folder: cluster.folder.path)
                #expect(result.status == 1, "\(result.errors)")
                #expect(result.errors.contains("\(port)") && result.errors.contains(flag), "\(result.errors)")
                #expect(!FileManager.default.fileExists(atPath: "\(cluster.folder.path)/other"), "nothing is made")
            }
            #expect(try node.set("still", "there") == 200)
        }

        @Test func aDataFolderThatIsNotOurs() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            let folder = cluster.folder.path
            func start(_ name: String, data: String) throws -> ProgramResult {
                let ports = try (0..<3).map { _ in try freePort() }
                return try Program.run(
                    Program.server,
                    [
                        "--id", name, "--data", data, "--address", ":\(ports[0])", "--http", ":\(ports[1])", "--resp",
                        ":\(ports[2])",
                    ],
                    folder: folder)
            }
            let locked = try start("node1", data: "\(folder)/node1")
            #expect(locked.status == 1 && locked.errors.contains("another process"), "\(locked.errors)")
            _ = try node.stop()
            let foreign = try start("other", data: "\(folder)/node1")
            #expect(foreign.status == 1 && foreign.errors.contains("belongs to the node node1"), "\(foreign.errors)")
            let identity = URL(fileURLWithPath: "\(folder)/node1/node/node.json")
            let kept = try Data(contentsOf: identity)
            let newer = String(decoding: kept, as: UTF8.self).replacing("\"format\" : 2", with: "\"format\" : 99")
            try Data(newer.utf8).write(to: identity)
            let early = try start("node1", data: "\(folder)/node1")
            #expect(early.status == 1 && early.errors.contains("another version (format 99)"), "\(early.errors)")
            #expect(try Data(contentsOf: identity) == Data(newer.utf8), "nothing is changed")
            try kept.write(to: identity)
            _ = FileManager.default.createFile(atPath: "\(folder)/file", contents: Data())
            let unusable = try start("x", data: "\(folder)/file/data")
            #expect(unusable.status == 1 && unusable.errors.contains("file/data"), "\(unusable.errors)")
            try node.start()
            try cluster.waitForLeader()
        }

        @Test func aCorruptLogIsRefusedAndKept() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            for number in 0..<50 { #expect(try node.set("k\(number)", "v") == 200) }
            try node.kill()
            let path = "\(cluster.folder.path)/node1/node/keyvalue/log/00000000000000000001.log"
            let before = try Data(contentsOf: URL(fileURLWithPath: path))
            var damaged = before
            // Preallocated zeros follow the last frame.
            let end = try #require(before.lastIndex { $0 != 0 })
            damaged[end / 2] ^= 0xff
            try damaged.write(to: URL(fileURLWithPath: path))
            try node.start()
            try eventually("the status names the file") {
                try node.curl("HOST/status").body.contains("00000000000000000001.log")
            }
            #expect(try node.set("k50", "v") == 503)
            #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == damaged, "a damaged log must be left as it is")
            try node.stopWell()
            try before.write(to: URL(fileURLWithPath: path))
            try node.start()
            try cluster.waitForLeader()
            #expect(try node.get("k49") == "v")
        }

        @Test func wrongRequests() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            func expect(_ line: String, _ status: Int, _ words: String) throws {
                let answer = try node.curl(line)
                #expect(answer.status == status, "\(line): \(answer.status) \(answer.body)")
                #expect(answer.body.contains(words), "\(line): \(answer.body)")
            }
            try expect("-X POST HOST/set -d '{\"key\":'", 400, "JSON")
            try expect("-X POST HOST/set -d '{\"key\":\"\",\"value\":\"x\"}'", 400, "empty")
            try expect("-X POST HOST/set -d '{\"value\":\"x\"}'", 400, "key")
            try expect("'HOST/get'", 400, "key")
            try expect("'HOST/get?key=missing'", 404, "\"found\":false")
            try expect("HOST/nowhere", 404, "nothing at this path")
            let long = "\(cluster.folder.path)/long.json"
            let key = String(repeating: "k", count: 70_000)
            try Data("{\"key\":\"\(key)\",\"value\":\"x\"}".utf8).write(to: URL(fileURLWithPath: long))
            try expect("-X POST HOST/set -d @\(long)", 413, "65536")
            let endpoint = "--endpoint :\(node.grpc)"
            let unknown = try Program.shell(
                "Server consume --topic nothing --from-beginning \(endpoint)", folder: cluster.folder.path)
            #expect(unknown.status == 1 && unknown.errors.contains("nothing"), "\(unknown.errors)")
            _ = try Program.shell("Server topics --create t --partitions 2 \(endpoint)", folder: cluster.folder.path)
            let partition = try Program.shell(
                "Server produce --topic t --partition 7 --message x \(endpoint)", folder: cluster.folder.path)
            #expect(partition.status == 1 && partition.errors.contains("partition"), "\(partition.errors)")
            let unborn = try Program.shell(
                "Server produce --topic unborn --partition 5 --message x \(endpoint)", folder: cluster.folder.path)
            #expect(unborn.status == 1 && unborn.errors.contains("'unborn'"), "\(unborn.errors)")
            let topics = try Program.shell("Server topics --list \(endpoint)", folder: cluster.folder.path)
            #expect(topics.output == "t\n", "nothing is made for a message that has no place")
            let unauthenticated = try Program.shell(
                "Server topics reassign t 0 --to nobody --dry-run \(endpoint)", folder: cluster.folder.path)
            #expect(
                unauthenticated.status == 1 && unauthenticated.errors.contains("nobody"), "\(unauthenticated.errors)")
            // A group may wait for a topic to appear, but a user who mistyped the name needs an error.
            let mistyped = try Program.shell(
                "Server consume --topic nothing --group g \(endpoint)", folder: cluster.folder.path)
            #expect(mistyped.status == 1 && mistyped.errors.contains("'nothing'"), "\(mistyped.errors)")
            let setting = try Program.shell(
                "Server topics alter t --set retention.ms=soon \(endpoint)", folder: cluster.folder.path)
            #expect(setting.status == 1 && setting.errors.hasPrefix("Server: retention.ms can't be \"soon\""))
            #expect(!setting.errors.contains("invalidArgument"), "gRPC's words: \(setting.errors)")
            for port in [node.http, node.resp] {
                // The probe before the first request takes a late answer for a busy gRPC server.
                var other: ProgramResult?
                try eventually("the command finds the gRPC port: \(other?.errors ?? "")") {
                    other = try Program.shell("Server topics --list --endpoint :\(port)", folder: cluster.folder.path)
                    return other?.status == 0
                }
                #expect(other?.output == "t\n")
            }
        }
    }
}
