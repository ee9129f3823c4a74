// Splits a byte stream into commands: RESP2 arrays of bulk strings, and inline commands as typed into `nc`. It is
// incremental: a command may arrive byte by byte, and parsing resumes where it stopped. Bulk arguments are ranges of
// its buffer, not copies. It must reject any length above the limits, because lengths decide how much is buffered.
import FrontEndKit
import NIOCore

/// A protocol violation, which ends the connection.
struct RESPProtocolError: Error, Hashable, Sendable {
    /// Follows `-ERR Protocol error: `.
    var message: String
}

/// An incremental parser of one connection's input.
///
/// `append` bytes, call `parse` until it is true, read the arguments, `consume`, and again.
struct RESPParser {
    private var buffer = ByteBuffer()
    /// The arguments of an inline command, unquoted, back to back; empty for an array.
    private var unquoted = ByteBuffer()
    private var isInline = false
    private var progress = Progress()

    /// Takes over received bytes.
    mutating func append(_ received: ByteBuffer) {
        if buffer.readableBytes == 0 {
            buffer = received
            return
        }
        var received = received
        // Discard consumed bytes before growing. Otherwise a stream that never pauses between two commands would grow
        // the buffer forever.
        if buffer.writableBytes < received.readableBytes { buffer.discardReadBytes() }
        buffer.writeBuffer(&received)
    }

    /// Takes a command that needs no parsing, as a script makes it. Use the parser only to read arguments then.
    mutating func replaceCommand(by arguments: some Sequence<UnsafeRawBufferPointer>) {
        progress.reset()
        unquoted.clear()
        isInline = true
        for argument in arguments {
            progress.ranges.append(unquoted.writerIndex..<unquoted.writerIndex + argument.count)
            unquoted.writeBytes(argument)
        }
    }

    /// Memory that the buffers hold.
    var capacityBytes: Int { buffer.capacity + unquoted.capacity }

    /// How many bytes wait in the buffer, parsed or not.
    var bufferedBytes: Int { buffer.readableBytes }

    /// Parses one command and returns true once it is complete. Repeated calls before `consume` are free.
    mutating func parse() throws(RESPProtocolError) -> Bool {
        while true {
            if progress.isComplete { return true }
            guard let first = progress.offset == 0 ? buffer.getInteger(at: buffer.readerIndex, as: UInt8.self) : 0
            else {
                return false
            }
            if progress.offset == 0 { isInline = first != UInt8(ascii: "*") }
            if isInline {
                guard try parseInline() else { return false }
            } else {
                let step = buffer.withUnsafeReadableBytes { progress.advance(through: $0) }
                switch step {
                case .complete: break
                case .needsMore: return false
                case .failed(let message): throw RESPProtocolError(message: message)
                }
            }
            // An empty line and an empty array say nothing; Redis skips them too.
            if progress.ranges.isEmpty { consume() }
        }
    }

    /// Elements of the parsed command.
    var argumentCount: Int { progress.ranges.count }

    /// Bytes of all arguments together.
    var argumentBytes: Int { progress.payloadBytes }

    /// A copy of one argument.
    func argument(_ index: Int) -> [UInt8] {
        withArgument(index) { [UInt8]($0) }
    }

    /// One argument in place.
    func withArgument<Value>(_ index: Int, _ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        let range = progress.ranges[index]
        return withBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// The arguments of a command, in place. Unsafe: they are valid only during ``RESPParser/withArguments(_:)``.
    struct Arguments {
        fileprivate let bytes: UnsafeRawBufferPointer
        fileprivate let ranges: UnsafeBufferPointer<Range<Int>>

        subscript(index: Int) -> UnsafeRawBufferPointer {
            precondition(ranges.indices.contains(index), "the table has checked the number of arguments")
            return UnsafeRawBufferPointer(rebasing: bytes[ranges[index]])
        }
    }

    func withArguments<Value>(_ body: (Arguments) -> Value) -> Value {
        progress.ranges.withUnsafeBufferPointer { ranges in withBytes { body(Arguments(bytes: $0, ranges: ranges)) } }
    }

    /// Lends `count` arguments behind the command's name. Unsafe: they are valid only during the call of `body`.
    func withKeys<Value>(_ count: Int, _ body: (UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Value) -> Value {
        withArguments { arguments in
            withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: count) { keys in
                for place in 0..<count { keys.initializeElement(at: place, to: arguments[place + 1]) }
                return body(UnsafeBufferPointer(keys))
            }
        }
    }

    /// A copy whose command begins at argument `count`. Use it only to read arguments.
    func droppingArguments(_ count: Int) -> RESPParser {
        var rest = self
        rest.progress.ranges.removeFirst(count)
        return rest
    }

    private func withBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        isInline ? unquoted.withUnsafeReadableBytes(body) : buffer.withUnsafeReadableBytes(body)
    }

    /// How many commands behind the parsed one the first comes whose name `matches`; nil if none does among the next
    /// `limit` that are buffered. It sees no inline command, and ends at one.
    func distance(within limit: Int, toName matches: (UnsafeRawBufferPointer) -> Bool) -> Int? {
        buffer.withUnsafeReadableBytes { bytes in
            var (ahead, offset) = (Progress(), progress.offset)
            let end = min(bytes.count, offset + RESPLimits.lineBytesMax)
            for distance in 1...limit {
                let rest = UnsafeRawBufferPointer(rebasing: bytes[offset..<end])
                guard rest.first == UInt8(ascii: "*") else { return nil }
                _ = ahead.advance(through: rest)
                guard let name = ahead.ranges.first else { return nil }
                if matches(UnsafeRawBufferPointer(rebasing: rest[name])) { return distance }
                guard ahead.isComplete else { return nil }
                offset += ahead.offset
                ahead.reset()
            }
            return nil
        }
    }

    /// Copies as much of the parsed command as fits, in the form in which it was sent. Returns the bytes copied.
    func copyCommand(into space: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(space.count, progress.offset)
        buffer.withUnsafeReadableBytes { space.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        return count
    }

    /// Whether nothing is buffered behind the parsed command.
    var isAtLastCommand: Bool { buffer.readableBytes == progress.offset }

    /// Drops the parsed command.
    mutating func consume() {
        buffer.moveReaderIndex(forwardBy: progress.offset)
        progress.reset()
        // The channel reads into the same memory again, unless somebody else still holds it.
        if buffer.readableBytes == 0 { buffer = ByteBuffer() } else { buffer.dropReadStorage() }
    }

    /// Lends the keys of the whole GET commands that come next, and drops the commands that `serve` says it has served.
    /// It knows only the usual spelling of GET, and leaves any other to ``parse()``.
    /// - Returns: whether it has dropped any. Unsafe: the keys are valid only during the call of `serve`.
    mutating func consumeGets(_ serve: (_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Int) -> Bool {
        guard progress.offset == 0, progress.scanned == 0 else { return false }
        return consumeRun(endBytes: 2, serve) { bytes, offset in Self.key(ofGetAt: offset, in: bytes) }
    }

    /// Like ``consumeGets(_:)``, for the parsed command and for those behind it that differ from it only in argument 1.
    mutating func consumeAlike(_ serve: (_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Int) -> Bool {
        guard !isInline else {
            guard withKeys(1, serve) > 0 else { return false }
            consume()
            return true
        }
        // The head ends with the `$` before the key's length.
        let (own, headBytes) = (progress.ranges[1], progress.ranges[0].upperBound + 3)
        let tail = own.upperBound..<progress.offset
        return consumeRun(endBytes: tail.count, serve) { bytes, offset in
            if offset == 0 { return own }
            guard bytes[offset...].starts(with: bytes[..<headBytes]),
                let key = Self.key(withLengthAt: offset + headBytes, in: bytes)
            else { return nil }
            return bytes[key.upperBound...].starts(with: bytes[tail]) ? key : nil
        }
    }

    /// - Parameters:
    ///   - endBytes: the bytes of each command behind its key.
    ///   - key: finds the key of the command at an offset; nil ends the run.
    @inline(__always)  // two callers, each with its closures
    private mutating func consumeRun(
        endBytes: Int, _ serve: (UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Int,
        key: (UnsafeRawBufferPointer, _ offset: Int) -> Range<Int>?
    ) -> Bool {
        let consumed = buffer.withUnsafeReadableBytes { bytes in
            withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: Self.runMax) { keys -> Int in
                var (count, offset) = (0, 0)
                while count < Self.runMax, let key = key(bytes, offset) {
                    keys.initializeElement(at: count, to: UnsafeRawBufferPointer(rebasing: bytes[key]))
                    (count, offset) = (count + 1, key.upperBound + endBytes)
                }
                let served = count == 0 ? 0 : serve(UnsafeBufferPointer(rebasing: keys[..<count]))
                guard served > 0, let start = bytes.baseAddress, let last = keys[served - 1].baseAddress else {
                    return 0
                }
                return last - start + keys[served - 1].count + endBytes
            }
        }
        guard consumed > 0 else { return false }
        progress.finish(at: consumed)
        consume()
        return true
    }

    /// The most keys that are lent at once.
    private static var runMax: Int { 16 }

    /// Where the key is, if a whole GET begins at `offset`.
    private static func key(ofGetAt offset: Int, in bytes: UnsafeRawBufferPointer) -> Range<Int>? {
        // The bytes of `*2\r\n$3\r\n` and of `get\r\n$` as little-endian words, and the bits that make letters small.
        let (head, name, lowerCase): (UInt64, UInt64, UInt64) = (0x0a0d_3324_0a0d_322a, 0x240a_0d74_6567, 0x20_2020)
        func word(_ place: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: place, as: UInt64.self))
        }
        guard offset + 16 <= bytes.count, word(offset) == head, word(offset + 8) & 0xffff_ffff_ffff | lowerCase == name
        else { return nil }
        return key(withLengthAt: offset + 14, in: bytes)
    }

    /// Where the key is, if the length of a whole bulk string of 1 to 9,999 bytes begins at `digits`.
    @inline(__always)  // a part of each GET
    private static func key(withLengthAt digits: Int, in bytes: UnsafeRawBufferPointer) -> Range<Int>? {
        func endsLine(_ place: Int) -> Bool {
            place + 2 <= bytes.count && bytes[place] == UInt8(ascii: "\r") && bytes[place + 1] == UInt8(ascii: "\n")
        }
        // The shortest such string ends six bytes later, so four digits can be read.
        guard digits + 6 <= bytes.count, bytes[digits] != UInt8(ascii: "0") else { return nil }
        var (place, length) = (digits, 0)
        while place < digits + 4, bytes[place] &- UInt8(ascii: "0") < 10 {
            length = length * 10 + Int(bytes[place] - UInt8(ascii: "0"))
            place += 1
        }
        let key = place + 2..<place + 2 + length
        return length > 0 && endsLine(place) && endsLine(key.upperBound) ? key : nil
    }

    /// Parses one line of plain text; false when it isn't whole yet.
    private mutating func parseInline() throws(RESPProtocolError) -> Bool {
        let scanned = progress.scanned
        let newline = buffer.withUnsafeReadableBytes { bytes in
            bytes[scanned...].firstIndex(of: UInt8(ascii: "\n"))
        }
        guard let newline, newline < RESPLimits.lineBytesMax else {
            guard buffer.readableBytes < RESPLimits.lineBytesMax else {
                throw RESPProtocolError(message: "too big inline request")
            }
            progress.scanned = buffer.readableBytes
            return false
        }
        unquoted.clear()
        let isBalanced = buffer.withUnsafeReadableBytes { bytes in
            let line = UnsafeRawBufferPointer(rebasing: bytes[..<newline])
            return RESPInline.split(line, into: &unquoted, ranges: &progress.ranges)
        }
        guard isBalanced else { throw RESPProtocolError(message: "unbalanced quotes in request") }
        progress.payloadBytes = unquoted.readableBytes
        progress.finish(at: newline + 1)
        return true
    }
}

extension RESPParser {
    /// How far the command at the head of the buffer has been read. Offsets count from the buffer's reader index.
    private struct Progress {
        enum Step {
            case complete
            case needsMore
            case failed(String)
        }

        private(set) var offset = 0
        private(set) var isComplete = false
        var ranges: [Range<Int>] = []
        var payloadBytes = 0
        /// Up to here there is no newline.
        var scanned = 0
        /// Elements of the array; -1 before its header was read.
        private var expected = -1
        /// Length of the bulk string whose header was read; -1 between two.
        private var bulk = -1

        mutating func reset() {
            offset = 0
            isComplete = false
            ranges.removeAll(keepingCapacity: ranges.capacity <= RESPLimits.keysPerDeleteMax)
            payloadBytes = 0
            scanned = 0
            expected = -1
            bulk = -1
        }

        mutating func finish(at end: Int) {
            offset = end
            isComplete = true
        }

        /// Continues parsing an array of bulk strings.
        mutating func advance(through bytes: UnsafeRawBufferPointer) -> Step {
            if expected < 0 {
                switch header(in: bytes, max: RESPLimits.argumentsMax) {
                case .value(let count): expected = max(0, count)
                case .needsMore: return .needsMore
                case .tooLong: return .failed("too big mbulk count string")
                case .invalid: return .failed("invalid multibulk length")
                }
            }
            while ranges.count < expected {
                if bulk < 0 {
                    guard offset < bytes.count else { return .needsMore }
                    guard bytes[offset] == UInt8(ascii: "$") else {
                        return .failed("expected '$', got '\(Self.printable(bytes[offset]))'")
                    }
                    switch header(in: bytes, max: RESPLimits.bulkBytesMax) {
                    case .value(let length) where length >= 0: bulk = length
                    case .needsMore: return .needsMore
                    case .tooLong: return .failed("too big bulk count string")
                    case .value, .invalid: return .failed("invalid bulk length")
                    }
                    payloadBytes += bulk
                    guard payloadBytes <= RESPLimits.commandBytesMax else {
                        return .failed("a command holds at most \(RESPLimits.commandBytesMax) bytes")
                    }
                }
                guard bytes.count - offset >= bulk + 2 else { return .needsMore }
                let end = offset + bulk
                guard bytes[end] == UInt8(ascii: "\r"), bytes[end + 1] == UInt8(ascii: "\n") else {
                    return .failed("a bulk string of \(bulk) bytes does not end where its length says")
                }
                ranges.append(offset..<end)
                offset = end + 2
                bulk = -1
            }
            isComplete = true
            return .complete
        }

        private enum Header {
            case value(Int)
            case needsMore
            case tooLong
            case invalid
        }

        /// Reads `*N\r\n` or `$N\r\n` at the offset. `*-1` is an empty command, as in Redis. A number has one spelling:
        /// no plus, no leading zeros.
        private mutating func header(in bytes: UnsafeRawBufferPointer, max: Int) -> Header {
            // The most bytes of sign and digits; few enough that `value` can't overflow.
            let headerBytesMax = 16
            let start = offset + 1
            var index = start
            var value = 0
            var isNegative = false
            while index < bytes.count {
                let byte = bytes[index]
                if byte == UInt8(ascii: "\r") {
                    guard index + 1 < bytes.count else { return .needsMore }
                    guard bytes[index + 1] == UInt8(ascii: "\n"), index > start + (isNegative ? 1 : 0) else {
                        return .invalid
                    }
                    guard value <= max, value > 0 || !isNegative else { return .invalid }
                    offset = index + 2
                    return .value(isNegative ? -value : value)
                }
                guard index - start < headerBytesMax else { return .tooLong }
                if byte == UInt8(ascii: "-"), index == start {
                    isNegative = true
                } else {
                    guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") else { return .invalid }
                    let hasDigits = index > start + (isNegative ? 1 : 0)
                    guard value > 0 || !hasDigits else { return .invalid }
                    value = value * 10 + Int(byte - UInt8(ascii: "0"))
                }
                index += 1
            }
            return .needsMore
        }

        private static func printable(_ byte: UInt8) -> Character {
            byte >= 0x20 && byte < 0x7f ? Character(UnicodeScalar(byte)) : "?"
        }
    }
}
