// Turns a parsed command into a request for the store, or into an immediate reply. It knows the commands' syntax, but
// nothing of sockets or the store. A malformed command becomes an error reply.
import FrontEndKit
import KeyValue

/// The request that a command makes. Cases with large payloads are indirect, so that the requests of plain GET and SET
/// are cheap to copy.
enum RESPRequest {
    /// `GET key`. The key stays in the parser's buffer.
    case get
    /// Any other command that only reads the keys which it names.
    case read(RESPRead)
    /// A SET without a condition. Its bytes stay in the parser's buffer.
    case put(RESPPut)
    /// Any other command that writes the keys which it names.
    case steps(RESPSteps)
    /// SET in a session and DELETE answer +OK, whether or not the key existed. An increment in a session answers the
    /// new value. DEL answers the number of keys that existed.
    indirect case change(KeyOperation)
    /// Any other command on keys.
    indirect case plan(RESPPlan)
    /// A command that names a database besides the selected one.
    indirect case between((_ selected: KeyDatabase) -> RESPPlan)
    indirect case scan(RESPScan)
    indirect case script(ScriptCall)
    indirect case scriptControl(ScriptControl)
    /// Needs no store. Inside MULTI it is queued, even if it is an error.
    indirect case reply(RESPReply)
    /// The command is unknown, has the wrong number of arguments, or is not allowed. Inside MULTI it makes EXEC fail.
    indirect case refusal(RESPReply)
    /// HELLO: the protocol version from here on, and the client's name.
    indirect case hello(RESPHello)
    /// AUTH, or HELLO with AUTH, which takes effect only if the credentials are right.
    indirect case signIn(Credentials, RESPHello?)
    /// CLIENT: about the connection itself.
    indirect case client(RESPClientRequest)
    indirect case node(RESPNodeRequest)
    /// The names are in lower case.
    case info(sections: [String])
    indirect case transaction(RESPTransaction.Control)
    /// RESET: the connection becomes like a new one.
    case reset
    /// A line of an HTTP request, as a browser would send it. The connection is closed without an answer.
    case crossProtocol
}

/// Where the parts of a put stand among a command's arguments. The key is argument 1.
struct RESPPut {
    var valueIndex: Int = 2
    /// The time to live; 0 for none.
    var milliseconds: Int64 = 0
}

extension RESPRequest {
    /// Interprets the command that `parser` has just parsed.
    /// - Parameter row: the place of its name in ``RESPCommand/all``, if it has one.
    init(_ parser: RESPParser, row: Int?) {
        if let row {
            self = RESPCommand.all[row].request(parser)
        } else {
            self = .refusal(RESPUnknownCommand.reply(parser))
        }
    }

    /// Whether the request may reach the store without a plan.
    var isPlain: Bool {
        switch self {
        case .get, .put, .steps, .change: true
        default: false
        }
    }

    static var syntaxError: RESPRequest { .reply(.error("ERR syntax error")) }
    static var notAnInteger: RESPRequest { .reply(RESPReply(StepFailure.notAnInteger)) }

    /// The request as steps of a transaction; nil if it can't be a part of one. `parser` still holds the command.
    func asPlan(_ parser: RESPParser, in database: KeyDatabase) -> RESPPlan? {
        let plan: RESPPlan? =
            switch self {
            case .plan(let plan): plan
            case .between(let make): make(database)
            case .reply(let reply): RESPPlan(reply)
            case .read(let read): read.plan(parser)
            case .change(.write(let write, let session)): Self.plan(of: write, session: session)
            default: steps?.plan(parser)
            }
        return plan?.inside(database)
    }

    /// Nil unless the request can be lent as steps.
    var steps: RESPSteps? {
        switch self {
        case .steps(let steps): return steps
        case .get: return RESPSteps(.read(.records), .value)
        case .put(let put):
            let expiry: KeyExpiry = put.milliseconds == 0 ? .never : .after(milliseconds: put.milliseconds)
            return RESPSteps(.put(KeyStep.Put(expiry: expiry)), .put, operand: put.valueIndex)
        default: return nil
        }
    }

    private static func plan(of write: KeyValueWrite, session: WriteSequence?) -> RESPPlan {
        var plan: RESPPlan =
            switch write {
            case .put(let key, let value):
                RESPPlan(steps: [.put(KeyPut(key: key, value: value))], reply: RESPShape.put.reply)
            case .delete(let key): RESPPlan(.delete(.key(key))) { _ in .ok }
            case .deleteCounting(let keys): .delete(keys)
            case .increment(let key, let amount): .number(.increment(key: key, by: amount))
            }
        plan.session = session
        return plan
    }
}

/// A short word as one number, letters in lower case, so that it is found by comparing integers.
enum CommandName {
    static let open = pack("open")
    static let close = pack("close")
    static let sequence = pack("seq")
    static let acknowledged = pack("ack")
    static let auth = pack("auth")
    static let setName = pack("setname")
    static let on = pack("on")
    static let off = pack("off")
    static let count = pack("count")
    static let nx: UInt64 = pack("nx")
    static let xx: UInt64 = pack("xx")
    static let gt: UInt64 = pack("gt")
    static let lt: UInt64 = pack("lt")
    static let ex: UInt64 = pack("ex")
    static let px: UInt64 = pack("px")
    static let exAt: UInt64 = pack("exat")
    static let pxAt: UInt64 = pack("pxat")
    static let get: UInt64 = pack("get")
    static let ifEqual: UInt64 = pack("ifeq")
    static let keepTTL: UInt64 = pack("keepttl")
    static let persist: UInt64 = pack("persist")
    static let replace: UInt64 = pack("replace")
    static let database: UInt64 = pack("db")
    static let sync: UInt64 = pack("sync")
    static let async: UInt64 = pack("async")
    static let match: UInt64 = pack("match")
    static let type: UInt64 = pack("type")
    static let noValues: UInt64 = pack("novalues")
    static let noScores: UInt64 = pack("noscores")
    static let filterBy: UInt64 = pack("filterby")
    static let pattern: UInt64 = pack("pattern")
    static let category: UInt64 = pack("aclcat")
    static let module: UInt64 = pack("module")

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

extension RESPParser {
    /// Lends the parsed command's bytes as a put.
    func withPut<Value>(_ put: RESPPut, _ body: (BorrowedPut) -> Value) -> Value {
        withArguments { arguments in
            body(
                BorrowedPut(
                    key: arguments[1], value: arguments[put.valueIndex],
                    milliseconds: put.milliseconds == 0 ? nil : put.milliseconds))
        }
    }

    /// An argument for comparison with the words of ``CommandName``.
    func word(_ index: Int) -> UInt64 { withArgument(index, CommandName.pack) }

    func integer(_ index: Int) -> Int64? { withArgument(index, DecimalInteger.signed) }

    /// The beginning of an argument, for names and for errors.
    func text(_ index: Int, bytesMax: Int = 128) -> String {
        withArgument(index) { String(decoding: $0.prefix(bytesMax), as: UTF8.self) }
    }

    /// Copies of the arguments from `start` on.
    func arguments(from start: Int) -> [[UInt8]] { (start..<argumentCount).map { argument($0) } }
}

extension KeyOperation {
    /// Whether the answer is the number that the change gave, and not +OK.
    var isAnsweredByNumber: Bool {
        switch self {
        case .write(.increment, _), .write(.deleteCounting, _), .openSession: true
        case .write(.put, _), .write(.delete, _), .closeSession, .get, .keyspace: false
        }
    }
}
