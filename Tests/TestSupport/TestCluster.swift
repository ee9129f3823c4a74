// A cluster of real Server processes on loopback, as a user would start it.
import Foundation

/// One node's command line and, while it runs, its process.
package final class TestNode {
    /// Arguments for a test that needs its leader to stay: a pause of a second or a slow disk causes no election.
    package static let steadyLeader = ["--election-timeout", "2000", "--stall-limit", "60000"]

    package let name: String
    /// The gRPC port. Changing it moves the node at its next start.
    package var grpc: Int
    package let http: Int
    package let resp: Int
    package let folder: String
    /// Whether the node is given its RESP port. Without it, a node with peers has no such listener.
    package var hasRESP = true
    package var peers: [Int] = []
    package var extraArguments: [String] = []
    package var environment: [String: String] = [:]
    /// A prefix for the command line, such as `prlimit` with its options.
    package var entry: [String] = []
    /// The Server that the next start runs.
    package var executable = Program.server
    package private(set) var program: Program?
    private var starts = 0
    /// Whether the HTTP listener has answered since the last start. ``curl(_:)`` leaves it alone, because other threads
    /// call that.
    private var hasAnswered = false

    package init(name: String, folder: String) throws {
        self.name = name
        self.folder = folder
        grpc = try freePort()
        http = try freePort()
        resp = try freePort()
    }

    package var arguments: [String] {
        var arguments = ["--id", name, "--address", ":\(grpc)", "--http", ":\(http)"]
        if hasRESP { arguments += ["--resp", ":\(resp)"] }
        arguments += ["--data", "\(folder)/\(name)"]
        if !peers.isEmpty { arguments += ["--peers", peers.map { ":\($0)" }.joined(separator: ",")] }
        return arguments + extraArguments
    }

    package func start() throws {
        starts += 1
        hasAnswered = false
        let line = entry + [executable] + arguments
        program = try Program(
            line[0], Array(line.dropFirst()), folder: folder, name: "\(name)-\(starts)", environment: environment)
    }

    package func kill() throws {
        program?.signal(SIGKILL)
        _ = try program?.wait()
        program = nil
    }

    /// Sends SIGTERM and waits for the process to exit.
    package func stop() throws -> ProgramResult? {
        program?.signal(SIGTERM)
        defer { program = nil }
        return try program?.wait()
    }

    /// Like ``stop()``, but throws with the node's log if the exit status is not 0.
    package func stopWell() throws {
        guard let end = try stop() else { throw TestFailure("\(name) does not run") }
        guard end.status == 0 else {
            throw TestFailure("\(name) ended with \(end.status): \(end.errors.suffix(3_000))")
        }
    }

    package var log: String { program?.errors ?? "" }

    package func status() throws -> [String: Any] {
        let answer = try Program.shell("curl -s localhost:\(http)/status", folder: folder)
        guard let object = try JSONSerialization.jsonObject(with: Data(answer.output.utf8)) as? [String: Any] else {
            throw TestFailure("\(name) gave no status")
        }
        hasAnswered = true
        return object
    }

    package func curl(_ rest: String) throws -> (status: Int, body: String) {
        try exchange(rest).answer
    }

    /// - Returns: also curl's exit status, which is not 0 if the connection was refused or broke.
    private func exchange(_ rest: String) throws -> (answer: (status: Int, body: String), exit: Int) {
        let answer = try Program.shell(
            "curl -s -w '\\n%{http_code}' \(rest.replacingOccurrences(of: "HOST", with: "localhost:\(http)"))",
            folder: folder)
        var lines = answer.output.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let status = Int(lines.removeLast()) ?? 0
        return ((status, lines.joined(separator: "\n")), Int(answer.status))
    }

    package func set(_ key: String, _ value: String) throws -> Int {
        try curl(Self.write(key, value)).status
    }

    /// Sends a request again while the node is unavailable (503) or the outcome is unknown (504). A busy machine can
    /// cause an election at any time. A connection may fail only until the node has first answered after its start.
    package func curlUntilServed(_ rest: String) throws -> (status: Int, body: String) {
        var answer = (status: 0, body: "")
        var exit = 0
        try eventually("\(name) serves \(rest.prefix(100)): \(answer)") {
            (answer, exit) = try exchange(rest)
            if answer.status != 0 { hasAnswered = true }
            return hasAnswered && ![503, 504].contains(answer.status)
        }
        guard exit == 0 else {
            throw TestFailure(
                "\(name) has answered before, but curl \(rest.prefix(100)) ended with \(exit): \(log.suffix(3_000))")
        }
        return answer
    }

    /// Writes a key, and repeats the write until it is acknowledged. ``set(_:_:)`` tries once.
    package func put(_ key: String, _ value: String) throws {
        let answer = try curlUntilServed(Self.write(key, value))
        guard answer.status == 200 else { throw TestFailure("\(name) refused \(key): \(answer)") }
    }

    /// Parts of the errors that a busy machine can cause in a sound cluster.
    private static let passingErrors: [String] = [
        // An election, or a node that is still starting. Nothing was changed.
        "can't serve this now", "unavailable, nothing was written", "no leader is known", "this node does not lead",
        // The outcome is unknown, or the command's connection was not accepted in time.
        "may have been", "(no answer)", "connectTimeout",
        // A member has answered too late to count, or a newcomer's last request is too old.
        "answer for a majority", "has not asked to be added",
    ]

    /// Runs a command that changes topics or members, and repeats it after an error that may pass. Any other error
    /// fails at once. After an unknown outcome, a refusal can show that the change was made.
    package func change(_ words: String) throws {
        let port = words.hasPrefix("cluster") ? http : grpc
        let signs = ["exists already", "is not a member", "is a member already"]
        var (errors, isInDoubt, isMade) = ("", false, false)
        try eventually("Server \(words): \(errors)") {
            let result = try Program.shell("Server \(words) --endpoint :\(port)", folder: folder)
            errors = result.errors
            isMade = result.status == 0 || isInDoubt && signs.contains { errors.contains($0) }
            isInDoubt = isInDoubt || errors.contains("may have been")
            return isMade || !Self.passingErrors.contains { errors.contains($0) }
        }
        guard isMade else { throw TestFailure("Server \(words) was refused: \(errors)") }
    }

    private static func write(_ key: String, _ value: String) -> String {
        "-X POST HOST/set -H 'Content-Type: application/json' -d '{\"key\":\"\(key)\",\"value\":\"\(value)\"}'"
    }

    /// The value of a sample in `/metrics`, by its name with labels.
    package func metric(_ sample: String) throws -> Double {
        let line = try curl("HOST/metrics").body.split(separator: "\n").first { $0.hasPrefix(sample + " ") }
        guard let value = line.flatMap({ Double($0.dropFirst(sample.count + 1)) }) else {
            throw TestFailure("\(name) has no \(sample)")
        }
        return value
    }

    package func get(_ key: String) throws -> String? {
        let answer = try curlUntilServed("'HOST/get?key=\(key)'")
        guard answer.status == 200 else { return nil }
        let object = try JSONSerialization.jsonObject(with: Data(answer.body.utf8)) as? [String: Any]
        return object?["value"] as? String
    }
}

package final class TestCluster {
    package let folder: TemporaryFolder
    package let nodes: [TestNode]

    package init(size: Int = 3) throws {
        folder = try TemporaryFolder()
        let path = folder.path
        nodes = try (1...size).map { try TestNode(name: "node\($0)", folder: path) }
        for node in nodes { node.peers = nodes.filter { $0 !== node }.map(\.grpc) }
    }

    deinit {
        for node in nodes { try? node.kill() }
    }

    package func start() throws {
        for node in nodes { try node.start() }
        try waitForLeader()
    }

    /// Starts another node, which knows the cluster and waits to be added.
    package func startNewcomer(_ name: String) throws -> TestNode {
        let node = try TestNode(name: name, folder: folder.path)
        node.peers = nodes.map(\.grpc)
        node.extraArguments = ["--join"]
        try node.start()
        try eventually("\(name) asks to be added") {
            try Program.shell("Server cluster status --endpoint :\(nodes[0].http)", folder: folder.path)
                .output.contains("\(name) waits to be added")
        }
        return node
    }

    /// Kills a node, and waits until `witness` knows another leader of the controller. Until then, a change of members
    /// could be forwarded to the dead node and have an unknown outcome.
    package func kill(_ node: TestNode, noticedBy witness: TestNode) throws {
        try node.kill()
        try eventually("the controller has a leader other than \(node.name)") {
            let body = try witness.curl("HOST/cluster").body
            let object = try JSONSerialization.jsonObject(with: Data(body.utf8)) as? [String: Any]
            let groups = object?["groups"] as? [[String: Any]] ?? []
            let leader = groups.first { $0["group"] as? String == "controller" }?["leader"] as? String
            return leader != nil && leader != node.name
        }
    }

    @discardableResult
    package func waitForLeader() throws -> TestNode {
        var leader: TestNode?
        try eventually("a leader that all running nodes agree on") {
            let running = nodes.filter { $0.program?.isRunning == true }
            let names = Set(try running.map { try $0.status()["leader"] as? String ?? "" })
            leader = running.first { names == [$0.name] }
            return leader != nil
        }
        guard let leader else { throw TestFailure("no leader") }
        return leader
    }
}
