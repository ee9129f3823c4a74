// The commands with which client libraries introduce themselves and ask who is there:
//
//   HELLO [2|3 [AUTH user password] [SETNAME name]]
//   AUTH user password | AUTH token
//   CLIENT subcommand …
//
// This file only parses credentials; `RESPAccess` checks them. No reply may repeat them.
import FrontEndKit
import NIOCore

/// The options of a HELLO command.
struct RESPHello {
    /// Nil keeps the current protocol version.
    var version: Int?
    /// The client's name, when it says one.
    var name: [UInt8]?
}

extension RESPCommand {
    static let connectionRows: [RESPCommand] = [
        RESPCommand("ping", -1, "fast", .noKey, "Answers PONG, or its argument.") { .ping($0) },
        RESPCommand("echo", 2, "fast", .noKey, "Answers its argument.") { .reply(.bulk($0.argument(1))) },
        RESPCommand("auth", -2, "fast no_auth no_multi", .noKey, "Signs in.") { .authentication($0) },
        RESPCommand("hello", -1, "fast no_auth no_multi", .noKey, "Chooses the protocol's version.") { .greeting($0) },
        RESPCommand("select", 2, "fast", .noKey, "Chooses the connection's database.") { parser in
            database(parser, at: 1).map { .client(.select($0)) } ?? noDatabase(parser, at: 1)
        },
        RESPCommand("readonly", 1, "fast", .noKey, "Does nothing; every node serves reads.") { _ in .reply(.ok) },
        RESPCommand("readwrite", 1, "fast", .noKey, "Does nothing; every node takes writes.") { _ in .reply(.ok) },
        RESPCommand("reset", 1, "fast no_auth", .noKey, "Makes the connection like a new one.") { _ in .reset },
        RESPCommand("quit", -1, "fast no_auth", .noKey, "Closes the connection.") { _ in .reply(.goodbye) },
        RESPCommand("client", "Names, describes and ends connections.", subcommands: clientRows + otherClientRows),
    ]

    private static let clientRows: [RESPCommand] = [
        RESPCommand("client|id", 2, "", .noKey, "Gives the connection's number.") { _ in .client(.id) },
        RESPCommand("client|info", 2, "", .noKey, "Describes the connection.") { _ in .client(.info) },
        RESPCommand("client|getname", 2, "", .noKey, "Gives the connection's name.") { _ in .client(.getName) },
        RESPCommand("client|setname", 3, "", .noKey, "Names the connection.") { .named($0.argument(2)) },
        RESPCommand("client|setinfo", 4, "", .noKey, "Names the client's library.") { .library($0) },
        RESPCommand("client|capa", -3, "", .noKey, "Does nothing; no client is redirected.") { _ in .reply(.ok) },
        RESPCommand("client|no-evict", 3, "", .noKey, "Does nothing; no client is evicted.") { .onOrOff($0) },
        RESPCommand("client|no-touch", 3, "", .noKey, "Does nothing; no key is evicted.") { .onOrOff($0) },
    ]
}

extension RESPRequest {
    private static var badName: RESPRequest {
        .reply(.error("ERR Client names cannot contain spaces, newlines or special characters."))
    }
    private static var longName: RESPRequest {
        .reply(.error("ERR a client's name has at most \(RESPLimits.clientNameBytesMax) bytes"))
    }

    fileprivate static func ping(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        return .reply(count == 1 ? .pong : count == 2 ? .bulk(parser.argument(1)) : .wrongArity("ping"))
    }

    static func greeting(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        guard count >= 2 else { return .hello(RESPHello()) }
        guard let version = parser.integer(1) else {
            return .reply(.error("ERR Protocol version is not an integer or out of range"))
        }
        guard version == 2 || version == 3 else {
            return .reply(.error("NOPROTO unsupported protocol version"))
        }
        var hello = RESPHello(version: Int(version))
        var credentials: Credentials?
        var index = 2
        while index < count {
            switch parser.withArgument(index, CommandName.pack) {
            case CommandName.auth where index + 2 < count:
                credentials = password(parser, at: index + 1)
                index += 3
            case CommandName.setName where index + 1 < count:
                let name = parser.argument(index + 1)
                guard RESPClient.isName(name) else { return badName }
                guard name.count <= RESPLimits.clientNameBytesMax else { return longName }
                hello.name = name
                index += 2
            default:
                let option = parser.withArgument(index) { String(decoding: $0.prefix(64), as: UTF8.self) }
                return .reply(.error("ERR Syntax error in HELLO option '\(option)'"))
            }
        }
        return credentials.map { .signIn($0, hello) } ?? .hello(hello)
    }

    static func authentication(_ parser: RESPParser) -> RESPRequest {
        switch parser.argumentCount {
        case 2: return .signIn(.token(String(decoding: credential(parser, 1), as: UTF8.self)), nil)
        case 3: return .signIn(password(parser, at: 1), nil)
        default: return .reply(.error("ERR syntax error"))
        }
    }

    private static func password(_ parser: RESPParser, at index: Int) -> Credentials {
        .password(user: String(decoding: credential(parser, index), as: UTF8.self), credential(parser, index + 1))
    }

    /// Copies a credential, up to a limit. A truncated one is still too long to be valid.
    private static func credential(_ parser: RESPParser, _ index: Int) -> [UInt8] {
        parser.withArgument(index) { Array($0.prefix(Credentials.fieldBytesMax)) }
    }

    fileprivate static func named(_ name: [UInt8]) -> RESPRequest {
        guard RESPClient.isName(name) else { return badName }
        return name.count <= RESPLimits.clientNameBytesMax ? .client(.setName(name)) : longName
    }

    fileprivate static func library(_ parser: RESPParser) -> RESPRequest {
        let value = parser.argument(3)
        let option = parser.withArgument(2) { String(decoding: $0.prefix(64), as: UTF8.self) }
        guard ["lib-name", "lib-ver"].contains(option.lowercased()) else {
            return .reply(.error("ERR Unrecognized option '\(option)'"))
        }
        guard RESPClient.isName(value) else {
            return .reply(.error("ERR \(option) cannot contain spaces, newlines or special characters."))
        }
        guard value.count <= RESPLimits.clientNameBytesMax else { return longName }
        return .client(option.lowercased() == "lib-name" ? .setLibraryName(value) : .setLibraryVersion(value))
    }

    /// Accepts both values: Strata neither evicts keys nor tracks their last access.
    fileprivate static func onOrOff(_ parser: RESPParser) -> RESPRequest {
        let value = parser.withArgument(2, CommandName.pack)
        return .reply(value == CommandName.on || value == CommandName.off ? .ok : .error("ERR syntax error"))
    }
}

extension RESPReply {
    /// The answer to HELLO: the server's name and version, and the connection's properties.
    static func greeting(version: Int, id: UInt64, isMaster: Bool) -> RESPReply {
        func text(_ text: String) -> RESPReply { .bulk(Array(text.utf8)) }
        return .map([
            ("server", text("strata")), ("version", text("1.0.0")), ("proto", .integer(version)),
            ("id", .integer(Int(truncatingIfNeeded: id))), ("mode", text("standalone")),
            ("role", text(isMaster ? "master" : "replica")), ("modules", .array([])),
        ])
    }
}
