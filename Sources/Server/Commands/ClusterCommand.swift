// `Server cluster`: shows and changes the members. It calls any node over HTTP, and prints a table or one line.
package import ArgumentParser
import Base
import Cluster
import CommandOptions
import Foundation
import FrontEndKit
import ServerConfig
import UserInput

package struct ClusterCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Shows or changes the members of a cluster.",
        subcommands: [Status.self, Add.self, Remove.self, Promote.self, Demote.self, Transfer.self, Throttle.self],
        defaultSubcommand: Status.self)

    struct Options: ParsableArguments {
        @Option(
            help: """
                Any address of any node: host:port, or :port for loopback. Separate several with commas. \
                STRATA_ENDPOINT sets the default.
                """)
        var endpoint: String = Endpoints.standard("127.0.0.1:8080")
        @OptionGroup(title: "Security") var security: SecurityOptions

        func get<Answer: Decodable & Sendable>(_ path: String) async throws -> Answer {
            try await HTTPCall.toAny(of: endpoint, security: security).send("GET", path, body: nil)
        }

        func change(
            _ method: String, _ path: String, query: String = "", _ body: (any Encodable)? = nil
        ) async throws -> ChangeAnswer {
            try await HTTPCall.toAny(of: endpoint, security: security).send(
                method, path, query: query, body: try body.map { try JSONEncoder().encode($0) })
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints each member with its state, its lag, and how many groups it leads and votes in.",
            discussion: """
                BEHIND counts the committed entries that a member lacks. If no majority answers, only the members that \
                answer are compared, and the number has a + because the real lag may be larger. A member is silent if \
                the node that you asked gets no messages from it.
                """)
        @OptionGroup var options: Options

        func run() async throws {
            let cluster: ClusterDocument = try await options.get("/cluster")
            let groups = cluster.groups.count
            let minority = Self.minorityMessage(of: cluster)
            let andMore = minority == nil ? "" : "+"
            StandardOutput.write(
                "cluster \(cluster.cluster), membership version \(cluster.version)"
                    + (cluster.featureLevel.map { ", feature level \($0)" } ?? ""))
            var table = TextTable(
                ["MEMBER", "ADDRESS", "ROLE", "STATE", "VERSION", "BEHIND", "LEADS", "VOTES", "LEARNS"],
                rightAligned: [5, 6, 7, 8])
            for member in cluster.members {
                table.add([
                    member.name, member.address, member.role, member.state, member.version ?? "-",
                    member.behind.map { "\($0)\(andMore)" } ?? "-", "\(member.leads)", "\(member.votesIn)/\(groups)",
                    "\(member.learnsIn)/\(groups)",
                ])
            }
            StandardOutput.write(table)
            for message in [minority, cluster.levelMessage, cluster.spaceMessage, cluster.moveMessage].compactMap(
                \.self)
            {
                StandardOutput.write(message)
            }
            for outage in cluster.unavailableGroups ?? [] {
                StandardOutput.write(
                    "\(outage.name) (\(outage.group)) is out of service on the node that was asked"
                        + "\(outage.isRetried ? ", which tries again" : ""): \(outage.reason)")
            }
            for name in cluster.applicants {
                StandardOutput.write("\(name) waits to be added: \(ProgramName.server) cluster add \(name.shellWord)")
            }
        }

        /// Explains what BEHIND means without a majority; nil if a majority of the voters has answered.
        private static func minorityMessage(of cluster: ClusterDocument) -> String? {
            let voters = cluster.members.filter { $0.role == "voter" }
            let count = voters.count { $0.version != nil }
            guard count <= voters.count / 2 else { return nil }
            return "no majority answers, only \(count) of \(voters.count) voters: BEHIND compares only the members "
                + "that answer, so the real lag may be larger"
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a node that was started with --join; it votes once it has caught up.")
        @OptionGroup var options: Options
        @Argument(help: "The node's --id.")
        var name: String
        @Option(help: "voter, or learner for a node that only follows.", typed: TypedValue.word)
        var role: String = "voter"

        func run() async throws {
            _ = try await options.change("POST", "/cluster/members", MemberRequest(name: name, role: role))
            StandardOutput.write("\(name) is being added as a \(role); it catches up in the background")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a member, running or not. A running member hands over its groups and exits.",
            discussion: "The member's data folder can't be used again.")
        @OptionGroup var options: Options
        @Argument(help: "The member's name.")
        var name: String
        @Flag(help: "Remove it even if that loses a partition's only replica, or leaves a group without a majority.")
        var force = false

        func run() async throws {
            let answer = try await options.change(
                "DELETE", "/cluster/members/\(name)", query: force ? "force=true" : "")
            StandardOutput.write("\(name) is being removed; its Raft groups drop it in the background")
            if let warning = answer.warning { StandardOutput.write(warning) }
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Makes a learner a voter, once it has caught up.")
        @OptionGroup var options: Options
        @Argument(help: "The member's name.")
        var name: String

        func run() async throws {
            _ = try await options.change("POST", "/cluster/members", MemberRequest(name: name, role: "voter"))
            StandardOutput.write("\(name) is being promoted to voter")
        }
    }

    struct Demote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Makes a voter a learner, which only follows.")
        @OptionGroup var options: Options
        @Argument(help: "The member's name.")
        var name: String

        func run() async throws {
            _ = try await options.change("POST", "/cluster/members", MemberRequest(name: name, role: "learner"))
            StandardOutput.write("\(name) is being demoted to learner")
        }
    }

    struct Transfer: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Transfers the leadership of groups to a member.")
        @OptionGroup var options: Options
        @Argument(help: "The new leader.")
        var to: String
        @Option(help: "controller, keyvalue or partition-<number>; all groups when not given.")
        var group: String?

        func run() async throws {
            let answer = try await options.change("POST", "/cluster/transfer", TransferBody(to: to, group: group))
            if let warning = answer.warning { throw CommandError.failed(warning) }
            let count = answer.transfers ?? 0
            StandardOutput.write(
                count == 0
                    ? "\(to) is already the leader"
                    : "\(count) transfer\(count == 1 ? "" : "s") to \(to) under way; see "
                        + "\(ProgramName.server) cluster status")
        }
    }

    struct Throttle: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Shows or sets the rate at which each node copies to new replicas, and receives such copies.",
            discussion: "A new rate holds for the whole cluster at once, also for the moves that are under way.")
        @OptionGroup var options: Options
        @Argument(help: "Bytes a second, such as 20MiB, or default.")
        var rate: String?

        func run() async throws {
            var bytes: UInt64? = Cluster.MoveProgress.usualRate
            switch rate.map(TypedValue.word) {
            case nil: bytes = try await (options.get("/cluster") as ClusterDocument).moveBytesPerSecond
            case "default"?: _ = try await options.change("DELETE", "/cluster/throttle")
            case let word?:
                let body = ThrottleBody(bytesPerSecond: try Self.bytes(in: word))
                _ = try await options.change("POST", "/cluster/throttle", body)
                bytes = body.bytesPerSecond
            }
            guard let bytes else { throw CommandError.failed("this node has no rate for moves; upgrade it") }
            StandardOutput.write("each node copies to new replicas at up to \(MovesDocument.text(ofBytes: bytes))/s")
        }

        private static func bytes(in word: String) throws -> UInt64 {
            do {
                return try TypedValue.bytes(word.hasSuffix("/s") ? String(word.dropLast(2)) : word)
            } catch {
                throw CommandError.usage("\(error)")
            }
        }
    }

    package init() {}
}
