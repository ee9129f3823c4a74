// `LoadGen cluster`: runs a cluster for other programs. On exit it stops the cluster and, without `--keep-data`,
// removes the data.
import ArgumentParser
import Base
import CommandOptions
import Foundation
import Glibc
import LabCluster
import LabKit
import LabScenarios
import LoadCore
import UserInput

struct ClusterCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Starts a cluster, prints its endpoints as JSON, and runs until Ctrl-C.",
        discussion: "The JSON is printed once, in one line, when the cluster has a leader.")

    @Option(help: "How many nodes.")
    var nodes = 3

    @Option(help: "The servers' disk I/O backend: posix, uring or auto.", transform: OptionValue.ioName)
    var io: String?

    @Option(help: "The allocator of the servers' stores: arena, jemalloc or system.", transform: TypedValue.word)
    var allocator: String?

    @Option(help: "The servers' storage engine: lsm or hashlog.", transform: TypedValue.word)
    var engine: String?

    @Option(help: "How the servers talk to each other: tcp or grpc.", transform: TypedValue.word)
    var transport: String?

    @OptionGroup var servers: ServerOptions

    @Option(help: "The embedded cluster's security: none, TLS alone, or TLS with a user and permissions.")
    var security = SecurityLevel.off

    @Option(help: "The folder for the nodes' data.", typed: TypedOption.path)
    var folder: String = ".bench-data"

    @Flag(help: "Keep the data and the logs.")
    var keepData = false

    @Flag(help: "Run a debug build, instead of rebuilding for release.")
    var debugOk = false

    /// The JSON document that the command prints.
    struct Endpoints: Codable, Hashable {
        struct Node: Codable, Hashable {
            var name: String
            var pid: Int32
            var grpc: String
            var http: String
            var resp: String
            var data: String
        }
        var leader: String
        var nodes: [Node]
    }

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try OptionValue.check("nodes", nodes, 1...SuitePlan.nodesMax)
        try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: debugOk)
        let server = try servers.program()
        let runtimeOptions = [("io", io), ("allocator", allocator), ("engine", engine), ("transport", transport)]
        var flags = runtimeOptions.flatMap { name, word in word.map { ["--" + name, $0] } ?? [] }
        flags += try servers.arguments()
        _ = try server.settings(flags)
        SignalThread.start()
        let data = URL(fileURLWithPath: folder).path + "/cluster-\(getpid())"
        let claim = try DataClaim(data, keepsData: keepData)
        var options = EmbeddedCluster.Options(
            nodes: nodes, folder: data, keepData: keepData, seed: UInt64(getpid()), serverArguments: flags,
            security: security)
        options.stoppedShare = servers.stoppedShare
        let cluster = try EmbeddedCluster(options, serverExecutable: server.path)
        defer {
            cluster.close(keepLogs: keepData)
            claim.release()
        }
        do throws(LoadGenError) {
            try cluster.startAll()
            if let security = cluster.security {
                ClusterAccess.current = try security.admitClients(to: cluster)
                StandardError.write("clients need \(ClusterAccess.current.arguments.joined(separator: " "))\n")
            }
            try announce(cluster, leader: try cluster.waitForLeader())
            while true {
                try Interruption.check()
                try cluster.checkAlive()
                MonotonicClock.sleep(seconds: 0.1)
            }
        } catch {
            guard error == .interrupted else { throw error }
        }
        _ = cluster.stopAll()
        return .success
    }

    private func announce(_ cluster: EmbeddedCluster, leader: Int) throws(LoadGenError) {
        let nodes = cluster.nodes.map { node in
            Endpoints.Node(
                name: node.name, pid: node.process?.pid ?? 0, grpc: "\(node.grpc)", http: "\(node.http)",
                resp: "\(node.resp)", data: node.dataFolder)
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let json = try? encoder.encode(Endpoints(leader: cluster.nodes[leader].name, nodes: nodes)) else {
            throw .failed("the endpoints could not be written as JSON")
        }
        StandardOutput.write(String(decoding: json, as: UTF8.self) + "\n")
        StandardError.write("Ctrl-C takes the cluster down\(keepData ? "" : " and removes its data")\n")
    }
}
