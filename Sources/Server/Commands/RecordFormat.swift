// The output formats of `Server consume`, and the argument types of `consume` and `produce`.
import ArgumentParser
import NIOCore
import ServerConfig
import StrataClient
import UserInput

/// One record, one line.
enum RecordFormat: String, ExpressibleByArgument, CaseIterable {
    /// The value's bytes as they are.
    case text
    /// An object with topic, partition, offset, timestamp, key, value and headers. Bytes that are not UTF-8 are
    /// encoded, and their field's name gets the suffix `Base64`.
    case json
    /// The value in hexadecimal digits.
    case hex

    /// What `text` and `hex` print besides the value.
    struct Marks {
        /// Stands between the key and the value; nil if keys are not printed.
        var keySeparator: [UInt8]?
        /// Stands for a key or a value that is null.
        var null: [UInt8] = []
    }

    func write(_ record: IncomingRecord, of topic: String, marks: Marks = Marks(), to output: inout [UInt8]) {
        if self == .json {
            output += Self.json(record, topic).readableBytesView
        } else {
            if let separator = marks.keySeparator {
                append(record.key, or: marks.null, to: &output)
                output += separator
            }
            append(record.value, or: marks.null, to: &output)
        }
        output.append(UInt8(ascii: "\n"))
    }

    private func append(_ bytes: [UInt8]?, or null: [UInt8], to output: inout [UInt8]) {
        if self == .hex, let bytes { return Self.appendHex(bytes, to: &output) }
        output += bytes ?? null
    }

    static func appendHex(_ bytes: some Sequence<UInt8>, to output: inout [UInt8]) {
        for byte in bytes {
            output.append(digits[Int(byte >> 4)])
            output.append(digits[Int(byte & 15)])
        }
    }

    private static let digits = Array("0123456789abcdef".utf8)

    private static func json(_ record: IncomingRecord, _ topic: String) -> ByteBuffer {
        var object = JSONText()
        object.write("topic", topic)
        object.write("partition", UInt64(record.partition))
        object.write("offset", record.offset)
        object.write("timestamp", record.timestampMilliseconds)
        // An absent key or value is left out, an empty one is not.
        if let key = record.key { object.write("key", bytes: key) }
        if let value = record.value { object.write("value", bytes: value) }
        if !record.headers.isEmpty {
            object.write(
                "headers",
                record.headers.map { header in
                    var element = JSONText()
                    element.write("name", header.name)
                    if let value = header.value { element.write("value", bytes: value) }
                    return element
                })
        }
        return object.finished()
    }

    init?(argument: String) { self.init(typed: argument) }
}

/// A point in time.
struct TimestampArgument: ExpressibleByArgument, Hashable {
    /// Since 1970.
    var milliseconds: Int64

    /// Set for a number that seems to have another unit than milliseconds.
    private(set) var warning: String?

    /// Reads milliseconds since 1970, or a date of ISO 8601.
    init?(argument: String) {
        guard let time = try? TypedValue.timestamp(argument), time >= 0 else { return nil }
        milliseconds = time
        guard Int64(TypedValue.word(argument)) != nil else { return }
        if (100_000_000..<10_000_000_000).contains(time) {
            warning =
                "\(ProgramName.server): warning: \(time) milliseconds is a time in 1970; if "
                + "these are seconds, write \(time)000"
        } else if time >= 100_000_000_000_000 {
            warning =
                "\(ProgramName.server): warning: \(time) milliseconds is thousands of years "
                + "ahead; are these microseconds or nanoseconds?"
        }
    }

    /// Returns `earliest`, `latest` or an offset in its plain spelling, and any other text as it is.
    static func plainPosition(_ text: String) -> String {
        let word = TypedValue.word(text)
        return word == "earliest" || word == "latest" || UInt64(word) != nil ? word : text
    }
}

/// A header as it is typed: `name=value`.
struct HeaderArgument: ExpressibleByArgument, Hashable {
    var header: RecordHeader

    init?(argument: String) {
        guard let equals = argument.firstIndex(of: "="), equals > argument.startIndex else { return nil }
        header = RecordHeader(String(argument[..<equals]), String(argument[argument.index(after: equals)...]))
    }
}

/// The `--compression` argument.
struct CompressionArgument: ExpressibleByArgument, Hashable {
    var compression: Compression

    init(_ compression: Compression) {
        self.compression = compression
    }

    init?(argument: String) {
        guard let compression = Compression(typed: argument) else { return nil }
        self.compression = compression
    }

    static var allValueStrings: [String] { Compression.allCases.map(\.rawValue) }

    var defaultValueDescription: String { compression.rawValue }
}

/// The `--partitioner` argument.
enum PartitionerArgument: String, ExpressibleByArgument, CaseIterable {
    case key, roundRobin = "round-robin", sticky

    var partitioner: Partitioner {
        switch self {
        case .key: .keyHash
        case .roundRobin: .roundRobin
        case .sticky: .sticky
        }
    }

    init?(argument: String) { self.init(typed: argument) }
}
