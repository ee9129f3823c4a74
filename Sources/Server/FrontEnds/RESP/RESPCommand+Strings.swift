// The commands that read and write values.
import FrontEndKit
import KeyValue

extension RESPCommand {
    private static let reads: String = "readonly fast"
    private static let writes: String = "write denyoom"
    private static let edits: String = "write denyoom fast"

    static let stringRows: [RESPCommand] = [
        RESPCommand("get", 2, reads, .one, "Reads a key's value.") { _ in .get },
        RESPCommand("set", -3, writes, .one, "Writes a value, perhaps with a condition and a deadline.") {
            $0.argumentCount == 3 ? .put(RESPPut()) : setWithOptions($0)
        },
        RESPCommand("incr", 2, edits, .one, "Adds 1 to an integer.") { _ in increment(by: 1) },
        RESPCommand("decr", 2, edits, .one, "Subtracts 1 from an integer.") { _ in increment(by: -1) },
        RESPCommand("incrby", 3, edits, .one, "Adds to an integer.") { increment(by: $0.integer(2)) },
        RESPCommand("decrby", 3, edits, .one, "Subtracts from an integer.", read: decrement),
        RESPCommand("incrbyfloat", 3, edits, .one, "Adds to a decimal number.") { _ in
            .steps(RESPSteps(.incrementDecimal, .bytes, operand: 2))
        },
        RESPCommand("setex", 4, writes, .one, "Writes a value that lives for some seconds.") {
            setExpiring($0, .seconds)
        },
        RESPCommand("psetex", 4, writes, .one, "Writes a value that lives for some milliseconds.") {
            setExpiring($0, .milliseconds)
        },
        RESPCommand("setnx", 3, edits, .one, "Writes a value if the key is missing.") { _ in
            .steps(RESPSteps(.put(KeyStep.Put(exists: false)), .number, operand: 2))
        },
        RESPCommand("getset", 3, edits, .one, "Writes a value and returns the previous one.") { _ in
            .steps(RESPSteps(.put(KeyStep.Put(returnsPrevious: true)), .value, operand: 2))
        },
        RESPCommand("getex", -2, "write fast", .one, "Reads a value and changes its deadline.", read: getAndExpire),
        RESPCommand("getdel", 2, "write fast", .one, "Deletes a key and returns its value.") { _ in
            .steps(RESPSteps(.delete(returnsPrevious: true), .value))
        },
        RESPCommand("delifeq", 3, "write fast", .one, "Deletes a key if it has the given value.") { _ in
            .steps(RESPSteps(.delete(returnsPrevious: false), .number, compared: 2))
        },
        RESPCommand("mget", -2, reads, .all, "Reads several values atomically.") { _ in .read(.values) },
        RESPCommand("mset", -3, writes, .pairs, "Writes several values atomically.") {
            setSeveral($0, onlyIfAllAreMissing: false)
        },
        RESPCommand("msetnx", -3, writes, .pairs, "Writes several values if all the keys are missing.") {
            setSeveral($0, onlyIfAllAreMissing: true)
        },
        RESPCommand("append", 3, edits, .one, "Adds bytes to the end of a value.") { _ in
            .steps(RESPSteps(.append, .number, operand: 2))
        },
        RESPCommand("strlen", 2, reads, .one, "Gives the length of a value.") { _ in .read(.part(.length)) },
        RESPCommand("getrange", 4, "readonly", .one, "Reads a part of a value.", read: getRange),
        RESPCommand("substr", 4, "readonly", .one, "Reads a part of a value, as GETRANGE does.", read: getRange),
        RESPCommand("setrange", 4, writes, .one, "Overwrites a part of a value.", read: setRange),
    ]

    // MARK: SET and GETEX

    /// The options of SET and GETEX. An option may be repeated, but not joined by another of its kind.
    private struct Options {
        /// The words of the options; 0 for none.
        var condition: UInt64 = 0
        var expiry: UInt64 = 0
        /// The positions of their arguments.
        var conditionIndex: Int = 0
        var expiryIndex: Int = 0
        var returnsPrevious: Bool = false

        /// Nil for a syntax error.
        init?(_ parser: RESPParser, isSet: Bool) {
            var index = isSet ? 3 : 2
            while index < parser.argumentCount {
                let word = parser.word(index)
                let hasArgument = index + 1 < parser.argumentCount
                if isSet, word == CommandName.nx || word == CommandName.xx, condition == 0 || condition == word {
                    condition = word
                } else if isSet, word == CommandName.ifEqual, condition == 0, hasArgument {
                    index += 1
                    (condition, conditionIndex) = (word, index)
                } else if isSet, word == CommandName.get {
                    returnsPrevious = true
                } else if expiry != 0, expiry != word {
                    return nil
                } else if word == (isSet ? CommandName.keepTTL : CommandName.persist) {
                    expiry = word
                } else if RESPTimeUnit(option: word) != nil, hasArgument {
                    index += 1
                    (expiry, expiryIndex) = (word, index)
                } else {
                    return nil
                }
                index += 1
            }
        }
    }

    private static func setWithOptions(_ parser: RESPParser) -> RESPRequest {
        guard let options = Options(parser, isSet: true) else { return .syntaxError }
        guard let unit = RESPTimeUnit(option: options.expiry) else {
            return put(valueIndex: 2, options.expiry == 0 ? .never : .unchanged, options)
        }
        return unit.read(parser, at: options.expiryIndex, mustBePositive: true) {
            put(valueIndex: 2, $0, options)
        }
    }

    private static func setExpiring(_ parser: RESPParser, _ unit: RESPTimeUnit) -> RESPRequest {
        unit.read(parser, at: 2, mustBePositive: true) { put(valueIndex: 3, $0, nil) }
    }

    private static func put(valueIndex: Int, _ expiry: KeyExpiry, _ options: Options?) -> RESPRequest {
        let (condition, returnsPrevious) = (options?.condition ?? 0, options?.returnsPrevious ?? false)
        if condition == 0, !returnsPrevious {
            if expiry == .never { return .put(RESPPut(valueIndex: valueIndex)) }
            if case .after(let milliseconds) = expiry, (1...BorrowedPut.timeToLiveMax).contains(milliseconds) {
                return .put(RESPPut(valueIndex: valueIndex, milliseconds: milliseconds))
            }
        }
        let exists: Bool? = condition == CommandName.nx ? false : condition == CommandName.xx ? true : nil
        let put = KeyStep.Put(expiry: expiry, exists: exists, returnsPrevious: returnsPrevious)
        return .steps(
            RESPSteps(
                .put(put), returnsPrevious ? .value : .put, operand: valueIndex, compared: options?.conditionIndex ?? 0)
        )
    }

    private static func getAndExpire(_ parser: RESPParser) -> RESPRequest {
        guard let options = Options(parser, isSet: false) else { return .syntaxError }
        func expiring(_ expiry: KeyExpiry, if conditions: ExpiryConditions) -> RESPRequest {
            .steps(RESPSteps(.expire(expiry, if: conditions), .value, count: .oneAfterRead))
        }
        guard let unit = RESPTimeUnit(option: options.expiry) else {
            return options.expiry == 0 ? .get : expiring(.never, if: .hasOne)
        }
        return unit.read(parser, at: options.expiryIndex, mustBePositive: true) { expiring($0, if: []) }
    }

    // MARK: Numbers

    private static func increment(by amount: Int64?) -> RESPRequest {
        amount.map { .steps(RESPSteps(.increment(by: $0), .number)) } ?? .notAnInteger
    }

    private static func decrement(_ parser: RESPParser) -> RESPRequest {
        let amount = parser.integer(2)
        guard amount != Int64.min else { return .reply(.error("ERR decrement would overflow")) }
        return increment(by: amount.map { -$0 })
    }

    // MARK: Several keys

    private static func setSeveral(_ parser: RESPParser, onlyIfAllAreMissing: Bool) -> RESPRequest {
        guard parser.argumentCount % 2 == 1 else { return .reply(.wrongArity(parser.text(0).lowercased())) }
        let puts = RESPSteps(.put(KeyStep.Put()), .ok, operand: 2, count: .pairs)
        guard onlyIfAllAreMissing else { return .steps(puts) }
        let (steps, places) = (puts.plan(parser).steps, 0..<parser.argumentCount / 2)
        let missing = places.map { KeyComparison(.key(parser.argument(2 * $0 + 1)), .equal, .modRevision(0)) }
        return .plan(.number(.transaction(KeyTransaction(if: missing, then: steps, seesEarlierSteps: true))))
    }

    // MARK: Parts of values

    private static func getRange(_ parser: RESPParser) -> RESPRequest {
        guard let start = parser.integer(2), let end = parser.integer(3) else { return .notAnInteger }
        return .read(.part(.bytes(start: start, end: end)))
    }

    private static func setRange(_ parser: RESPParser) -> RESPRequest {
        guard let offset = parser.integer(2) else { return .notAnInteger }
        guard offset >= 0 else { return .reply(.error("ERR offset is out of range")) }
        let count = parser.withArgument(3) { $0.count }
        guard count > 0 else { return .read(.part(.length)) }
        guard Int(offset) <= KeyValueLimits.valueBytesMax - count else {
            return .reply(RESPReply(StepFailure.valueTooLong))
        }
        return .steps(RESPSteps(.overwrite(offset: Int(offset)), .number, operand: 3))
    }
}
