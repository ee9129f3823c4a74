// `Server get`, `set`, `delete` and `scan`. A value goes in and comes out byte for byte. An empty argument, as from an
// unset shell variable, must never make a deletion wider.
package import ArgumentParser
import Base
import Glibc
import KeyValue
import NIOCore
import NIOHTTP1
import ServerConfig
import UserInput

/// Prints the value of a key.
package struct GetCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "get", abstract: "Prints the value of a key.",
        discussion: """
            A pipe or a file gets the value byte for byte. A terminal gets a line end too, and control characters as \
            escapes. The exit status is 1 if there is no such key.

              \(ProgramName.server) get config/colour
              \(ProgramName.server) get logo > logo.png
              \(ProgramName.server) get config/colour --format json
            """)

    @Argument(help: "The key.")
    var key: String
    @Option(parsing: .unconditional, help: "Read the key as it was at this revision. It needs --history on.")
    var revision: UInt64?
    @Option(help: ConsistencyArgument.help)
    var consistency: ConsistencyArgument = .linearizable
    @Option(help: "text (the value), hex, or json with the key's revisions, lease and deadline.")
    var format: RecordFormat = .text
    @OptionGroup var options: KeyOptions

    package init() {}

    package func validate() throws { try KeyOptions.check(key: key) }

    package func run() async throws {
        var step = JSONText()
        step.write("op", "get")
        step.write("key", bytes: try options.bytes(of: key))
        if let revision { step.write("revision", revision) }
        var body = JSONText()
        body.write("then", [step])
        let answer = try await options.ask(
            "POST", "/v1/txn", query: ["consistency=\(consistency)"], body: Array(body.finished().readableBytesView),
            isRead: true)
        guard let record = answer.objects("results").first?.objects("records").first else {
            throw CommandError.failed("there is no key \(TypedValue.quoted(key))")
        }
        let value = record.bytes("value") ?? []
        let printed: [UInt8] =
            switch format {
            case .text: isatty(STDOUT_FILENO) == 1 ? Self.forTerminal(value) : value
            case .hex: Array((KeyDocument.hex(value) + "\n").utf8)
            case .json: record.line(in: .json)
            }
        try await OutputBuffer.around { output in _ = try output.append { $0 += printed } }
    }

    private static func forTerminal(_ value: [UInt8]) -> [UInt8] {
        let lineEnd = UInt8(ascii: "\n")
        let lines = value.dropLast(value.last == lineEnd ? 1 : 0)
            .split(separator: lineEnd, omittingEmptySubsequences: false)
        return lines.flatMap { line in
            let text = String(validating: line, as: UTF8.self)?.printable ?? EscapedText.text(of: Array(line))
            return Array(text.utf8) + [lineEnd]
        }
    }
}

/// Stores a value.
package struct SetCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "set", abstract: "Stores a value under a key, and prints its revision.",
        discussion: """
            The exit status is 1 if a condition does not hold. Write -- before a key or value that begins with a dash.

              \(ProgramName.server) set config/colour blue
              \(ProgramName.server) set logo < logo.png
              \(ProgramName.server) set locks/backup host7 --if-absent --ttl 30s
              \(ProgramName.server) set config/colour green --if-revision 12
            """)

    @Argument(help: "The key.")
    var key: String
    @Argument(help: "The value. Without it, all of standard input is stored byte for byte.")
    var value: String?
    @Option(
        parsing: .unconditional,
        help: "Delete the key after this time, such as 500ms, 30s or 2h. With keep, its current deadline stays.")
    var ttl: String?
    @Option(parsing: .unconditional, help: "Delete the key when the lease with this ID ends.")
    var lease: Int64?
    @Flag(help: "Store it only if the key does not exist.")
    var ifAbsent: Bool = false
    @Option(parsing: .unconditional, help: "Store it only if the key's last change has this revision.")
    var ifRevision: UInt64?
    @OptionGroup var options: KeyOptions

    package init() {}

    package func validate() throws {
        try KeyOptions.check(key: key)
        guard !ifAbsent || ifRevision == nil else {
            throw ValidationError("Give --if-absent or --if-revision, not both.")
        }
    }

    package func run() async throws {
        var query = [try options.parameter("key", key)]
        if let ttl { query.append("ttl=" + (try Self.timeToLive(ttl))) }
        if let lease { query.append("lease=\(lease)") }
        var headers = KeyOptions.condition(revision: ifRevision)
        if ifAbsent { headers.add(name: "If-None-Match", value: "*") }
        let answer = try await options.ask("PUT", query: query, headers: headers, body: content())
        StandardOutput.write("revision \(answer.number("revision") ?? 0)")
    }

    private static func timeToLive(_ text: String) throws(CommandError) -> String {
        if text == "keep" { return text }
        let time: Duration
        do throws(InputError) {
            time = try TypedValue.duration(text, bare: .seconds(1))
        } catch {
            throw .usage("--ttl: \(error)")
        }
        guard time >= .milliseconds(1) else { throw .usage("--ttl must be at least 1ms") }
        return "\(time.attoseconds / Duration.milliseconds(1).attoseconds)ms"
    }

    private func content() async throws -> [UInt8] {
        if let value { return Array(value.utf8) }
        if isatty(STDIN_FILENO) == 1 { StandardError.write(line: "Type the value, and end it with Ctrl-D.") }
        let bytesMax = KeyValueLimits.valueBytesMax
        guard let bytes = try await StandardInput(isRaw: true).all(bytesMax: bytesMax) else {
            throw CommandError.failed("standard input has more than \(bytesMax) bytes; store a shorter value")
        }
        return bytes
    }
}

/// Deletes a key or a range.
package struct DeleteCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "delete", abstract: "Deletes a key or a range of keys, and prints how many there were.",
        discussion: """
            It is not an error if the key does not exist.

              \(ProgramName.server) delete config/colour
              \(ProgramName.server) delete locks/backup --if-revision 12
              \(ProgramName.server) delete --prefix cache/
            """)

    @Argument(help: "The key.")
    var key: String?
    @OptionGroup var range: RangeOptions
    @Flag(help: "Delete all keys.")
    var all: Bool = false
    @Option(parsing: .unconditional, help: "Delete the key only if its last change has this revision.")
    var ifRevision: UInt64?
    @OptionGroup var options: KeyOptions

    package init() {}

    package func validate() throws {
        guard [key != nil, range.isGiven, all].count(where: { $0 }) == 1, (range.from == nil) == (range.to == nil)
        else {
            throw ValidationError("Give one of: a key, --prefix, --from with --to, and --all.")
        }
        guard ![key, range.prefix, range.from, range.to].contains("") else {
            throw ValidationError("The key, the prefix or a bound is empty. To delete all keys, give --all.")
        }
        guard ifRevision == nil || key != nil else { throw ValidationError("--if-revision is for one key.") }
    }

    package func run() async throws {
        var query = all ? ["all=true"] : try range.query(options)
        if let key { query.append(try options.parameter("key", key)) }
        let answer = try await options.ask(
            "DELETE", query: query, headers: KeyOptions.condition(revision: ifRevision))
        let count = answer.number("deleted")
        StandardOutput.write("\(count.map { "\($0)" } ?? "all") key\(count == 1 ? "" : "s") deleted")
    }
}

/// Lists keys.
package struct ScanCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "scan", abstract: "Prints keys with their values in ascending order, one a line.",
        discussion: """
            A tab separates key and value; tabs, line ends and other control characters in them are escaped. A long \
            list is read in pages, which may show different revisions unless you give --revision.

              \(ProgramName.server) scan --prefix config/
              \(ProgramName.server) scan --from a --to n --keys-only
              \(ProgramName.server) scan --count
            """)

    private static let pageRecords: UInt64 = 5000

    @OptionGroup var range: RangeOptions
    @Option(parsing: .unconditional, help: "End after this many keys.", transform: TypedOption.count)
    var limit: UInt64?
    @Flag(help: "Leave the values out.")
    var keysOnly: Bool = false
    @Flag(help: "Print only the number of keys.")
    var count: Bool = false
    @Option(parsing: .unconditional, help: "Read the keys as they were at this revision. It needs --history on.")
    var revision: UInt64?
    @Option(help: ConsistencyArgument.help)
    var consistency: ConsistencyArgument = .linearizable
    @Option(help: "text, hex, or json with each key's revisions, lease and deadline.")
    var format: RecordFormat = .text
    @OptionGroup var options: KeyOptions

    package init() {}

    package func validate() throws {
        guard !count || limit == nil && !keysOnly else {
            throw ValidationError("--count takes no --limit or --keys-only.")
        }
    }

    package func run() async throws {
        let query =
            try range.query(options) + [
                "consistency=\(consistency)", "keysOnly=\(keysOnly)", "revision=\(revision ?? 0)",
            ]
        if count {
            let answer = try await options.ask("GET", query: query + ["countOnly=true"])
            StandardOutput.write("\(answer.number("count") ?? 0)")
            return
        }
        try await OutputBuffer.around { output in
            var left: UInt64 = limit ?? .max
            var cursor: String? = ""
            while let start = cursor, left > 0 {
                let page: KeyDocument = try await options.ask(
                    "GET", query: query + ["limit=\(min(left, Self.pageRecords))", "cursor=\(start)"])
                let records: [KeyDocument] = page.objects("records")
                guard try output.append({ for record in records { $0 += record.line(in: format) } }) else { return }
                left -= min(left, UInt64(records.count))
                cursor = page.text("next")
            }
        }
    }
}
