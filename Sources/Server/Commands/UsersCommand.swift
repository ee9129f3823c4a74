// `Server users`: shows and changes users, tokens and roles. It calls any node over HTTP, and prints a table or one
// line. It never takes a secret as an argument. The only secret that it prints is a new token.
import AccessControl
package import ArgumentParser
import Base
import Foundation
import FrontEndKit
import ServerConfig
import StrataClient
import UserInput

package struct UsersCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "users", abstract: "Shows or changes users, their tokens, and roles.",
        subcommands: [
            Bootstrap.self, List.self, Add.self, Change.self, Remove.self, Token.self, Revoke.self, Roles.self,
            SetRole.self, RemoveRole.self,
        ],
        defaultSubcommand: List.self)

    /// The body of a request. Fields that are nil are left out.
    private struct Body: Encodable {
        var name: String?
        var roles, permissions: [String]?
        var seconds: UInt64?
        var force: Bool?
        /// A secret need not be text.
        var tokenBase64, passwordBase64: String?

        /// Adds the password of a file, if there is one.
        func withPassword(in file: String?, _ options: ClusterCommand.Options) throws -> Body {
            guard let file else { return self }
            var body = self
            body.passwordBase64 = try secret(in: file)
            try options.checkSendingSecret()
            return body
        }
    }

    private static var passwordHelp: ArgumentHelp { "A file whose first line is the new password, or /dev/stdin." }

    private static var forceHelp: ArgumentHelp {
        "Make the change even if it may leave no administrator who can sign in."
    }

    /// The secret in a file, as base64.
    private static func secret(in file: String) throws -> String {
        do throws(ClientError) {
            return Data(try SecurityOptions.secret(in: file)).base64EncodedString()
        } catch {
            throw CommandError.usage(error.description)
        }
    }

    /// Names become parts of a path, where a `/` would lead to another route.
    private static func checked(_ name: String) throws -> String {
        guard !AccessLimits.isName(name) else { return name }
        throw CommandError.usage(
            "a name or an id has 1 to \(AccessLimits.nameBytesMax) letters, digits, '.', '_', '-' or '@', and begins "
                + "with a letter or a digit")
    }

    private static func expiry(of token: TokenDocument) -> String {
        token.expires.map { Date(timeIntervalSince1970: Double($0)).ISO8601Format() } ?? "never"
    }

    struct Bootstrap: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes the first administrator with a node's one-time token.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The administrator's name.")
        var name: String
        @Option(
            help: "The token file of the node at --endpoint: its <data>/bootstrap-token, or its --auth-bootstrap-file.",
            transform: TypedOption.path)
        var bootstrapFile: String
        @Option(help: passwordHelp, transform: TypedOption.path)
        var newPasswordFile: String

        func run() async throws {
            var body = Body(name: name)
            body.tokenBase64 = try secret(in: bootstrapFile)
            _ = try await options.change("POST", "/bootstrap", body.withPassword(in: newPasswordFile, options))
            StandardOutput.write("\(name) is the first administrator; the token is used up")
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Prints the users with their roles and tokens.")
        @OptionGroup var options: ClusterCommand.Options

        func run() async throws {
            let document: UsersDocument = try await options.get("/users")
            guard !document.users.isEmpty else {
                StandardOutput.write("there are no users; make the first with `\(ProgramName.server) users bootstrap`")
                return
            }
            var table = TextTable(["USER", "PASSWORD", "ROLES", "TOKENS", "EXPIRES"])
            for user in document.users {
                // One role and one token a line: a long cell would be cut, and could hide a role.
                let columns: [[String]] = [
                    [user.name], [user.hasPassword ? "yes" : "no"], user.roles, user.tokens.map(\.id),
                    user.tokens.map { expiry(of: $0) },
                ]
                for line in 0..<max(1, user.roles.count, user.tokens.count) {
                    table.add(columns.map { $0.dropFirst(line).first ?? (line == 0 ? "-" : "") })
                }
            }
            StandardOutput.write(table)
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a user. Without a password, the user signs in with a token or a certificate.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The user's name.")
        var name: String
        @Option(help: "A role of the user; may be repeated.")
        var role: [String] = []
        @Option(help: passwordHelp, transform: TypedOption.path)
        var newPasswordFile: String?

        func run() async throws {
            let body = try Body(name: name, roles: role).withPassword(in: newPasswordFile, options)
            _ = try await options.change("POST", "/users", body)
            StandardOutput.write("added user \(name)" + (role.isEmpty ? ", who has no role and may do nothing" : ""))
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Replaces a user's password, roles, or both.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The user's name.")
        var name: String
        @Option(help: "A role of the user; may be repeated. The user loses the roles that are not named.")
        var role: [String] = []
        @Flag(help: "Take all roles from the user.")
        var noRoles = false
        @Flag(help: forceHelp)
        var force = false
        @Option(help: passwordHelp, transform: TypedOption.path)
        var newPasswordFile: String?

        func run() async throws {
            guard !noRoles || role.isEmpty else { throw CommandError.usage("give --role or --no-roles, not both") }
            let roles = noRoles || !role.isEmpty ? role : nil
            guard roles != nil || newPasswordFile != nil else {
                throw CommandError.usage("say what changes: give --role, --no-roles or --new-password-file")
            }
            let body = try Body(roles: roles, force: force).withPassword(in: newPasswordFile, options)
            _ = try await options.change("PATCH", "/users/" + checked(name), body)
            StandardOutput.write("changed user \(name)")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a user, whose password, tokens and certificates stop working.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The user's name.")
        var name: String
        @Flag(help: forceHelp)
        var force = false

        func run() async throws {
            _ = try await options.change("DELETE", "/users/" + checked(name), force ? Body(force: true) : nil)
            StandardOutput.write("removed user \(name)")
        }
    }

    struct Token: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes a token for a user and prints it. The token can't be shown again.",
            discussion: "Standard output gets the token alone, as --token-file reads it.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The user's name.")
        var name: String
        @Option(
            help: "How long the token lasts: 3600, 12h or 30d. (default: until it is revoked)",
            transform: TypedOption.wholeSeconds)
        var seconds: UInt64?

        func run() async throws {
            try options.checkSendingSecret()
            let made: TokenDocument = try await HTTPCall.toAny(of: options.endpoint, security: options.security).send(
                "POST", "/users/\(checked(name))/tokens", body: JSONEncoder().encode(Body(seconds: seconds)))
            StandardOutput.write(made.token ?? "")
            StandardError.write(line: "made token \(made.id) for \(name); expires: \(expiry(of: made))")
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Revokes a token.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The user's name.")
        var name: String
        @Argument(help: "The token's id, as `\(ProgramName.server) users list` shows it.")
        var id: String
        @Flag(help: forceHelp)
        var force = false

        func run() async throws {
            let path = try "/users/\(checked(name))/tokens/\(checked(id))"
            _ = try await options.change("DELETE", path, force ? Body(force: true) : nil)
            StandardOutput.write("revoked token \(id) of \(name)")
        }
    }

    struct Roles: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Prints the roles with their permissions.")
        @OptionGroup var options: ClusterCommand.Options

        func run() async throws {
            let document: RolesDocument = try await options.get("/roles")
            var table = TextTable(["ROLE", "BUILT-IN", "PERMISSIONS"])
            for role in document.roles {
                let permissions = role.name == Role.admin.name ? ["everything"] : role.permissions
                table.add([role.name, role.isBuiltIn ? "yes" : "no", permissions.first ?? "-"])
                for permission in permissions.dropFirst() { table.add(["", "", permission]) }
            }
            StandardOutput.write(table)
        }
    }

    struct SetRole: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a role, or replaces its permissions.",
            discussion: """
                A permission is ACTION:KIND[:PATTERN]. The actions are read, write and manage; none implies another. \
                The kinds topic, group and key take a name, or a prefix with * after it; %XX stands for any byte. \
                The kinds cluster and users take no pattern. A user with manage:users can get any role. \
                write:group:ID allows a producer to use the transactional id ID.
                """)
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The role's name.")
        var name: String
        @Argument(help: "Such as read:topic:orders, 'write:key:app/*' or manage:cluster.")
        var permissions: [String]

        func run() async throws {
            _ = try await options.change("PUT", "/roles/" + checked(name), Body(permissions: permissions))
            StandardOutput.write("role \(name) allows \(permissions.joined(separator: ", "))")
        }
    }

    struct RemoveRole: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Removes a role that no user has.")
        @OptionGroup var options: ClusterCommand.Options
        @Argument(help: "The role's name.")
        var name: String

        func run() async throws {
            _ = try await options.change("DELETE", "/roles/" + checked(name))
            StandardOutput.write("removed role \(name)")
        }
    }

    package init() {}
}

extension ClusterCommand.Options {
    /// A secret in a body follows the rule for credentials: it travels without TLS on loopback only.
    fileprivate func checkSendingSecret() throws {
        let endpoints = try Endpoints([endpoint])
        guard try endpoints.clientOptions(security).tls == nil else { return }
        guard endpoints.addresses.allSatisfy(\.isLoopback) else { throw CommandError.secretInPlainText }
    }
}
