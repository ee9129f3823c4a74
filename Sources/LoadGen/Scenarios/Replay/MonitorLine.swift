// A line of Redis's MONITOR: `1700000000.123456 [0 10.0.0.1:5000] "SET" "key" "value"`. An error never quotes the line,
// which may hold a password.
import UserInput

enum MonitorLine {
    private static let quote: UInt8 = UInt8(ascii: "\"")
    private static let space: UInt8 = UInt8(ascii: " ")
    private static let escapes: [UInt8: UInt8] = [110: 10, 114: 13, 116: 9, 97: 7, 98: 8]
    /// The option of SET that means the same as each command.
    private static let expiryOptions: [String: String] = [
        "EXPIRE": "EX", "PEXPIRE": "PX", "EXPIREAT": "EXAT", "PEXPIREAT": "PXAT",
    ]

    /// Whether a line looks like one of MONITOR.
    static func isOne(_ line: UnsafeRawBufferPointer) -> Bool {
        String(decoding: line.prefix(64), as: UTF8.self).prefixMatch(of: /\s*\+?(OK\s*$|[0-9]+\.[0-9]+ [\["])/) != nil
    }

    /// A script's own line is left out, and the lines of the commands that it ran are replayed.
    /// - Returns: nil for the `OK` that begins a session.
    static func command(_ line: UnsafeRawBufferPointer) throws(InputError) -> TraceCommand? {
        var rest = line.drop { $0 == space || $0 == 9 }
        // A session that was saved from the socket has the protocol's `+`.
        if rest.first == UInt8(ascii: "+") { rest = rest.dropFirst() }
        let stamp = rest.prefix { $0 != space }
        if stamp.elementsEqual("OK".utf8) { return nil }
        guard let time = TraceCommand.number(stamp, times: 1_000_000_000) else {
            throw InputError("a line of MONITOR begins with a time, such as 1700000000.123456")
        }
        let origin = rest.dropFirst(stamp.count + 1).prefix { $0 != quote }
        let database = TraceCommand.number(origin.dropFirst().prefix { $0 != space }) ?? 0
        let words = try words(line[origin.endIndex...])
        guard let first = words.first else { throw InputError("there is no command in quotes after the time") }
        var command = TraceCommand(time: time, name: TraceCommand.name(first) ?? "other")
        // Each database has its own keys.
        let prefix = database == 0 ? [] : Array("db\(database):".utf8)
        if words.count == 3, let seconds = expiry(expiryOptions[command.name], words[2], at: time) {
            command.expiry = TraceOperation(.update, key: prefix + words[1])
            command.expiry?.expirySeconds = seconds
        }
        guard let verb = TraceCommand.verbs[command.name] else { return command }
        command.isSimplified = verb.isSimplified
        let arguments = Array(words.dropFirst())
        if isComplete(command.name, verb.kind, arguments: arguments.count) {
            describe(&command, verb.kind, arguments, prefix: prefix, at: time)
        } else {
            command.name += " that lacks an argument"
        }
        return command
    }

    /// MONITOR also prints some commands that the server then refuses.
    private static func isComplete(_ name: String, _ kind: OperationKind, arguments: Int) -> Bool {
        switch name {
        case "MSET", "MSETNX": arguments > 0 && arguments % 2 == 0
        case "SETEX", "PSETEX", "SETRANGE": arguments >= 3
        default: arguments >= (kind == .update && !name.hasPrefix("INCR") && !name.hasPrefix("DECR") ? 2 : 1)
        }
    }

    private static func describe(
        _ command: inout TraceCommand, _ kind: OperationKind, _ words: [[UInt8]], prefix: [UInt8], at time: UInt64
    ) {
        func operation(_ key: Int, value: Int? = nil) -> TraceOperation {
            TraceOperation(kind, key: prefix + words[key], valueBytes: value.map { words[$0].count })
        }
        switch command.name {
        case "MGET", "DEL", "UNLINK", "EXISTS": command.operations = words.indices.map { operation($0) }
        case "MSET", "MSETNX":
            command.operations = stride(from: 0, to: words.count, by: 2).map { operation($0, value: $0 + 1) }
        case "SETEX", "PSETEX", "SETRANGE":
            var write = operation(0, value: 2)
            if command.name != "SETRANGE" {
                write.expirySeconds = expiry(command.name == "SETEX" ? "EX" : "PX", words[1], at: time) ?? 0
            }
            command.operations = [write]
        case "INCR", "DECR", "INCRBY", "DECRBY", "INCRBYFLOAT":
            command.operations = [TraceOperation(kind, key: prefix + words[0], valueBytes: 8)]
        case _ where kind == .update:
            var write = operation(0, value: 1)
            var options = words.dropFirst(2)
            while let option = options.popFirst() {
                if let seconds = expiry(TraceCommand.name(option), options.first ?? [], at: time) {
                    (write.expirySeconds, options) = (seconds, options.dropFirst())
                } else {
                    command.isSimplified = true
                }
            }
            command.operations = [write]
        default: command.operations = [operation(0)]
        }
    }

    /// The seconds that an option of SET lets a key live; nil for other options.
    private static func expiry(_ option: String?, _ value: [UInt8], at time: UInt64) -> Double? {
        guard let option, ["EX", "PX", "EXAT", "PXAT"].contains(option), let number = TraceCommand.number(value)
        else { return nil }
        let seconds = Double(number) / (option.hasPrefix("P") ? 1000 : 1)
        return max(0.001, option.hasSuffix("AT") ? seconds - Double(time) / 1e9 : seconds)
    }

    /// The quoted words, without their escapes.
    private static func words(_ text: Slice<UnsafeRawBufferPointer>) throws(InputError) -> [[UInt8]] {
        var (words, rest): ([[UInt8]], Slice<UnsafeRawBufferPointer>) = ([], text)
        while let opening = rest.popFirst() {
            if opening == space || opening == 9 { continue }
            guard opening == quote else { throw InputError("word \(words.count + 1) is not in quotes") }
            var word: [UInt8] = []
            while true {
                guard let byte = rest.popFirst() else {
                    throw InputError("word \(words.count + 1) lacks its closing quote")
                }
                if byte == quote { break }
                guard byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() else {
                    word.append(byte)
                    continue
                }
                guard escaped == UInt8(ascii: "x") else {
                    word.append(escapes[escaped] ?? escaped)
                    continue
                }
                guard let code = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) else {
                    throw InputError("word \(words.count + 1) has \\x without two hexadecimal digits")
                }
                word.append(code)
                rest = rest.dropFirst(2)
            }
            words.append(word)
        }
        return words
    }
}
