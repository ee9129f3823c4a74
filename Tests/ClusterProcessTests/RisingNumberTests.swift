// No restore, recovery or repair gives out a number again: clients hold them as fencing tokens and to resume watches.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) final class RisingNumberTests {
        private let cluster: TestCluster
        private var node: TestNode
        /// The newest number of each kind.
        private var newest: [String: UInt64] = [:]

        init() throws {
            cluster = try TestCluster(size: 1)
            node = cluster.nodes[0]
        }

        @discardableResult
        private func run(_ line: String) throws -> String {
            let result = try Program.shell(
                line.replacingOccurrences(of: "NODE", with: "--endpoint :\(node.grpc)"), folder: node.folder)
            try #require(result.status == 0, "\(line): \(result.errors)")
            return result.output
        }

        private func start() throws {
            try node.start()
            try eventually("it serves keys with revisions: \(node.log)") {
                try node.curl("HOST/readyz").status == 200 && node.status()["featureLevel"] as? Int ?? 0 >= 6
            }
        }

        private func number(_ field: String, in text: String) throws -> UInt64 {
            let rest = try #require(text.firstRange(of: field), "\(text)").upperBound
            return try #require(UInt64(text[rest...].drop { !$0.isNumber }.prefix { $0.isNumber }))
        }

        private func expectRise(of kind: String, to number: UInt64) {
            #expect(number > newest[kind, default: 0], "\(kind) \(number) follows \(newest[kind, default: 0])")
            #expect(kind == "lease" || number < 1 << 53, "\(kind) \(number) is not exact as a double")
            newest[kind] = number
        }

        private func takeNumbersOfKeys() throws {
            for (kind, field, request) in [
                ("revision", "index", "'HOST/put?key=plain&val=1'"), ("session", "client", "-X POST HOST/session"),
                ("revision", "revision", "-X PUT -d 1 'HOST/v1/kv/lock?ttl=1h'"),
                ("lease", "\"id\"", #"HOST/v1/leases -d '{"ttl":"1h"}'"#),
            ] {
                expectRise(of: kind, to: try number(field, in: node.curlUntilServed(request).body))
            }
        }

        /// Starts the node. A watch from before must be told, and new numbers must be higher.
        private func goOn() throws {
            try start()
            let seen = try #require(newest["revision"])
            try takeNumbersOfKeys()
            // A watch that is wrongly accepted never ends, so only its first line is read.
            let watch = try Program.startShell(
                "exec curl -sN -H 'Last-Event-ID: \(seen)' localhost:\(node.http)/v1/watch/lock", folder: node.folder,
                name: "watch")
            defer { watch.signal(SIGKILL) }
            try eventually("the watch is answered") { !watch.isRunning || watch.output.contains("\n") }
            #expect(watch.output.contains("compacted"), "\(watch.output)")
        }

        /// Produces as a new producer. One with a former producer's id would have its record dropped as a duplicate.
        private func expectNewRecord(at offset: Int) throws {
            #expect(try run("Server produce --topic t --message \(offset) NODE").contains("t-0 @ \(offset)"))
        }

        /// The first backup is of a store that keeps no revisions yet, unless it has history.
        @Test(arguments: [["--engine", "hashlog"], ["--history", "on"]])
        func eachRestoreIsAheadOfAllBefore(options: [String]) throws {
            node.extraArguments = options
            try start()
            try node.put("kept", "1")
            try run("Server backup first NODE")
            try takeNumbersOfKeys()
            for (round, backup) in ["first", "second", "second", "first"].enumerated() {
                if round == 1 { try run("Server backup second NODE") }
                try node.kill()
                try run("rm -r node1 && Server restore \(backup) --data node1 --address :\(node.grpc)")
                try goOn()
                #expect(try node.get("kept") == "1")
            }
        }

        @Test func aRestoreIsAheadInTermsToo() throws {
            try start()
            try run("Server backup first NODE")
            for isRestored in [false, true] {
                try node.kill()
                if isRestored { try run("rm -r node1 && Server restore first --data node1 --address :\(node.grpc)") }
                try start()
                try node.put("led", "1")
                expectRise(of: "term", to: try number("\"term\"", in: node.curl("HOST/status").body))
            }
        }

        @Test(arguments: ["lsm", "hashlog"])
        func eachRepairOfTheKeysIsAhead(engine: String) throws {
            node.extraArguments = ["--engine", engine]
            try start()
            try takeNumbersOfKeys()
            for lost in ["keyvalue/log", "keyvalue/\(engine)", "keyvalue node1/node/raft/keyvalue.*"] {
                try node.put("logged", lost)
                try node.kill()
                try run("rm -r node1/node/\(lost)")
                try run("Server storage repair --accept-loss keyvalue --data node1 --engine \(engine)")
                try run("Server storage verify node1")
                let seen = newest["revision", default: 0]
                try goOn()
                guard lost.hasSuffix(engine) else { continue }
                // What the log still had must not take the revision of another write.
                let logged = try node.curlUntilServed("-i HOST/v1/kv/logged").body
                #expect(try logged.hasSuffix(lost) && number("etag", in: logged.lowercased()) > seen)
            }
        }

        @Test func aSalvagedStoreGoesOnWhereItStood() throws {
            try start()
            for value in 1...20 { try node.put("plain", "\(value)") }
            // A backup flushes the store.
            try run("Server backup flushed NODE")
            try takeNumbersOfKeys()
            try node.kill()
            try run("cd node1/node/keyvalue && mv lsm damaged && Server storage repair --salvage damaged --to lsm")
            try start()
            try takeNumbersOfKeys()
        }

        @Test func aSurvivorWithoutItsStoreIsAhead() throws {
            let three = try TestCluster()
            try three.start()
            node = three.nodes[1]
            try eventually("the level has risen") { try node.status()["featureLevel"] as? Int ?? 0 >= 6 }
            try three.nodes[0].put("kept", "1")
            try three.nodes[0].stopWell()
            try takeNumbersOfKeys()
            for other in three.nodes { try other.kill() }
            node = three.nodes[0]
            try run("rm -r node1/node/keyvalue/lsm && Server recover --data node1 --accept-data-loss")
            try withExtendedLifetime(three) { try goOn() }
        }

        @Test func aRepairedControllerGivesOutNoProducerIDAgain() throws {
            try start()
            try run("Server topics create t --partitions 1 NODE")
            try node.stopWell()
            try run("cp -r node1/node/controller older")
            try start()
            try expectNewRecord(at: 0)
            try node.stopWell()
            try run("rm -r node1/node/controller && mv older node1/node/controller")
            try run("Server storage repair --accept-loss controller --data node1 && Server storage verify node1")
            try start()
            try expectNewRecord(at: 1)
        }

        @Test func aGroupMissesNoRecordOfARepairedPartition() throws {
            try start()
            try run("Server topics create t --partitions 1 NODE && seq 2 | Server produce --topic t NODE")
            try run("Server groups reset-offsets g --topic t --to latest NODE")
            try node.stopWell()
            try run("rm -r node1/t-0 && Server storage repair --accept-loss t-0 --data node1")
            try run("Server storage verify node1")
            try start()
            try run("seq 11 13 | Server produce --topic t NODE")
            #expect(try run("Server consume --topic t --group g --max-messages 1 NODE") == "11\n")
        }
    }
}
