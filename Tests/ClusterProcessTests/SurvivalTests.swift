// Disasters: another program fills the disk, a majority is lost permanently, members vanish.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct SurvivalTests {
        /// Whether this process may mount a small disk of its own.
        static var mayMount: Bool {
            guard let folder = try? TemporaryFolder() else { return false }
            let tried = try? Program.shell(
                "mkdir m && mount -t tmpfs -o size=1m tmpfs m && umount m", folder: folder.path)
            return tried?.status == 0
        }

        @Test(.enabled(if: mayMount)) func aFullDiskServesReadsAndDeletions() throws {
            let folder = try TemporaryFolder()
            let path = folder.path
            try #require(
                try Program.shell("mkdir node1 && mount -t tmpfs -o size=400m tmpfs node1", folder: path).status == 0)
            let node = try TestNode(name: "node1", folder: path)
            defer {
                try? node.kill()
                _ = try? Program.shell("umount node1", folder: path)
            }
            try node.start()
            try eventually("it takes keys") { try node.set("a", "b") == 200 }
            #expect(try node.set("c", "d") == 200)
            // Leave 10 MiB free; the node reserves 20.
            let fill = "fallocate -l $(( ($(df --output=avail -k node1 | tail -1) - 10240) * 1024 )) node1/other"
            #expect(try Program.shell(fill, folder: path).status == 0)
            try eventually("it takes no more keys") { try node.set("e", "f") == 503 }
            #expect(node.log.contains("new records and keys are refused until space is free"))
            #expect(try node.get("a") == "b")
            #expect(try node.curl("-X DELETE 'HOST/delete?key=c'").status == 200)

            try node.kill()
            // Nothing is left at all.
            _ = try Program.shell("dd if=/dev/zero of=node1/rest bs=4k 2>/dev/null", folder: path)
            try node.start()
            try eventually("it serves reads: \(node.log)") { try node.get("a") == "b" }
            #expect(try node.set("e", "f") == 503)
            #expect(try node.curl("'HOST/get?key=c'").status == 404)
            #expect(try Program.shell("rm node1/other node1/rest", folder: path).status == 0)
            try eventually("it takes keys again") { try node.set("e", "f") == 200 }
        }

        @Test(.enabled(if: mayMount)) func aFollowerWithAFullDiskStaysAndCatchesUp() throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.extraArguments = TestNode.steadyLeader }
            let (path, follower) = (cluster.folder.path, cluster.nodes[2])
            try #require(
                try Program.shell("mkdir node3 && mount -t tmpfs -o size=400m tmpfs node3", folder: path).status == 0)
            defer {
                try? follower.kill()
                _ = try? Program.shell("umount node3", folder: path)
            }
            try cluster.start()
            let leader = cluster.nodes[0]
            try eventually("node1 leads") {
                _ = try Program.shell("Server cluster transfer node1 --endpoint :\(leader.http)", folder: path)
                return try cluster.waitForLeader() === leader
            }
            try leader.put("before", "1")
            #expect(try follower.get("before") == "1")
            // Leave 5 MiB free; a follower reserves 10.
            let fill = "fallocate -l $(( ($(df --output=avail -k node3 | tail -1) - 5120) * 1024 )) node3/other"
            #expect(try Program.shell(fill, folder: path).status == 0)
            try eventually("it says so") { try follower.status()["disk"] as? String == "full" }
            for number in 0..<20 { try leader.put("k\(number)", "v") }
            try eventually("the leader knows") {
                try Program.shell("Server cluster status --endpoint :\(leader.http)", folder: path).output
                    .contains("the disk of node3 is nearly full")
            }
            #expect(follower.log.contains("it still votes and serves the data that it has"), "\(follower.log)")
            #expect(try follower.curl("'HOST/get?key=before&consistency=stale'").status == 200)
            #expect(try follower.curl("'HOST/get?key=k19&consistency=stale'").status == 404)
            // The follower is in contact with its leader, but it has lagged for longer than the staleness bound.
            try eventually("two seconds are over") {
                try follower.curl("'HOST/get?key=k19&consistency=stale&maxStaleness=2000'").status == 503
            }
            // A read that had waited for its time-out would not name the leader.
            let refusal = try follower.curl("'HOST/get?key=k19'")
            #expect(refusal.status == 503 && refusal.body.contains("ask node1 at"), "\(refusal)")
            #expect(try Program.shell("rm node3/other", folder: path).status == 0)
            try eventually("it catches up: \(follower.log)") {
                try follower.curl("'HOST/get?key=k19&consistency=stale'").status == 200
            }
        }

        @Test func oneSurvivorGoesOn() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let folder = cluster.folder.path
            let survivor = cluster.nodes[1]
            for number in 0..<20 { try survivor.put("k\(number)", "v\(number)") }
            try survivor.change("topics create t --replication-factor 3")
            let produced = try Program.shell(
                "Server produce --topic t --message kept --endpoint :\(survivor.grpc)", folder: folder)
            #expect(produced.status == 0, "\(produced.errors)")
            try eventually("the survivor has all that the others have") {
                let applied = try cluster.nodes.map { node -> Set<Substring> in
                    let lines = try node.curl("HOST/metrics").body.split(separator: "\n")
                    return Set(lines.filter { $0.hasPrefix("strata_raft_applied_index{") })
                }
                return applied[0].count == 3 && Set(applied).count == 1
            }
            for node in cluster.nodes where node !== survivor { try node.kill() }
            try eventually("the status says who is gone") {
                let status = try Program.shell("Server cluster status --endpoint :\(survivor.http)", folder: folder)
                return status.output.split(separator: "\n").count { $0.contains(" silent ") } == 2
            }
            try survivor.kill()
            let asked = try Program.shell("Server recover --data node2", folder: folder)
            #expect(asked.status == 1 && asked.errors.contains("nothing was changed"), "\(asked.errors)")
            let recovered = try Program.shell("Server recover --data node2 --accept-data-loss", folder: folder)
            #expect(recovered.status == 0, "\(recovered.errors)")
            survivor.peers = []
            try survivor.start()
            try eventually("it takes writes: \(survivor.log)") { try survivor.set("new", "it") == 200 }
            for number in 0..<20 { #expect(try survivor.get("k\(number)") == "v\(number)") }
            let consumed = try Program.shell(
                "Server consume --topic t --from-beginning --exit-at-end --endpoint :\(survivor.grpc)", folder: folder)
            #expect(consumed.output == "kept\n", "\(consumed.errors)")
        }

        @Test func aMachineIsLookedAt() throws {
            let folder = try TemporaryFolder()
            let node = try TestNode(name: "node1", folder: folder.path)
            try node.start()
            defer { try? node.kill() }
            try eventually("it serves") { try node.set("a", "b") == 200 }
            let free = try freePort()
            let good = try Program.shell(
                "Server doctor --address :\(free) --peers :\(node.grpc) --data d", folder: folder.path)
            for found in ["disk sync", "io_uring", "open files", "s from this machine's", "is free"] {
                #expect(good.output.contains(found), "\(good.output)")
            }
            let taken = try Program.shell("Server doctor --address :\(node.grpc) --data d", folder: folder.path)
            #expect(taken.status == 1 && taken.errors.contains("port \(node.grpc)"), "\(taken.errors)")
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: folder.path).allSatisfy { !$0.contains("doctor") })
        }
    }
}
