// Nodes that know each other by names, with a resolver that is slow or hangs. A preloaded library plays the resolver.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster

extension ProcessTests {
    @Suite(.exclusive, .enabled(if: ClockShift.isPossible, "needs a C compiler for the false resolver"))
    struct PeerNameTests {
        /// Names in `.test` are loopback. A slow one takes longer than a peer has to connect. The lookup of a name
        /// hangs if the working folder has a file of that name, and says so.
        private static let resolver = #"""
            #define _GNU_SOURCE
            #include <dlfcn.h>
            #include <netdb.h>
            #include <stdio.h>
            #include <string.h>
            #include <unistd.h>

            int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **list) {
                if (name && strstr(name, ".test") && !(hints && hints->ai_flags & AI_NUMERICHOST)) {
                    if (access(name, F_OK) == 0) {
                        dprintf(2, "a lookup hangs\n");
                        for (;;) pause();
                    }
                    if (strstr(name, ".slow.")) usleep(700000);
                    name = "127.0.0.1";
                }
                return ((__typeof__(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(name, port, hints, list);
            }
            """#

        private func startCluster(in domain: String) throws -> TestCluster {
            let cluster = try TestCluster()
            let folder = cluster.folder.path
            try Self.resolver.write(toFile: folder + "/resolver.c", atomically: false, encoding: .utf8)
            let compiled = try Program.shell("cc -shared -fPIC -o resolver.so resolver.c -ldl", folder: folder)
            try #require(compiled.status == 0, "\(compiled.errors)")
            let addresses = cluster.nodes.map { "\($0.name).\(domain):\($0.grpc)" }
            for (node, address) in zip(cluster.nodes, addresses) {
                node.peers = []
                node.extraArguments = ["--advertise", address, "--peers", addresses.joined(separator: ",")]
                node.environment = ["LD_PRELOAD": folder + "/resolver.so"]
            }
            try cluster.start()
            return cluster
        }

        @Test func aSlowLookupIsNotPartOfTheTimeToConnect() throws {
            let cluster = try startCluster(in: "slow.test")
            try cluster.nodes[0].put("a", "b")
            #expect(try cluster.nodes[1].get("a") == "b")
        }

        @Test func aLookupThatHangsKeepsNoOtherPeerAway() throws {
            let cluster = try startCluster(in: "test")
            let (staying, restarted, gone) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try staying.put("a", "b")
            try Data().write(to: URL(fileURLWithPath: "\(cluster.folder.path)/\(gone.name).test"))
            try gone.kill()
            try eventually("the name of the stopped node is looked up") { staying.log.contains("a lookup hangs") }
            try restarted.kill()
            try restarted.start()
            try restarted.put("a", "c")
            #expect(try staying.get("a") == "c")
        }
    }
}
