// The commands that only read the keys which they name. A single node answers them from borrowed values. Everywhere
// else they are the steps of a transaction, and both ways must give the same reply.
import FrontEndKit
import KeyValue

/// What a command tells of its keys, which stay in the parser's buffer.
enum RESPRead {
    /// The values of all its arguments.
    case values
    /// How many of its arguments exist.
    case count
    // These read their first argument.
    case type
    case deadline(RESPTimeUnit)
    case part(ValuePart)

    /// The keys are the arguments from 1 to this number.
    private func keyCount(in parser: RESPParser) -> Int {
        switch self {
        case .values, .count: parser.argumentCount - 1
        case .type, .deadline, .part: 1
        }
    }

    /// Whether ``reply(to:)`` answers the parsed command.
    private func readsOneKey(argumentCount: Int) -> Bool {
        switch self {
        case .values: false
        case .count: argumentCount == 2
        case .type, .deadline, .part: true
        }
    }

    /// Whether the reply may be as large as the values.
    private var sendsValues: Bool {
        switch self {
        case .values, .part(.bytes): true
        case .count, .type, .deadline, .part(.length): false
        }
    }

    /// The reply of a command that reads one key; nil for MGET. `value` is nil for a missing key.
    func reply(to value: BorrowedValue?) -> RESPReply? {
        switch self {
        case .values: nil
        case .count: .integer(value == nil ? 0 : 1)
        case .type: Self.typeName(exists: value != nil)
        case .deadline(let unit): Self.time(exists: value != nil, value?.expiry, in: unit)
        case .part(let part): Self.cut(part.result(for: value?.bytes ?? UnsafeRawBufferPointer(start: nil, count: 0)))
        }
    }

    /// Answers the parsed command from the store's memory, and drops it. A command for one key takes along the same
    /// commands for other keys behind it. The connection must have no request in flight.
    /// - Returns: false if its ``plan(_:)`` must serve it.
    func answer(
        _ parser: inout RESPParser, by caller: Caller, from requests: KeyDispatcher, _ operations: RESPOperations,
        _ begun: UInt64, into answers: inout RESPAnswers
    ) -> Bool {
        let count = keyCount(in: parser)
        let operation = count == 1 ? operations.keys.get : operations.keys.transaction
        func serve(_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, asOne: Bool, _ accept: (BorrowedValue?) -> Bool)
            -> Int
        {
            requests.getAtOnce(
                keys, areOneRequest: asOne, sendsValues: sendsValues, by: caller, operation: operation, begun: begun,
                accept)
        }
        if readsOneKey(argumentCount: parser.argumentCount) {
            return parser.consumeAlike { keys in
                serve(keys, asOne: false) { value in
                    guard answers.hasCapacity, let reply = reply(to: value) else { return false }
                    answers.append(reply)
                    return true
                }
            }
        }
        guard count <= RESPLimits.keysAtOnceMax else { return false }
        let isServed = parser.withKeys(count) { keys in
            answers.append(self, keyCount: count) { serve(keys, asOne: true, $0) > 0 }
        }
        if isServed { parser.consume() }
        return isServed
    }

    func plan(_ parser: RESPParser) -> RESPPlan {
        func steps(_ content: RangeQuery.Content) -> [TransactionStep] {
            (1..<1 + keyCount(in: parser)).map { .range(RangeQuery(.key(parser.argument($0)), content: content)) }
        }
        switch self {
        case .values:
            return RESPPlan(steps: steps(.records)) { .array($0.results.map { RESPReply(valueOf: $0.record) }) }
        case .count: return .sum(steps(.count))
        case .type: return RESPPlan(steps(.count)[0]) { $0.number.map { Self.typeName(exists: $0 > 0) } }
        case .deadline(let unit):
            return .read(parser.argument(1), .keys) { record, now in
                Self.time(exists: record != nil, record?.deadline.map { ($0, now) }, in: unit)
            }
        case .part(let part):
            return RESPPlan(.range(RangeQuery(.key(parser.argument(1)), part: part)), reply: Self.cut)
        }
    }

    private static func typeName(exists: Bool) -> RESPReply { .status(exists ? "string" : "none") }

    private static func time(
        exists: Bool, _ expiry: (deadline: Int64, now: Int64)?, in unit: RESPTimeUnit
    ) -> RESPReply {
        .integer(expiry.map { unit.express($0.deadline, now: $0.now) } ?? (exists ? -1 : -2))
    }

    private static func cut(_ result: StepResult) -> RESPReply? {
        if case .bytes(let bytes?) = result { .bulk(bytes) } else { result.number.map(RESPReply.integer) }
    }
}
