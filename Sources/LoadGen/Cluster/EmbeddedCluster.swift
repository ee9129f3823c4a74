// The cluster that LoadGen starts for itself: real server processes on this machine, in a fresh folder. Its owner must
// call `close(keepLogs:)`, which kills the nodes and removes their data unless it is to be kept.
import Base
package import Foundation
import Glibc
import LabKit
package import LoadCore
import UserInput

/// One node of the embedded cluster.
package struct EmbeddedNode: Sendable {
    package let name: String
    package let grpc: SocketAddress
    package let http: SocketAddress
    package let resp: SocketAddress
    package let dataFolder: String
    let logPath: String
    package var arguments: [String]
    /// A prefix of the command line, e.g. to enter a network namespace.
    var entry: [String] = []
    /// The node's wall clock; nil if it can't be set.
    var clock: ClockShift?
    package var process: ChildProcess?
    /// Whether the node lost its folder and asks to be added as a new member.
    var joins = false
    /// The node is paused, is shutting down or may die of a fault. It is not `reachable`, and its exit is not an error.
    var isDisturbed = false

    package var probe: NodeProbe { NodeProbe(address: http) }
}

/// Nodes under LoadGen's control. Used by the main thread only.
package final class EmbeddedCluster {
    package struct Options {
        package var nodes: Int
        /// Absolute; holds the nodes' folders and logs.
        package var folder: String
        package var keepData: Bool
        package var seed: UInt64
        /// Further arguments for each server.
        package var serverArguments: [String]
        /// The network between the nodes.
        package var network: NetworkKind
        /// Whether the nodes' wall clocks can be set; needs a C compiler.
        package var hasFalseClocks: Bool = false
        package var security: SecurityLevel
        /// The share of the time in which the nodes are stopped.
        package var stoppedShare: Double = 0
        /// The delay in each direction of each link; needs the proxy.
        package var linkDelaySeconds: Double = 0
        /// The ports of an earlier cluster of the same size; nil for any free ports.
        package var ports: [UInt16]?

        package init(
            nodes: Int = 3, folder: String, keepData: Bool = false, seed: UInt64, serverArguments: [String] = [],
            network: NetworkKind = .loopback, security: SecurityLevel = .off
        ) {
            self.nodes = nodes
            self.folder = folder
            self.keepData = keepData
            self.seed = seed
            self.serverArguments = serverArguments
            self.network = network
            self.security = security
        }
    }

    package var nodes: [EmbeddedNode] = []
    /// The network between the nodes.
    package private(set) var network = ClusterNetwork.loopback
    /// Nil without security.
    package private(set) var security: EmbeddedSecurity?
    package let ports: [UInt16]
    /// Whether the data stays when the cluster is taken down.
    private var keepsData: Bool
    private let options: Options
    private let executable: String
    private var slowDown: SlowDown?

    package static let startSeconds = 20.0
    static let stopSeconds = 10.0
    private static let logTailLines = 15

    /// Prepares the folder, the ports and the network; starts no node yet.
    package init(_ options: Options, serverExecutable: String) throws(LoadGenError) {
        self.options = options
        keepsData = options.keepData
        executable = serverExecutable
        let count = options.nodes * EmbeddedCluster.portsPerNode
        ports =
            if let known = options.ports, known.count == count { known } else {
                try FreePorts.find(count, seed: options.seed)
            }
        do {
            try FileManager.default.createDirectory(atPath: options.folder, withIntermediateDirectories: true)
        } catch {
            throw LoadGenError.cluster(
                "can't create \(options.folder): \(error); run LoadGen in a folder you may write")
        }
        switch options.network {
        case .loopback: break
        case .proxy:
            let (links, usual) = (try Self.links(ports, options), UInt64(options.linkDelaySeconds * 1e9))
            network = .proxy(try FaultProxy(links, nodes: options.nodes, seed: options.seed, delayNanoseconds: usual))
        case .namespaces: network = .namespaces(try NamespaceNetwork(nodes: options.nodes))
        }
        if options.security != .off {
            security = try EmbeddedSecurity(options.security, folder: options.folder + "/security")
        }
        var launch = options
        // A namespace's address is beyond loopback. Secured servers ignore the flag.
        if options.network == .namespaces { launch.serverArguments.append("--insecure-listen") }
        for index in 0..<options.nodes {
            var node = try EmbeddedCluster.node(index, ports, launch, network)
            if let security {
                // Behind the proxy, nodes tell clients the addresses of their links.
                let links = (0..<options.nodes).map { Self.linkHost(from: $0, to: index) }
                node.arguments += try security.serverArguments(node: node.name, hosts: [node.grpc.host] + links)
            }
            if options.hasFalseClocks {
                let clock = try ClockShift(folder: options.folder, name: node.name)
                node.clock = clock
                node.entry += clock.entry
            }
            nodes.append(node)
        }
        if options.stoppedShare > 0 { slowDown = SlowDown(share: options.stoppedShare) }
    }

    /// Keeps the data after shutdown, so that a failure can be investigated.
    package func keepData() {
        keepsData = true
    }

    /// Whether the nodes' wall clocks can be set.
    package var hasFalseClocks: Bool { options.hasFalseClocks }

    /// Sets a node's wall clock ahead of the true one, or behind it.
    func setClock(ahead seconds: Double, at index: Int) throws(LoadGenError) {
        guard let clock = nodes[index].clock else {
            throw LoadGenError.failed(
                "the clock of \(nodes[index].name) can't be set: it was started without a clock shift")
        }
        try clock.set(seconds: seconds)
    }

    /// gRPC, HTTP, RESP, and framed TCP of peers.
    private static let portsPerNode = 4

    private static func node(
        _ index: Int, _ allPorts: [UInt16], _ options: Options, _ network: ClusterNetwork
    ) throws(LoadGenError) -> EmbeddedNode {
        let name = "node\(index + 1)"
        let data = "\(options.folder)/\(name)"
        let ports = Array(allPorts[index * portsPerNode..<(index + 1) * portsPerNode])
        func host(_ node: Int) -> String {
            if case .namespaces(let namespaces) = network { namespaces.host(node) } else { "127.0.0.1" }
        }
        let own = host(index)
        var arguments = [
            "--id", name, "--address", "\(own):\(ports[0])", "--http", "\(own):\(ports[1])", "--resp",
            "\(own):\(ports[2])", "--data", data,
        ]
        let isProxied = options.network == .proxy
        let peers = (0..<options.nodes).filter { $0 != index }.map { other in
            let port = allPorts[other * portsPerNode]
            return isProxied
                ? "node\(other + 1)=\(linkHost(from: index, to: other)):\(port)" : "\(host(other)):\(port)"
        }
        if !peers.isEmpty {
            arguments += ["--peers", peers.joined(separator: ",")]
        }
        // Always given: the nodes inherit the environment, and the image sets one STRATA_PEER_PORT.
        arguments += ["--peer-port", isProxied ? "\(ports[3])" : "0"]
        var node = EmbeddedNode(
            name: name, grpc: try SocketAddress(host: own, port: ports[0]),
            http: try SocketAddress(host: own, port: ports[1]),
            resp: try SocketAddress(host: own, port: ports[2]), dataFolder: data,
            logPath: "\(options.folder)/\(name).log", arguments: arguments + options.serverArguments)
        if case .namespaces(let namespaces) = network { node.entry = namespaces.entry(index) }
        return node
    }

    /// All of 127.0.0.0/8 is loopback, so the address can encode sender and receiver. The port is the receiver's.
    private static func linkHost(from: Int, to: Int) -> String { "127.77.\(from + 1).\(to + 1)" }

    private static func links(_ ports: [UInt16], _ options: Options) throws(LoadGenError) -> [ProxyLink] {
        var links: [ProxyLink] = []
        for from in 0..<options.nodes {
            for to in 0..<options.nodes where to != from {
                for port in [ports[to * portsPerNode], ports[to * portsPerNode + 3]] {
                    links.append(
                        ProxyLink(
                            from: from, to: to,
                            listen: try SocketAddress(host: linkHost(from: from, to: to), port: port),
                            target: try SocketAddress(host: "127.0.0.1", port: port)))
                }
            }
        }
        return links
    }

    /// The server in the folder of `loadgen`, under its built or its installed name. If there is none, the path at
    /// which it is expected.
    package static func serverPath(beside loadgen: String) -> String {
        let expected = ProgramName.pair(of: .loadGen, calledAs: loadgen).server
        let names = [expected, ProgramName.Pair.built.server, ProgramName.Pair.installed.server]
        let own = URL(fileURLWithPath: loadgen)
        let paths = [own, own.resolvingSymlinksInPath()].flatMap { (file: URL) -> [String] in
            names.map { file.deletingLastPathComponent().appendingPathComponent($0).path }
        }
        return paths.first { path in
            var status = stat()
            return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && access(path, X_OK) == 0
        } ?? paths[0]
    }

    /// The server's binary beside LoadGen's own.
    package static func serverExecutable() throws(LoadGenError) -> String {
        let own = try LoadGenError.wrapping(PackageCheckout.runningExecutable())
        let path = serverPath(beside: own)
        guard access(path, X_OK) == 0 else {
            let configuration = RunEnvironment.isDebugBuild ? "debug" : "release"
            let remedy =
                PackageCheckout.containing(executable: own) == nil
                ? "put both programs into one folder, or measure a running cluster with --endpoints"
                : "build it with: swift build -c \(configuration) --product Server"
            throw LoadGenError.cluster("there is no server at \(path); \(remedy)")
        }
        return path
    }

    package var folder: String { options.folder }
    package var respEndpoints: [SocketAddress] { nodes.map(\.resp) }
    package var grpcEndpoints: [SocketAddress] { nodes.map(\.grpc) }
    /// The processes of the running nodes.
    package var processes: [(name: String, pid: pid_t)] {
        nodes.compactMap { node in node.process.map { (node.name, $0.pid) } }
    }

    /// Starts every node whose `process` is nil.
    package func startAll() throws(LoadGenError) {
        for index in nodes.indices where nodes[index].process == nil {
            try start(index)
        }
    }

    package func start(_ index: Int) throws(LoadGenError) {
        precondition(nodes[index].process == nil, "a node is started once")
        nodes[index].isDisturbed = false
        let line =
            nodes[index].entry + [executable] + nodes[index].arguments + (nodes[index].joins ? ["--join"] : [])
        let process = try ChildProcess(
            executable: line[0], arguments: Array(line.dropFirst()), logPath: nodes[index].logPath)
        nodes[index].process = process
        slowDown?.add(process)
    }

    /// SIGKILL.
    /// - Returns: when, just before the signal was sent.
    package func kill(_ index: Int) -> UInt64 {
        let now = MonotonicClock.now()
        nodes[index].process?.killNow()
        nodes[index].process = nil
        return now
    }

    /// Kills nodes as a power cut does: while one of them exits, the others must not finish their syncs.
    package func killTogether(_ indices: [Int]) {
        for index in indices { nodes[index].process?.send(SIGSTOP) }
        for index in indices { _ = kill(index) }
    }

    /// SIGTERM to all, then waits for each.
    /// - Returns: the names of nodes that had to be killed.
    package func stopAll() -> [String] {
        for node in nodes { node.process?.send(SIGTERM) }
        var stubborn: [String] = []
        for index in nodes.indices {
            guard let process = nodes[index].process else { continue }
            if !process.stop(graceSeconds: EmbeddedCluster.stopSeconds) { stubborn.append(nodes[index].name) }
            nodes[index].process = nil
        }
        return stubborn
    }

    /// Kills the remaining nodes. Unless the data is to be kept, removes it, and the logs too if `keepLogs` is false.
    package func close(keepLogs: Bool) {
        slowDown?.end()
        slowDown = nil
        for index in nodes.indices { _ = kill(index) }
        network.close()
        network = .loopback
        guard !keepsData else { return }
        for node in nodes {
            try? FileManager.default.removeItem(atPath: node.dataFolder)
        }
        if !keepLogs {
            try? FileManager.default.removeItem(atPath: options.folder)
        }
    }

    /// Waits until one node leads and every running, undisturbed node knows it.
    package func waitForLeader(seconds: Double = EmbeddedCluster.startSeconds) throws(LoadGenError) -> Int {
        let start = MonotonicClock.now()
        let deadline = start + UInt64(seconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try checkAlive()
            // On a busy machine, a node under load takes seconds for any answer.
            let answerSeconds = max(0.5, Double(MonotonicClock.now() - start) / 4e9)
            if let leader = leader(answerSeconds: answerSeconds) {
                let reports = reachable.map { nodes[$0].probe.status(seconds: answerSeconds) }
                if reports.allSatisfy({ $0?.leader == leader.report.nodeId }) { return leader.index }
            }
            MonotonicClock.sleep(seconds: 0.02)
        }
        throw LoadGenError.cluster(
            "no leader within \(NumberText.fixed(seconds, 0)) s; the servers' logs end with:\n" + logTails())
    }

    /// Throws when a node that should run has ended.
    package func checkAlive() throws(LoadGenError) {
        for node in nodes where !node.isDisturbed {
            guard let process = node.process else { continue }
            let end: String
            switch process.status {
            case .running: continue
            case .exited(let code): end = "exited with status \(code)"
            case .signalled(let signal): end = "was ended by signal \(signal)"
            }
            throw LoadGenError.cluster("\(node.name) \(end); its log ends with:\n" + logTail(node))
        }
    }

    package func logTails() -> String {
        nodes.map { "--- \($0.name) (\($0.logPath))\n" + logTail($0) }.joined()
    }

    private func logTail(_ node: EmbeddedNode) -> String {
        guard let data = FileManager.default.contents(atPath: node.logPath) else { return "(no log)\n" }
        let lines = String(decoding: data.suffix(64 * 1024), as: UTF8.self).split(separator: "\n")
        return lines.suffix(EmbeddedCluster.logTailLines).map { $0 + "\n" }.joined()
    }
}
