// Leaders send a returning follower less than 1.5 times the bytes that it lacks, and not one copy for each heartbeat
// that waited in a socket.
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster

/// The sum of a sample over the metrics of nodes.
private func total(_ sample: String, at addresses: [String], in folder: String) throws -> Double {
    try addresses.reduce(0) { sum, address in
        let text = try Program.shell("curl -s '\(address)/metrics'", folder: folder).output
        let line = text.split(separator: "\n").first { $0.hasPrefix(sample + " ") }
        guard let value = line.flatMap({ Double($0.dropFirst(sample.count + 1)) }) else {
            throw TestFailure("\(address) has no \(sample)")
        }
        return sum + value
    }
}

/// Bytes that nodes have sent to one other node. They include heartbeats, a few kilobytes a second.
private func sentBytes(to peer: String, by addresses: [String], in folder: String) throws -> Double {
    try total("strata_peer_sent_bytes_total{peer=\"\(peer)\"}", at: addresses, in: folder)
}

/// Waits until a leader has stopped sending entries to a silent peer. The log's line about the silence may come
/// earlier: the transport writes it, and the host starts counting anew after each pause of its own.
private func waitUntilGivenUp(_ peer: String, by leader: TestNode, in folder: String) throws {
    let addresses = ["localhost:\(leader.http)"]
    let sent = try sentBytes(to: peer, by: addresses, in: folder)
    try eventually("the leader waits for no acknowledgement of \(peer)") {
        // The host refreshes both figures together, so more bytes show that the gauge is newer than the last write.
        try sentBytes(to: peer, by: addresses, in: folder) > sent
            && total("strata_raft_inflight_bytes", at: addresses, in: folder) == 0
    }
}

/// Waits until a peer lacks nothing and the groups sleep, so that no more entries will be sent.
private func waitUntilSettled(_ peer: String, by addresses: [String], in folder: String) throws {
    try eventually("\(peer) has caught up and all groups sleep") {
        try total("strata_follower_lag_entries{peer=\"\(peer)\"}", at: addresses, in: folder) == 0
            && total("strata_groups_awake", at: addresses, in: folder) == 0
    }
}

extension ProcessTests {
    @Suite(.exclusive) struct ReturningFollowerTests {
        @Test(arguments: [["--transport", "tcp"], ["--transport", "grpc"]])
        func aFollowerThatWasStoppedIsSentLittleMoreThanItLacks(arguments: [String]) throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.extraArguments = arguments + TestNode.steadyLeader }
            try cluster.start()
            let leader = try cluster.waitForLeader()
            let follower = try #require(cluster.nodes.first { $0 !== leader })
            let others = cluster.nodes.filter { $0 !== follower }.map { "localhost:\($0.http)" }
            func sent() throws -> Double { try sentBytes(to: follower.name, by: others, in: cluster.folder.path) }
            let value = String(repeating: "v", count: 16 << 10)
            try leader.put("before", value)
            let before = try sent()
            follower.program?.signal(SIGSTOP)
            var lacked = 0
            for number in 0..<60 {
                try leader.put("k\(number)", value)
                lacked += value.utf8.count
                // Entries that leave before the pause is noticed may be sent twice. Their number must not grow with
                // the speed of the machine.
                if number == 9 { try waitUntilGivenUp(follower.name, by: leader, in: cluster.folder.path) }
            }
            // From here on the follower is sent only heartbeats.
            let rest = try sent()
            try eventually("a few hundred heartbeats wait for the follower") { try sent() > rest + 25_000 }
            let returning = try sent()
            follower.program?.signal(SIGCONT)
            try eventually("the follower has everything") { try follower.get("k59") == value }
            try waitUntilSettled(follower.name, by: others, in: cluster.folder.path)
            let after = try sent()
            let (whole, afterReturn) = (after - before, after - returning)
            print("\(arguments): lacked \(lacked) bytes, was sent \(Int(whole)), \(Int(afterReturn)) after its return")
            #expect(afterReturn < 1.5 * Double(lacked))
            // The bound also holds with the bytes sent before the leader noticed the pause.
            #expect(whole < 1.5 * Double(lacked))
        }

        /// With several groups, a link that drops packets, and new connections.
        @Test(
            .enabled(if: NamespaceNetwork.isPossible, "needs root and iproute2 for network namespaces"),
            arguments: [["--transport", "tcp"], ["--transport", "grpc"]])
        func aNodeThatWasCutOffIsSentLittleMoreThanItLacks(arguments: [String]) throws {
            let folder = try TemporaryFolder()
            let cluster = try EmbeddedCluster.inNamespaces(folder, arguments + TestNode.steadyLeader)
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            let leader = try cluster.waitForLeader(seconds: waitSecondsMax)
            let cut = (leader + 1) % 3
            let others = cluster.nodes.indices.filter { $0 != cut }.map { "\(cluster.nodes[$0].http)" }
            func sent() throws -> Double { try sentBytes(to: cluster.nodes[cut].name, by: others, in: folder.path) }
            let endpoint = "--endpoint \(cluster.nodes[leader].grpc)"
            let made = try Program.shell(
                "Server topics --create t --partitions 4 \(endpoint) && yes v | tr -d '\\n' | head -c 16384 > value "
                    + "&& for i in $(seq 30); do cat value; echo; done > values", folder: folder.path)
            #expect(made.status == 0, "\(made.errors)")
            func losses() throws -> [Int] {
                try [leader, (leader + 2) % 3].map { try cluster.lines("lost a peer", of: $0, about: cut) }
            }
            let lossesBefore = try losses()
            try cluster.network.isolate(cut, of: 3)
            let before = try sent()
            try eventually("the other nodes lead all groups") {
                try total("strata_groups_led", at: others, in: folder.path)
                    == total("strata_groups", at: [others[0]], in: folder.path)
            }
            for partition in 0..<4 {
                let produced = try Program.shell(
                    "Server produce --topic t --partition \(partition) \(endpoint) < values > /dev/null",
                    folder: folder.path)
                #expect(produced.status == 0, "\(produced.errors)")
            }
            let lacked = 4.0 * 30 * 16384
            try eventually("the connections to the node have timed out: \(cluster.logTails())") {
                try zip(losses(), lossesBefore).allSatisfy { $0 > $1 }
            }
            let returning = try sent()
            try cluster.network.heal()
            try waitUntilSettled(cluster.nodes[cut].name, by: others, in: folder.path)
            let afterReturn = try sent() - returning
            print(
                "\(arguments): lacked \(Int(lacked)) bytes, was sent \(Int(returning - before)) while it was cut off, "
                    + "\(Int(afterReturn)) after it")
            #expect(afterReturn < 1.5 * lacked, "\(cluster.logTails())")
            #expect(afterReturn > 0.9 * lacked || returning - before > 0.9 * lacked, "it has not caught up")
        }
    }
}
