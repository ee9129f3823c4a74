// The commands that set and read the deadlines of keys. The leader's clock turns a time to live into a deadline; this
// node's clock only refuses a time that would not fit in 64 bits.
import Glibc
import KeyValue

/// How a command states a time.
enum RESPTimeUnit {
    case seconds, milliseconds, unixSeconds, unixMilliseconds

    /// Nil for any word but EX, PX, EXAT and PXAT.
    init?(option: UInt64) {
        switch option {
        case CommandName.ex: self = .seconds
        case CommandName.px: self = .milliseconds
        case CommandName.exAt: self = .unixSeconds
        case CommandName.pxAt: self = .unixMilliseconds
        default: return nil
        }
    }

    /// This node's wall clock.
    static var unixMicrosecondsNow: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1000
    }

    private var isInSeconds: Bool { self == .seconds || self == .unixSeconds }
    private var isRelative: Bool { self == .seconds || self == .milliseconds }

    /// Reads an argument in this unit. Returns the error, or what `body` makes of the time.
    func read(
        _ parser: RESPParser, at index: Int, mustBePositive: Bool, _ body: (KeyExpiry) -> RESPRequest
    ) -> RESPRequest {
        guard let number = parser.integer(index) else { return .notAnInteger }
        let (milliseconds, isTooLarge) = number.multipliedReportingOverflow(by: isInSeconds ? 1000 : 1)
        let now = isRelative ? max(0, Self.unixMicrosecondsNow / 1000) : 0
        guard !isTooLarge, milliseconds <= Int64.max - now, number > 0 || !mustBePositive else {
            return .reply(.error("ERR invalid expire time in '\(parser.text(0).lowercased())' command"))
        }
        guard isRelative else { return body(.at(unixMilliseconds: milliseconds)) }
        // A key lives through the millisecond of its deadline, but a time to live of 0 deletes it at once.
        return body(.after(milliseconds: milliseconds > 0 ? milliseconds : -1))
    }

    /// A deadline in this unit. Seconds are rounded to the nearest.
    func express(_ deadline: Int64, now: Int64) -> Int {
        let milliseconds = max(0, isRelative ? deadline &- now : deadline)
        return Int(isInSeconds ? milliseconds / 1000 + milliseconds % 1000 / 500 : milliseconds)
    }
}

extension RESPCommand {
    static let expiryRows: [RESPCommand] = [
        setter("expire", .seconds, "Sets a key's time to live in seconds."),
        setter("pexpire", .milliseconds, "Sets a key's time to live in milliseconds."),
        setter("expireat", .unixSeconds, "Sets a key's deadline in Unix seconds."),
        setter("pexpireat", .unixMilliseconds, "Sets a key's deadline in Unix milliseconds."),
        getter("ttl", .seconds, "Gives a key's time to live in seconds."),
        getter("pttl", .milliseconds, "Gives a key's time to live in milliseconds."),
        getter("expiretime", .unixSeconds, "Gives a key's deadline in Unix seconds."),
        getter("pexpiretime", .unixMilliseconds, "Gives a key's deadline in Unix milliseconds."),
        RESPCommand("persist", 2, "write fast", .one, "Removes a key's deadline.") { _ in
            .steps(RESPSteps(.expire(.never, if: .hasOne), .number))
        },
    ]

    private static func setter(_ name: String, _ unit: RESPTimeUnit, _ summary: String) -> RESPCommand {
        RESPCommand(name, -3, "write fast", .one, summary) { expire($0, unit) }
    }

    private static func getter(_ name: String, _ unit: RESPTimeUnit, _ summary: String) -> RESPCommand {
        RESPCommand(name, 2, "readonly fast", .one, summary) { _ in .read(.deadline(unit)) }
    }

    private static func expire(_ parser: RESPParser, _ unit: RESPTimeUnit) -> RESPRequest {
        var conditions: ExpiryConditions = []
        for index in 3..<parser.argumentCount {
            switch parser.word(index) {
            case CommandName.nx: conditions.insert(.hasNone)
            case CommandName.xx: conditions.insert(.hasOne)
            case CommandName.gt: conditions.insert(.becomesLater)
            case CommandName.lt: conditions.insert(.becomesEarlier)
            default: return .reply(.error("ERR Unsupported option \(parser.text(index))"))
            }
        }
        if conditions.contains(.hasNone), conditions != .hasNone {
            return .reply(.error("ERR NX and XX, GT or LT options at the same time are not compatible"))
        }
        if conditions.contains([.becomesLater, .becomesEarlier]) {
            return .reply(.error("ERR GT and LT options at the same time are not compatible"))
        }
        return unit.read(parser, at: 2, mustBePositive: false) {
            .steps(RESPSteps(.expire($0, if: conditions), .number))
        }
    }
}
