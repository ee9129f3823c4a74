// Turns a parsed command into a request for the store, or into an immediate reply. It knows the commands' syntax, but
// nothing of sockets or the store. A malformed command becomes an error reply.
import Cluster
import FrontEndKit
import KeyValue

/// What a command asks for.
enum RESPRequest {
    /// `GET key`. The key stays in the parser's buffer.
    case get
    /// `SET key value`. Both stay in the parser's buffer.
    case set
    /// SET and DELETE answer +OK, whether or not the key existed. Increments and decrements answer the new value. DEL
    /// answers the number of keys that existed.
    case change(KeyOperation)
    /// Needs no store.
    case reply(RESPReply)
    /// HELLO: the protocol version from here on, and the client's name.
    case hello(RESPHello)
    /// AUTH, or HELLO with AUTH, which takes effect only if the credentials are right.
    case signIn(Credentials, RESPHello?)
    /// CLIENT: about the connection itself.
    case client(RESPClientRequest)
    case info
    /// MULTI, which is refused with all that follows up to ``endTransaction(_:)``, except QUIT.
    case multi
    case endTransaction(RESPReply)
    /// A line of an HTTP request, as a browser would send it. The connection is closed without an answer.
    case crossProtocol
}

/// A short word as one number, letters in lower case, so that it is found by comparing integers.
enum CommandName {
    static let get = pack("get")
    static let set = pack("set")
    static let delete = pack("delete")
    static let del = pack("del")
    static let incr = pack("incr")
    static let incrBy = pack("incrby")
    static let decr = pack("decr")
    static let decrBy = pack("decrby")
    static let open = pack("open")
    static let close = pack("close")
    static let sequence = pack("seq")
    static let acknowledged = pack("ack")
    static let quit = pack("quit")
    static let info = pack("info")
    static let exec = pack("exec")
    static let discard = pack("discard")
    static let auth = pack("auth")
    static let id = pack("id")
    static let getName = pack("getname")
    static let setName = pack("setname")
    static let setInfo = pack("setinfo")
    static let noEvict = pack("no-evict")
    static let noTouch = pack("no-touch")
    static let on = pack("on")
    static let off = pack("off")
    static let count = pack("count")
    static let list = pack("list")
    static let docs = pack("docs")

    static var bytesMax: Int { 8 }

    static func lowercased(_ byte: UInt8) -> UInt8 {
        byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
    }

    /// Up to 8 bytes as a number; 0 for a longer word or one that starts with a zero byte, which no command has.
    static func pack(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        guard bytes.count <= bytesMax, bytes.first != 0 else { return 0 }
        var packed: UInt64 = 0
        for byte in bytes { packed = packed << 8 | UInt64(lowercased(byte)) }
        return packed
    }

    private static func pack(_ name: StaticString) -> UInt64 {
        pack(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }
}

/// One command: how `COMMAND INFO` describes it, and how it is read. A new command is a new row of ``all``.
struct RESPCommand: Sendable {
    let name: String
    /// The number of arguments, including the name; -N means at least N.
    let arity: Int
    /// Nil for a name that is only recognised to be refused; `COMMAND` does not list it.
    let flags: [String]?
    /// The positions of the keys: first, last, step.
    let keys: (Int, Int, Int)
    /// Gets a command with the right number of arguments.
    fileprivate let read: @Sendable (RESPParser) -> RESPRequest

    private init(
        _ name: String, _ arity: Int, _ flags: [String]? = ["fast"], keys: (Int, Int, Int) = (0, 0, 0),
        _ read: @escaping @Sendable (RESPParser) -> RESPRequest
    ) {
        (self.name, self.arity, self.flags, self.keys, self.read) = (name, arity, flags, keys, read)
    }

    /// In the order of the names.
    static let all: [RESPCommand] = {
        let (one, counting) = ((1, 1, 1), ["write", "denyoom", "fast"])
        let write: @Sendable (RESPParser) -> RESPRequest = { .write($0, from: 0, session: nil) }
        return [
            RESPCommand("auth", -2) { .authentication($0) },
            RESPCommand("client", -2) { .clientSetting($0) },
            RESPCommand("command", -1) { .commandTable($0) },
            RESPCommand("config", -2) { .configuration($0) },
            RESPCommand("decr", 2, counting, keys: one, write),
            RESPCommand("decrby", 3, counting, keys: one, write),
            RESPCommand("del", -2, ["write"], keys: (1, -1, 1), write),
            RESPCommand("delete", 2, ["write"], keys: one, write),
            RESPCommand("echo", 2) { .reply(.bulk($0.argument(1))) },
            RESPCommand("get", 2, ["readonly", "fast"], keys: one) { _ in .get },
            RESPCommand("hello", -1) { .greeting($0) },
            RESPCommand("host:", -1, nil) { _ in .crossProtocol },
            RESPCommand("incr", 2, counting, keys: one, write),
            RESPCommand("incrby", 3, counting, keys: one, write),
            RESPCommand("info", -1) { _ in .info },
            RESPCommand("multi", -1, nil) { _ in .multi },
            RESPCommand("ping", -1) { .ping($0) },
            RESPCommand("post", -1, nil) { _ in .crossProtocol },
            RESPCommand("quit", -1) { _ in .reply(.goodbye) },
            RESPCommand("select", 2) { .select($0) },
            RESPCommand("session", -2, ["write", "denyoom"]) { .session($0) },
            RESPCommand("set", -3, ["write", "denyoom"], keys: one) { $0.argumentCount == 3 ? .set : write($0) },
        ]
    }()

    /// 0 for a long name.
    private static let packedNames: [UInt64] = all.map { Array($0.name.utf8).withUnsafeBytes(CommandName.pack) }

    /// The row of a name, in any case of letters.
    fileprivate static func row(of name: UnsafeRawBufferPointer) -> Int? {
        guard name.count > CommandName.bytesMax else {
            let packed = CommandName.pack(name)
            return packed == 0 ? nil : packedNames.firstIndex(of: packed)
        }
        let text = name.prefix(64).map { CommandName.lowercased($0) }
        return all.firstIndex { $0.name.utf8.elementsEqual(text) }
    }
}

extension RESPRequest {
    /// Interprets the command that `parser` has just parsed.
    init(_ parser: RESPParser) {
        guard let row = parser.withArgument(0, RESPCommand.row) else {
            let name = parser.withArgument(0) { String(decoding: $0.prefix(64), as: UTF8.self) }
            self = .reply(.error("ERR unknown command '\(name)'"))
            return
        }
        let (arity, count) = (RESPCommand.all[row].arity, parser.argumentCount)
        let fits = arity < 0 ? count >= -arity : count == arity
        self = fits ? RESPCommand.all[row].read(parser) : Self.wrongArity(RESPCommand.all[row].name)
    }

    fileprivate static func ping(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        return count == 1 ? .reply(.pong) : count == 2 ? .reply(.bulk(parser.argument(1))) : wrongArity("ping")
    }

    fileprivate static func select(_ parser: RESPParser) -> RESPRequest {
        let isZero = parser.argument(1) == [UInt8(ascii: "0")]
        return .reply(isZero ? .ok : .error("ERR DB index is out of range: there is one database, number 0"))
    }

    static func wrongArity(_ name: String) -> RESPRequest {
        .reply(.error("ERR wrong number of arguments for '\(name)' command"))
    }
}

extension RESPReply {
    /// The answer to INFO, in Redis's sections.
    static func information(_ status: NodeStatus) -> RESPReply {
        let lines = [
            "# Server", "server_name:strata", "node_id:\(status.nodeID)", "cluster_id:\(status.clusterID)",
            "# Replication", "role:\(status.isLeader ? "master" : "slave")", "state:\(status.state)",
            "term:\(status.term)", "commit_index:\(status.commitIndex)", "log_length:\(status.logLength)",
            "leader:\(status.leader?.name ?? "")", "leader_address:\(status.leader?.address ?? "")",
            "# Health", "healthy:\(status.isHealthy ? 1 : 0)", "problem:\(status.problem ?? "")",
        ]
        return .bulk(Array(lines.map { $0 + "\r\n" }.joined().utf8))
    }
}
