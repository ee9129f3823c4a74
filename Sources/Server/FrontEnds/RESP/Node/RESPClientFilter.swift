// One line of CLIENT LIST, and the filters with which CLIENT LIST and CLIENT KILL choose connections.
import KeyValue
import NIOCore
import ServerConfig

/// One connection at one moment.
struct RESPClientSummary: Sendable {
    var id: UInt64 = 0
    var address: SocketAddress?
    var localAddress: SocketAddress?
    var name: String = ""
    var libraryName: String = ""
    var libraryVersion: String = ""
    var user: String = ""
    var database: Int = 0
    var version: Int = 2
    var ageSeconds: Int = 0
    var idleSeconds: Int = 0
    var channels: Int = 0
    var patterns: Int = 0
    /// The commands since MULTI; nil outside a transaction.
    var queuedCommands: Int?
    /// The bytes of the commands that have not started or have no answer, and of the answers that have not left.
    var inputBytes: Int = 0
    var inFlightBytes: Int = 0
    var outputBytes: Int = 0
    var commandCount: UInt64 = 0
    var lastCommand: String?

    var isSubscriber: Bool { channels + patterns > 0 }

    /// In Redis's letters.
    var flags: String {
        let letters = (isSubscriber ? "P" : "") + (queuedCommands == nil ? "" : "x")
        return letters.isEmpty ? "N" : letters
    }

    var line: String {
        "id=\(id) addr=\(Self.text(address)) laddr=\(Self.text(localAddress)) name=\(name) age=\(ageSeconds) "
            + "idle=\(idleSeconds) flags=\(flags) db=\(database) sub=\(channels) psub=\(patterns) "
            + "multi=\(queuedCommands ?? -1) qbuf=\(inputBytes) argv-mem=\(inFlightBytes) omem=\(outputBytes) "
            + "tot-mem=\(inputBytes + inFlightBytes + outputBytes) cmd=\(lastCommand ?? "NULL") user=\(user) "
            + "resp=\(version) lib-name=\(libraryName) lib-ver=\(libraryVersion) tot-cmds=\(commandCount)\n"
    }

    static func text(_ address: SocketAddress?) -> String {
        guard let ip = address?.plainIP, let port = address?.port else { return "" }
        return ListenAddress(host: ip, port: port).description
    }
}

/// Conditions that must all hold.
struct RESPClientFilter: Sendable {
    private typealias Condition = @Sendable (RESPClientSummary) -> Bool

    private struct Problem: Error {
        let message: String

        static let syntax: Problem = Problem(message: "syntax error")
    }

    private var conditions: [Condition] = []
    private var skipsAsker: Bool

    private init(skipsAsker: Bool) { self.skipsAsker = skipsAsker }

    init(address: String) { (conditions, skipsAsker) = ([{ RESPClientSummary.text($0.address) == address }], false) }

    func matches(_ client: RESPClientSummary, askedBy asker: UInt64) -> Bool {
        !(skipsAsker && client.id == asker) && conditions.allSatisfy { $0(client) }
    }

    /// Reads the filters behind the subcommand.
    /// - Parameter skipsAsker: the default of SKIPME.
    static func read(_ parser: RESPParser, skipsAsker: Bool, _ make: (Self) -> RESPNodeRequest) -> RESPRequest {
        guard parser.argumentCount - 2 <= RESPLimits.namesMax else {
            return .reply(.error("ERR CLIENT takes at most \(RESPLimits.namesMax) words of filters at a time"))
        }
        // One byte more than any name, so that a longer word matches none.
        var words = (2..<parser.argumentCount).map { parser.text($0, bytesMax: RESPLimits.clientNameBytesMax + 1) }[...]
        var filter = RESPClientFilter(skipsAsker: skipsAsker)
        do throws(Problem) {
            while let name = words.popFirst()?.lowercased() { try filter.add(name, &words) }
        } catch {
            return .reply(.error("ERR " + error.message))
        }
        return .node(make(filter))
    }

    private mutating func add(_ name: String, _ words: inout ArraySlice<String>) throws(Problem) {
        guard let value = words.popFirst() else { throw .syntax }
        switch name {
        case "skipme":
            guard ["yes", "no"].contains(value.lowercased()) else { throw .syntax }
            skipsAsker = value.lowercased() == "yes"
        case "maxage", "idle":
            guard let seconds = Int(value) else { throw Problem(message: "\(name) is not an integer or out of range") }
            guard seconds > 0 else { throw Problem(message: "\(name) should be greater than 0") }
            conditions.append { (name == "idle" ? $0.idleSeconds : $0.ageSeconds) >= seconds }
        default:
            let isNegated = name.hasPrefix("not-")
            let condition = try Self.condition(isNegated ? String(name.dropFirst(4)) : name, value, &words)
            conditions.append { condition($0) != isNegated }
        }
    }

    /// The filters that also have a form with `NOT-`.
    private static func condition(_ name: String, _ value: String, _ words: inout ArraySlice<String>) throws(Problem)
        -> Condition
    {
        switch name {
        case "id":
            var given = [Int64(value) ?? 0]
            while let next = words.first.flatMap({ Int64($0) }) {
                given.append(next)
                words.removeFirst()
            }
            guard given.allSatisfy({ $0 > 0 }) else { throw Problem(message: "client-id should be greater than 0") }
            return { [given] client in given.contains { $0 == client.id } }
        case "type":
            let type = value.lowercased()
            guard ["normal", "pubsub", "master", "primary", "replica", "slave"].contains(type) else {
                throw Problem(message: "Unknown client type '\(value)'")
            }
            return { type == ($0.isSubscriber ? "pubsub" : "normal") }
        case "db":
            guard let number = Int(value), KeyDatabase.all.indices.contains(number) else {
                throw Problem(message: "DB number should be between 0 and \(KeyDatabase.all.count - 1)")
            }
            return { $0.database == number }
        case "addr": return { RESPClientSummary.text($0.address) == value }
        case "laddr": return { RESPClientSummary.text($0.localAddress) == value }
        case "ip": return { $0.address?.plainIP == value }
        case "user": return { $0.user.utf8.elementsEqual(value.utf8) }
        case "name": return { $0.name.utf8.elementsEqual(value.utf8) }
        case "lib-name": return { $0.libraryName.utf8.elementsEqual(value.utf8) }
        case "lib-ver": return { $0.libraryVersion.utf8.elementsEqual(value.utf8) }
        case "flags":
            // No flag at all would match every connection.
            guard !value.isEmpty else { throw .syntax }
            return { value.allSatisfy($0.flags.contains) }
        default: throw .syntax
        }
    }
}

extension SocketAddress {
    /// The IP address as the client knows it. A listener on `::` sees an IPv4 address as `::ffff:10.0.0.7`.
    var plainIP: String? {
        ipAddress.map { $0.hasPrefix("::ffff:") && $0.contains(".") ? String($0.dropFirst("::ffff:".count)) : $0 }
    }
}
