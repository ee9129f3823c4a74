// A trace with columns: one of Twitter's cache traces, or a plain CSV with or without a header.
import Foundation
import UserInput

struct TraceTable {
    private enum Column {
        case time, operation, key, keySize, size, value, ttl
    }

    private static let names: [String: Column] = [
        "time": .time, "op": .operation, "key": .key, "size": .size, "value": .value, "ttl": .ttl,
    ]
    /// The names of a time column that state its unit, with the nanoseconds of that unit.
    private static let units: [String: UInt64] = [
        "time_days": 86_400_000_000_000, "time_s": 1_000_000_000, "time_ms": 1_000_000, "time_us": 1000, "time_ns": 1,
    ]
    /// The years 2000 to 2099 as a spreadsheet's serial numbers, which count days.
    private static let serialDates: Range<UInt64> = 36_526..<73_051
    private static let twitter: [Column: Int] = [.time: 0, .key: 1, .keySize: 2, .size: 3, .operation: 5, .ttl: 6]
    private static let plain: [Column: Int] = [.time: 0, .operation: 1, .key: 2, .size: 3, .ttl: 4]
    private static let quote: UInt8 = UInt8(ascii: "\"")

    let hasHeader: Bool
    /// The column names in the header that a replay does not use.
    private(set) var ignored: [String] = []
    private let separator: UInt8
    private var places: [Column: Int] = [:]
    /// The most fields of a line.
    private var width: Int
    /// Nil until the header or the first time has shown it.
    private var unitNanoseconds: UInt64?
    /// The times are read as seconds, but the first one may be a serial date.
    private(set) var mayCountDays: Bool = false

    /// In Twitter's traces, a read of size 0 was a miss.
    var isTwitter: Bool { places[.keySize] != nil }

    /// - Throws: unless the line is a header, or the first row of a table without one.
    init(firstLine line: UnsafeRawBufferPointer) throws(InputError) {
        let separators = ",;".utf8.filter(line.contains)
        for separator in separators {
            let fields: [[UInt8]]
            do {
                fields = try Self.fields(line, separator)
            } catch {
                // A quote that is never closed may be part of one of Twitter's keys.
                fields = try Self.fields(line, separator, hasQuotes: false)
            }
            if let table = TraceTable(header: fields, separator) ?? TraceTable(row: fields, separator) {
                self = table
                try refuseMisnamedColumn()
                return
            }
        }
        throw InputError(
            "this is not a line of Redis's MONITOR or of Twitter's cache traces, and "
                + (separators.isEmpty
                    ? "a CSV needs commas or semicolons between its columns"
                    : "a CSV begins with a row of time,op,key,size,ttl, or with a header that names 'op' and 'key'"))
    }

    /// Without such a column, the replay would run another load than the trace's.
    private func refuseMisnamedColumn() throws(InputError) {
        let lacksSize = places[.size] == nil && places[.value] == nil
        let wanted = [
            ("size", "the value's bytes", lacksSize, ["size", "bytes", "length"]),
            ("ttl", "seconds", places[.ttl] == nil, ["ttl", "expir"]),
        ]
        for (name, content, isMissing, stems) in wanted where isMissing {
            for column in ignored {
                let words = column.lowercased().split { !$0.isLetter }
                let isMeant = words.contains { word in stems.contains { word.hasPrefix($0) || word == "value" + $0 } }
                guard isMeant, !words.contains("key") else { continue }
                throw InputError(
                    "the column \(TypedValue.quoted(column)) would not be used; name it '\(name)' if it holds "
                        + "\(content), or remove it")
            }
        }
    }

    private init?(header fields: [[UInt8]], _ separator: UInt8) {
        (hasHeader, self.separator, width) = (true, separator, fields.count)
        for (place, field) in fields.enumerated() where !field.isEmpty {
            let text = String(decoding: field, as: UTF8.self)
            let unit = Self.units[text.lowercased()]
            guard let column = unit == nil ? Self.names[text.lowercased()] : .time, places[column] == nil else {
                ignored.append(text)
                continue
            }
            places[column] = place
            if column == .time { unitNanoseconds = unit }
        }
        guard places[.key] != nil, places[.operation] != nil else { return nil }
    }

    private init?(row fields: [[UInt8]], _ separator: UInt8) {
        (hasHeader, self.separator) = (false, separator)
        guard fields.count >= 3, fields[0].first.map({ $0 >= 48 && $0 <= 57 }) == true else { return nil }
        let isTwitter =
            fields.count >= 7 && TraceCommand.name(fields[fields.count - 2]) != nil
            && TraceCommand.number(fields[fields.count - 4]) != nil
        guard isTwitter || TraceCommand.name(fields[1]) != nil else { return nil }
        (places, width) = isTwitter ? (Self.twitter, 7) : (Self.plain, 5)
    }

    /// - Returns: nil for a row of empty fields, and for a repeated header.
    mutating func command(_ line: UnsafeRawBufferPointer) throws(InputError) -> TraceCommand? {
        let isRaw = isTwitter && line.first != Self.quote
        var fields = try Self.fields(line, separator, hasQuotes: !isRaw)
        while fields.count > width, fields.last?.isEmpty == true { fields.removeLast() }
        guard fields.contains(where: { !$0.isEmpty }) else { return nil }
        if isRaw, fields.count > width {
            // Twitter's keys are not quoted, and some have commas.
            let key = 1...fields.count - width + 1
            fields.replaceSubrange(key, with: [Array(fields[key].joined(separator: [separator]))])
        }
        guard fields.count <= width, !isTwitter || fields.count == width else {
            throw InputError("this line has \(fields.count) fields, and the trace has \(width) columns")
        }
        let places = places
        func field(_ column: Column) -> [UInt8] {
            places[column].flatMap { $0 < fields.count ? fields[$0] : nil } ?? []
        }
        guard let name = TraceCommand.name(field(.operation)) else {
            throw Self.wrong(field(.operation), "an operation, such as get, set or delete")
        }
        let verb = TraceCommand.verbs[name]
        if verb == nil, hasHeader, TraceTable(header: fields, separator) != nil { return nil }
        var command = TraceCommand(time: places[.time] == nil ? nil : try time(field(.time)), name: name)
        guard let verb else { return command }
        let key = field(.key)
        guard !key.isEmpty else { throw InputError("the key is missing") }
        var operation = TraceOperation(
            verb.kind, key: key, keyBytes: try count(field(.keySize), "a size in bytes") ?? 0,
            valueBytes: try count(field(.size), "a size in bytes"))
        if operation.valueBytes == nil, !field(.value).isEmpty { operation.valueBytes = field(.value).count }
        if verb.kind == .read, operation.valueBytes == 0 {
            (operation.valueBytes, operation.wasMiss) = (nil, isTwitter)
        }
        if verb.kind == .delete { operation.valueBytes = nil }
        let ttl = field(.ttl)
        // Redis says -1 for a key that stays.
        if ttl != [45, 49] { operation.expirySeconds = Double(try count(ttl, "a TTL in whole seconds") ?? 0) }
        (command.operations, command.isSimplified) = ([operation], verb.isSimplified)
        return command
    }

    /// Nil for an empty field.
    private func count(_ field: [UInt8], _ expected: String) throws(InputError) -> Int? {
        guard !field.isEmpty else { return nil }
        // Programs write whole numbers as 100.0, but 1.000 may mean a thousand.
        let digits = field.suffix(2).elementsEqual(".0".utf8) ? field.dropLast(2) : field[...]
        guard let number = TraceCommand.number(digits, point: 0) else { throw Self.wrong(field, expected) }
        return Int(number)
    }

    private mutating func time(_ field: [UInt8]) throws(InputError) -> UInt64 {
        let comma = UInt8(ascii: ",")
        let point = separator != comma && field.contains(comma) ? comma : UInt8(ascii: ".")
        if unitNanoseconds == nil, let first = TraceCommand.number(field, point: point) {
            // As seconds since 1970, such a time would be thousands of years away.
            let limits: [UInt64] = [100_000_000_000, 100_000_000_000_000, 100_000_000_000_000_000]
            unitNanoseconds = [1_000_000_000, 1_000_000, 1000, 1][limits.count { first >= $0 }]
            mayCountDays = Self.serialDates.contains(first)
        }
        let unit = unitNanoseconds ?? 1_000_000_000
        if let time = TraceCommand.number(field, times: unit, point: point) { return time }
        let text = String(decoding: field, as: UTF8.self)
        if let number = Double(text) {
            // Programs write small times as 1e-05. A spreadsheet's 1.7E+09 has lost its digits.
            if (0..<1e6).contains(number) { return UInt64((number * Double(unit)).rounded()) }
        } else if field.prefix(3).contains(where: ":./-".utf8.contains), field.contains(UInt8(ascii: ":")) {
            throw Self.wrong(field, "a date that begins with its year; format the column as yyyy-mm-dd hh:mm:ss.000")
        } else if field.dropFirst().contains(UInt8(ascii: "-")) || field.contains(UInt8(ascii: "/")) {
            let milliseconds = try TypedValue.timestamp(text)
            if (0..<Int64.max / 1_000_000).contains(milliseconds) { return UInt64(milliseconds) * 1_000_000 }
        }
        throw Self.wrong(field, "a time, such as 12.5 or 2026-01-31T12:00:00Z")
    }

    private static func wrong(_ field: [UInt8], _ expected: String) -> InputError {
        InputError("\(TypedValue.quoted(String(decoding: field.prefix(256), as: UTF8.self))) is not \(expected)")
    }

    /// The fields of a line, without their quotes and the spaces around them.
    private static func fields(_ line: UnsafeRawBufferPointer, _ separator: UInt8, hasQuotes: Bool = true)
        throws(InputError) -> [[UInt8]]
    {
        var (fields, place): ([[UInt8]], Int) = ([], 0)
        fields.reserveCapacity(8)
        func isSpace(_ byte: UInt8) -> Bool { byte == 32 || byte == 9 }
        repeat {
            while place < line.count, isSpace(line[place]) { place += 1 }
            var field: [UInt8] = []
            while hasQuotes, place < line.count, line[place] == quote {
                guard let end = line[(place + 1)...].firstIndex(of: quote) else {
                    throw InputError("field \(fields.count + 1) lacks its closing quote")
                }
                // Two quotes in a row stand for one.
                let isDoubled = end + 1 < line.count && line[end + 1] == quote
                field += line[(place + 1)..<(isDoubled ? end + 1 : end)]
                place = end + 1
            }
            let start = place
            while place < line.count, line[place] != separator { place += 1 }
            var end = place
            while end > start, isSpace(line[end - 1]) { end -= 1 }
            field += UnsafeRawBufferPointer(rebasing: line[start..<end])
            fields.append(field)
            place += 1
        } while place <= line.count
        return fields
    }
}
