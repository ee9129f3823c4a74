// The HTTP routes and RESP commands that a running node answers.
import Foundation
import TestSupport

enum FrontEnds {
    /// Lines such as `/users/* DELETE`. A known path refuses TRACE and lists its methods in `Allow`.
    static func routes(of cluster: TestCluster) throws -> Set<String> {
        let literals = try SourceText.literals(in: "Sources/Server").filter { $0.hasPrefix("/") }
        let paths = Set(literals.map { $0.replacing(/\{\w+\}/, with: "*") })
            .filter { $0.wholeMatch(of: /\/|(\/[\w.*-]+)+/) != nil }.sorted()
        let requests = paths.flatMap { ["--output", "/dev/null", "http://127.0.0.1:\(cluster.nodes[0].http)\($0)"] }
        let answers = try Program.output(
            of: "/usr/bin/env",
            ["curl", "--silent", "--show-error", "--noproxy", "*", "-X", "TRACE", "--write-out", "%header{allow};"]
                + requests, in: cluster.folder)
        var lines: Set<String> = []
        for (path, allowed) in zip(paths, answers.split(separator: ";", omittingEmptySubsequences: false)) {
            lines.formUnion(allowed.split(separator: ", ").map { "\(path) \($0)" })
        }
        return lines
    }

    /// Lines such as `GET` and `CLIENT SETNAME`: the words that the node answers otherwise than nonsense.
    static func respCommands(of cluster: TestCluster) throws -> Set<String> {
        let nonsense = "nonsense"
        // Nothing is answered after these: `post` begins an HTTP request, and MULTI queues what follows.
        let closing: Set = ["quit", "post", "multi"]
        // A subcommand's row is named like `client|id`.
        let words = try Set(
            SourceText.literals(in: "Sources/Server/FrontEnds/RESP").map { $0.replacing(/^\w*\|/, with: "") }
        )
        .filter { $0.wholeMatch(of: /[a-z][a-z-]+/) != nil }.subtracting(closing).sorted()

        /// None if the node accepts nonsense after `start`: then a key or a value stands there.
        func knownWords(after start: String) throws -> [String] {
            let replies = try ask(([nonsense] + words).map { start + $0 }, cluster)
            guard replies[0].hasPrefix("-") else { return [] }
            // Some commands of Redis are known only to be refused.
            return zip(words, replies.dropFirst())
                .filter { !$1.hasPrefix("-ERR unknown command") && !$1.contains("cluster support disabled") }
                .filter { word, reply in reply != replies[0].replacing(nonsense, with: word) }.map { start + $0.0 }
        }
        let commands = try knownWords(after: "")
        // `ask` ends with QUIT and fails without it.
        let multi = try ask(["MULTI\r\nDISCARD"], cluster) == ["+OK\r\n+OK\r\n"] ? ["multi"] : []
        let all = try ["quit"] + multi + commands + commands.flatMap { try knownWords(after: $0 + " ") }
        return Set(all.map { $0.uppercased() })
    }

    /// Sends inline commands on one connection and returns their raw replies.
    private static func ask(_ commands: [String], _ cluster: TestCluster) throws -> [String] {
        let text = commands.map { "\($0)\r\nECHO END-OF-REPLY\r\n" }.joined() + "QUIT\r\n"
        let output = try Program.output(
            of: "/bin/bash",
            ["-c", #"exec 3<>/dev/tcp/127.0.0.1/$0; printf %s "$1" >&3 & cat <&3"#, "\(cluster.nodes[0].resp)", text],
            in: cluster.folder)
        let replies = output.components(separatedBy: "$12\r\nEND-OF-REPLY\r\n")
        guard replies.count == commands.count + 1, replies.last == "+OK\r\n" else {
            throw TestFailure("the node did not answer all of '\(commands[0])' and so on: \(output.suffix(300))")
        }
        return replies.dropLast()
    }
}
