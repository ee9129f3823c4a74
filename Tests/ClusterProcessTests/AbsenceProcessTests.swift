// Files of real nodes are removed, truncated or altered between two starts. A node refuses the damaged group by name,
// or rebuilds it. It must never lose acknowledged data silently.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct AbsenceProcessTests {
        private func produce(
            _ message: String, _ node: TestNode, acks: String = "quorum", _ cluster: TestCluster
        ) throws -> ProgramResult {
            let result = try Program.shell(
                "Server produce --topic tt --message \(message) --acks \(acks) --endpoint :\(node.grpc)",
                folder: cluster.folder.path)
            if result.status != 0 { print("produce \(message) ended with \(result.status): \(result.errors)") }
            return result
        }

        private func create(_ node: TestNode) throws { try node.change("topics --create tt --partitions 1") }

        /// The records that a consumer reads through one node; none if it is refused.
        private func records(_ node: TestNode, _ cluster: TestCluster) throws -> [String] {
            let result = try Program.shell(
                "Server consume --topic tt --from-beginning --exit-at-end --endpoint :\(node.grpc)",
                folder: cluster.folder.path)
            return result.output.split(separator: "\n").map(String.init)
        }

        private func verify(_ node: TestNode, _ cluster: TestCluster) throws -> ProgramResult {
            try Program.shell("Server storage verify \(node.name)", folder: cluster.folder.path)
        }

        private func path(_ node: TestNode, _ rest: String) -> String { "\(node.folder)/\(node.name)/\(rest)" }

        private func segment(_ node: TestNode, _ log: String) throws -> String {
            let names = try FileManager.default.contentsOfDirectory(atPath: path(node, log))
            return path(node, "\(log)/" + (try #require(names.filter { $0.hasSuffix(".log") }.max())))
        }

        private func flip(_ file: String, fromEndOfData distance: Int) throws {
            var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
            // Segments are preallocated, so zeros follow the last frame.
            let end = try #require(bytes.lastIndex { $0 != 0 }) + 1
            bytes[end - distance] ^= 4
            try bytes.write(to: URL(fileURLWithPath: file))
        }

        // MARK: A log that is missing

        /// Regression: a missing log was treated as a new one, and offset 0 was assigned again.
        @Test(arguments: ["rm -r node1/tt-0", "rm node1/tt-0/*.log", "truncate -s 0 node1/tt-0/*.log"])
        func aLoneNodeRefusesATopicWithoutItsLog(order: String) throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            for number in 0..<3 { #expect(try produce("m\(number)", node, cluster).status == 0) }
            try node.stopWell()
            _ = try Program.shell(order, folder: cluster.folder.path)
            #expect(try verify(node, cluster).status != 0)
            try node.start()
            try cluster.waitForLeader()
            let answer = try produce("again", node, cluster)
            #expect(answer.status != 0 && answer.errors.contains("tt-0"), "\(answer.output) \(answer.errors)")
            #expect(node.log.contains("repair --accept-loss tt-0"), "\(node.log.suffix(1000))")
            #expect(try node.set("others", "serve") == 200)
            let text = try node.curl("HOST/metrics").body
            #expect(text.contains("strata_groups_unavailable 1"))
        }

        /// If a partition's name is too long for a file name, the state file is named after the group's number, and the
        /// copy of the damaged folder gets a shortened name.
        @Test(arguments: [1, 249]) func aLoneNodeGoesOnWithWhatIsLeftWhenTheLossIsAccepted(letters: Int) throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            let topic = String(repeating: "x", count: letters)
            func order(_ words: String) throws -> ProgramResult {
                try Program.shell("Server \(words)", folder: cluster.folder.path)
            }
            func produce(_ message: String) throws -> ProgramResult {
                try order("produce --topic \(topic) --message \(message) --acks quorum --endpoint :\(node.grpc)")
            }
            #expect(try order("topics --create \(topic) --partitions 1 --endpoint :\(node.grpc)").status == 0)
            for message in ["a", "b", "c"] { #expect(try produce(message).status == 0) }
            try node.stopWell()
            try flip(try segment(node, "\(topic)-0"), fromEndOfData: 100)
            let result = try order("storage repair --accept-loss \(topic)-0 --data node1")
            #expect(result.status == 0, "\(result.errors)")
            try node.start()
            try cluster.waitForLeader()
            try eventually("the topic is served again") { try produce("d").status == 0 }
            let read = try order("consume --topic \(topic) --from-beginning --max-messages 3 --endpoint :\(node.grpc)")
            #expect(["a", "b", "d"].allSatisfy { read.output.contains($0) }, "\(read.output) \(read.errors)")
        }

        /// n1 and n2 acknowledge records that n3 lacks, then n2 loses its folder. n3 must not become the leader.
        @Test func aMajorityOfWhichOneLostItsFolderForgetsNothing() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let (n1, n2, n3) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try create(n1)
            #expect(try produce("first", n1, cluster).status == 0)
            try eventually("n3 has the record") {
                try Program.shell("grep -q first node3/tt-0/*.log", folder: cluster.folder.path).status == 0
            }
            _ = try n3.stop()
            for number in 0..<5 { #expect(try produce("m\(number)", n1, cluster).status == 0) }
            _ = try n1.stop()
            _ = try n2.stop()
            try FileManager.default.removeItem(atPath: path(n2, "tt-0"))
            try n2.start()
            try n3.start()
            try cluster.waitForLeader()
            try eventually("n2 has noticed its loss: \(n2.log)") { n2.log.contains("tt-0") }
            // The command waits for a leader until its own time-out. Offset 1 must not be assigned again.
            let answer = try Program.shell(
                "Server produce --topic tt --message wrong --endpoint :\(n3.grpc)",
                folder: cluster.folder.path)
            #expect(!answer.output.contains("tt-0 @ 1"), "\(answer.output)")
            try n1.start()
            try eventually("the six records are there") {
                Array(try records(n1, cluster).prefix(6)) == ["first"] + (0..<5).map { "m\($0)" }
            }
            try eventually("n2 has them again") {
                Array(try records(n2, cluster).prefix(6)) == ["first"] + (0..<5).map { "m\($0)" }
            }
            #expect(n2.log.contains("tt-0"), "it says what it lost")
        }

        // MARK: Damage at the end

        /// After a clean stop nothing at the end can be a torn write.
        @Test func damageInTheLastBatchIsNoTornTail() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            for message in ["a", "b", "c"] { #expect(try produce(message, node, cluster).status == 0) }
            try node.stopWell()
            #expect(try verify(node, cluster).status == 0)
            // A sync marker of 48 bytes follows the last batch.
            try flip(try segment(node, "tt-0"), fromEndOfData: 48 + 5)
            let verified = try verify(node, cluster)
            #expect(verified.status != 0, "\(verified.output)")
            try node.start()
            try cluster.waitForLeader()
            #expect(try produce("d", node, cluster).status != 0, "offset 2 is taken")
            #expect(node.log.contains("tt-0 is refused"), "\(node.log.suffix(1000))")
        }

        /// A crash can leave half a frame at the end. The node truncates it, logs that and counts it.
        @Test func aTornTailIsCutAndSaid() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            #expect(try produce("a", node, cluster).status == 0)
            try node.waitForSeal(of: "tt-0")
            try node.kill()
            let file = try segment(node, "tt-0")
            var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
            let end = try #require(bytes.lastIndex { $0 != 0 }) + 1
            let torn = Data(repeating: 0x5a, count: 30)
            if end + torn.count > bytes.count { bytes.append(Data(count: torn.count)) }
            bytes.replaceSubrange(end..<end + torn.count, with: torn)
            try bytes.write(to: URL(fileURLWithPath: file))
            #expect(try verify(node, cluster).status != 0)
            try node.start()
            try cluster.waitForLeader()
            #expect(try produce("b", node, cluster).output.contains("@ 1"))
            #expect(node.log.contains("cut off at byte"), "\(node.log.suffix(1000))")
            let text = try node.curl("HOST/metrics").body
            #expect(text.contains("strata_diagnostics_total{kind=\"torn_tail\"} 1"))
        }

        /// No checksum detects truncation at a frame boundary. An idle log is sealed, so its durable floor does.
        @Test func aFrameThatIsCutOffAnIdleLogIsNoticedAfterAKill() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            for message in ["a", "b", "c"] { #expect(try produce(message, node, cluster).status == 0) }
            try node.waitForSeal(of: "tt-0")
            try node.kill()
            let file = try segment(node, "tt-0")
            let dump = try Program.shell("Server storage dump log \(file)", folder: cluster.folder.path).output
            // The byte at which the last batch of records begins: the first column of its row.
            let last = try #require(dump.split(separator: "\n").last { $0.contains("records ") }, "\(dump)")
            let start = try #require(last.split(separator: " ").first.flatMap { UInt64($0) }, "\(dump)")
            let handle = try FileHandle(forUpdating: URL(fileURLWithPath: file))
            try handle.truncate(atOffset: start)
            try handle.close()
            let verified = try verify(node, cluster)
            #expect(verified.status != 0 && verified.output.contains("recorded as durable"), "\(verified.output)")
            try node.start()
            try cluster.waitForLeader()
            #expect(try produce("d", node, cluster).status != 0, "offset 2 is taken")
            #expect(node.log.contains("accept-loss tt-0"), "\(node.log.suffix(1000))")
        }

        /// Regression: the controller's last entry created a topic, and dropping it deleted the topic's records.
        @Test func aFlippedBitDoesNotTakeATopicWithIt() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            #expect(try produce("a", node, cluster).status == 0)
            try node.stopWell()
            let file = try segment(node, "node/controller")
            let good = try Data(contentsOf: URL(fileURLWithPath: file))
            try flip(file, fromEndOfData: 48 + 5)
            try node.start()
            let result = try #require(try node.program?.wait())
            #expect(result.status != 0 && result.errors.contains("controller"), "\(result.errors.suffix(1000))")
            try good.write(to: URL(fileURLWithPath: file))
            try node.start()
            try cluster.waitForLeader()
            try eventually("the record is there") { try records(node, cluster) == ["a"] }
        }

        /// Regression: short logs look alike, and one restored into the wrong folder was served as another topic.
        @Test func aTopicsLogInAnothersPlaceIsRefused() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            #expect(try produce("a", node, cluster).status == 0)
            let other = try Program.shell(
                "Server produce --topic other --message b --endpoint :\(node.grpc)", folder: cluster.folder.path)
            #expect(other.status == 0, "\(other.errors)")
            try node.stopWell()
            let swap = "cd node1 && mv tt-0 kept && mv other-0 tt-0 && mv kept other-0"
            _ = try Program.shell(swap, folder: cluster.folder.path)
            try node.start()
            try cluster.waitForLeader()
            #expect(try records(node, cluster) == [])
            #expect(node.log.contains("log of other-0"), "\(node.log.suffix(1000))")
            try node.stopWell()
            _ = try Program.shell(swap, folder: cluster.folder.path)
            try node.start()
            try eventually("the records are where they belong") { try records(node, cluster) == ["a"] }
        }

        // MARK: Identity

        /// The key-value group alone is refused; the topics are served.
        @Test(arguments: ["truncate -s 40 node1/node/keyvalue/log/*.log", "rm -r node1/node/keyvalue/log"])
        func aKeyValueGroupThatCannotBeOpenedStopsNoTopic(order: String) throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try create(node)
            #expect(try produce("a", node, cluster).status == 0)
            #expect(try node.set("a", "b") == 200)
            try node.stopWell()
            _ = try Program.shell("cp -r node1 kept; " + order, folder: cluster.folder.path)
            try node.start()
            try eventually("the topic is served") { try records(node, cluster) == ["a"] }
            #expect(try node.set("a", "c") == 503, "no key is forgotten")
            let status = try node.curl("HOST/status").body
            #expect(status.contains("keyvalue") && status.contains("accept-loss keyvalue"), "\(status)")
            try node.stopWell()
            _ = try Program.shell("rm -r node1; mv kept node1", folder: cluster.folder.path)
            try node.start()
            try cluster.waitForLeader()
            #expect(try node.get("a") == "b")
        }

        @Test(arguments: ["node/raft/keyvalue.state", "node/raft/controller.state", "node/node.json"])
        func noIdentityIsMadeAnew(file: String) throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            #expect(try node.set("a", "b") == 200)
            try node.stopWell()
            let kept = try Data(contentsOf: URL(fileURLWithPath: path(node, file)))
            try FileManager.default.removeItem(atPath: path(node, file))
            #expect(try verify(node, cluster).status != 0)
            try node.start()
            let result = try #require(try node.program?.wait())
            let name = try #require(file.split(separator: "/").last?.split(separator: ".").first)
            #expect(result.status != 0 && result.errors.contains(name), "\(result.errors.suffix(1000))")
            try kept.write(to: URL(fileURLWithPath: path(node, file)))
            try node.start()
            try cluster.waitForLeader()
            #expect(try node.get("a") == "b")
        }

        private struct Starts: Decodable {
            struct Start: Decodable, Equatable { var nonce: UInt64 }
            var newest: Start
            var members: [Start]
        }

        private func starts(of node: TestNode) throws -> Starts {
            try JSONDecoder().decode(Starts.self, from: Data(contentsOf: URL(filePath: path(node, "node/starts.json"))))
        }

        /// A member started from an old copy of its folder lacks writes that it acknowledged. Regression: it formed a
        /// majority with a member that had been down, and those writes were lost.
        @Test func aMemberThatComesBackFromACopyOfItsFolderIsRefused() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let (n1, n2, n3) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try n1.put("a", "old")
            try n2.stopWell()
            _ = try Program.shell("cp -r node2 copy", folder: cluster.folder.path)
            let copied = try starts(of: n2).newest
            try n2.start()
            try eventually("node3 remembers node2's start") {
                let newest = try starts(of: n2).newest
                return try newest != copied && starts(of: n3).members.contains(newest)
            }
            try n3.stopWell()
            try eventually("a write without node3") { try n1.set("a", "new") == 200 }
            try n1.stopWell()
            try n2.stopWell()
            _ = try Program.shell("mv node2 kept; mv copy node2", folder: cluster.folder.path)
            try n2.start()
            try n3.start()
            try eventually("node3 says why it refuses node2") { n3.log.contains("a copy of its data folder") }
            #expect(try n3.set("b", "c") == 503, "the two elect nobody")
            for _ in 0..<2 {
                try n2.stopWell()
                try n2.start()
                try eventually("the copy is refused again") { n2.log.contains("a copy of its data folder") }
            }
            #expect(try n3.set("b", "c") == 503)
            try n2.stopWell()
            _ = try Program.shell("rm -r node2; mv kept node2", folder: cluster.folder.path)
            try n2.start()
            try eventually("the folder itself is let in") { try n3.get("a") == "new" }
        }

        /// Two processes with the same name and copies of one folder could vote twice in a term.
        @Test func aCopyBesideTheRunningMemberIsRefused() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let (n1, n3) = (cluster.nodes[0], cluster.nodes[2])
            // During the first elections, the copy could get an entry without the vote before it, and would not start.
            try n1.put("before", "the copy")
            try eventually("node2 has entries of both groups") {
                try cluster.nodes[1].get("before") != nil && cluster.nodes[1].status()["featureLevel"] as? Int ?? 0 > 0
            }
            _ = try Program.shell("mkdir beside; cp -r node2 beside", folder: cluster.folder.path)
            let copy = try TestNode(name: "node2", folder: cluster.folder.path + "/beside")
            copy.peers = [n1.grpc, n3.grpc]
            try copy.start()
            defer { try? copy.kill() }
            try eventually("the copy hears why") { copy.log.contains("copies of one data folder") }
            #expect(try copy.set("a", "b") == 503)
            try n1.put("a", "b")
            try n3.kill()
            try eventually("the member itself still counts") { try n1.set("a", "c") == 200 }
        }

        // MARK: The last membership change

        /// Regression: the commit index began at 0 after each start, so a removed node still counted and an added one
        /// did not. Two of the three new members could not elect a leader.
        @Test func aMajorityOfTheNewMembersElectsAfterAFullStop() throws {
            let cluster = try TestCluster()
            try cluster.start()
            func command(_ line: String, _ node: TestNode) throws -> ProgramResult {
                try Program.shell("Server cluster \(line) --endpoint :\(node.http)", folder: cluster.folder.path)
            }
            let (n1, n2, n3) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try n1.put("a", "b")
            let n4 = try TestNode(name: "node4", folder: cluster.folder.path)
            n4.peers = cluster.nodes.map(\.grpc)
            n4.extraArguments = ["--join"]
            try n4.start()
            defer { try? n4.kill() }
            try eventually("node4 asks to be added") {
                try command("status", n1).output.contains("node4 waits to be added")
            }
            try n1.change("cluster add node4")
            try eventually("node4 votes in every group") {
                try command("status", n1).output.split(separator: "\n")
                    .contains { $0.hasPrefix("node4") && $0.contains(" 2/2 ") && $0.hasSuffix("0/2") }
            }
            try cluster.kill(n3, noticedBy: n1)
            try n1.change("cluster remove node3")
            try eventually("node3 is no member any more") { try !command("status", n1).output.contains("node3") }
            try n1.put("c", "d")
            for node in [n1, n2, n4] { try node.kill() }
            // The members are now node1, node2 and node4.
            for node in [n2, n4] { try node.start() }
            try eventually("two of the three new members have a leader") {
                let names = Set(try [n2, n4].map { try $0.status()["leader"] as? String ?? "" })
                return names.count == 1 && !names.contains("")
            }
            #expect(try n2.get("c") == "d")
        }
    }
}
