// The prefix that makes a write safe to send again:
//
//   SESSION OPEN                                  the client's number
//   SESSION CLOSE client
//   SESSION client SEQ n [ACK m] <a command that writes>
//
// The session is a command prefix, not connection state, because a pool or pipeline may retry on another connection.
// See Docs/Use/Sessions.md.
import FrontEndKit
import KeyValue

extension RESPCommand {
    static let sessionRow: RESPCommand = RESPCommand(
        "session", -2, "write denyoom no_multi", .noKey, "Makes a write safe to send again."
    ) { .session($0) }
}

extension RESPRequest {
    fileprivate static func session(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        switch parser.word(1) {
        case CommandName.open: return count == 2 ? .change(.openSession()) : .refusal(.wrongArity("session|open"))
        case CommandName.close:
            guard count == 3 else { return .refusal(.wrongArity("session|close")) }
            guard let client = number(parser, 2) else { return malformed }
            return .change(.closeSession(client: client))
        default: break
        }
        guard count >= 5, let client = number(parser, 1), parser.word(2) == CommandName.sequence,
            let sequence = number(parser, 3)
        else { return malformed }
        var session = WriteSequence(client: client, sequence: sequence)
        var start = 4
        if parser.word(4) == CommandName.acknowledged {
            guard count >= 7, let acknowledged = number(parser, 5) else { return malformed }
            session.acknowledged = acknowledged
            start = 6
        }
        return write(parser.droppingArguments(start), session: session)
    }

    private static func write(_ parser: RESPParser, session: WriteSequence) -> RESPRequest {
        guard let row = parser.withArgument(0, RESPCommand.row).map({ RESPCommand.all[$0] }),
            row.writes, row.name != RESPCommand.sessionRow.name
        else { return .refusal(.error("ERR a session takes a command that writes, such as SET, DEL or INCR")) }
        let request = row.request(parser)
        if case .increment(let amount)? = request.steps?.action {
            return .change(.write(.increment(key: parser.argument(1), by: amount), session: session))
        }
        switch request {
        case .put(let put) where put.milliseconds == 0:
            return .change(.write(.put(key: parser.argument(1), value: parser.argument(2)), session: session))
        case .change(.write(let write, _)): return .change(.write(write, session: session))
        case .between(let make):
            return .between { selected in
                var plan = make(selected)
                plan.session = session
                return plan
            }
        default:
            guard var plan = request.asPlan(parser, in: .zero) else { return request }
            plan.session = session
            return .plan(plan)
        }
    }

    private static var malformed: RESPRequest {
        .refusal(
            .error("ERR syntax error: SESSION OPEN, SESSION CLOSE client, or SESSION client SEQ n [ACK m] and a write"))
    }

    private static func number(_ parser: RESPParser, _ index: Int) -> UInt64? {
        parser.withArgument(index, DecimalInteger.unsigned)
    }
}
