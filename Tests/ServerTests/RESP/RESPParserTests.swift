// The parser under seeded random input: commands survive any split into chunks, and garbage never causes a trap.
import Base
import KeyValue
import NIOCore
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct RESPParserTests {
    private static func take(_ parser: inout RESPParser, into commands: inout [[[UInt8]]]) throws(RESPProtocolError) {
        while try parser.parse() {
            commands.append((0..<parser.argumentCount).map { parser.argument($0) })
            parser.consume()
        }
    }

    /// Feeds the bytes in chunks of random size.
    private static func parse(
        _ bytes: [UInt8], _ random: inout SeededRandom
    ) throws(RESPProtocolError) -> [[[UInt8]]] {
        var parser = RESPParser()
        var commands: [[[UInt8]]] = []
        var rest = bytes[...]
        while !rest.isEmpty {
            let chunk = rest.prefix(Int.random(in: 1...40, using: &random))
            rest = rest.dropFirst(chunk.count)
            parser.append(ByteBuffer(bytes: chunk))
            if Bool.random(using: &random) { try take(&parser, into: &commands) }
        }
        try take(&parser, into: &commands)
        return commands
    }

    /// Whatever `consumeGets` takes, `parse` would have read as GETs of the same keys, also in damaged or split input.
    @Test func lendingGetsAgreesWithParsing() {
        var (random, lentCount) = (SeededRandom(seed: 5), 0)
        for round in 0..<3000 {
            var bytes: [UInt8] = []
            for _ in 0...random.below(20) {
                let key = String(repeating: "k", count: [0, 1, 9, 10, 123, 9999, 10_000][random.below(7)])
                bytes += SteppedRedis.encode([["GET", "get", "GeT", "SET"][random.below(4)], key]).utf8
            }
            if round % 2 == 0 {
                bytes[random.below(min(bytes.count, 60))] = Array("\r\n*$0-g\n'".utf8)[random.below(9)]
            }
            let cut = random.below(min(bytes.count, 100))
            let outcomes = [false, true].map { lends in
                var (parser, commands) = (RESPParser(), [[[UInt8]]]())
                for chunk in [bytes[..<cut], bytes[cut...]] {
                    parser.append(ByteBuffer(bytes: chunk))
                    while true {
                        let wasServed =
                            lends
                            && parser.consumeGets { keys in
                                let served = keys.prefix(random.below(20))
                                commands += served.map { [Array("get".utf8), Array($0)] }
                                lentCount += served.count
                                return served.count
                            }
                        if wasServed { continue }
                        guard let isWhole = try? parser.parse() else { return commands + [[]] }
                        guard isWhole else { break }
                        commands.append([parser.argument(0).map(CommandName.lowercased)] + parser.arguments(from: 1))
                        parser.consume()
                    }
                }
                return commands
            }
            let isSame = outcomes[0] == outcomes[1]
            #expect(isSame, "round \(round)")
        }
        #expect(lentCount > 3000)
    }

    /// The same for `consumeAlike`, whose commands share all but their first argument.
    @Test func lendingSimilarCommandsAgreesWithParsing() {
        var (random, lentCount) = (SeededRandom(seed: 6), 0)
        for round in 0..<3000 {
            var bytes: [UInt8] = []
            for _ in 0...random.below(20) {
                let key = String(repeating: "k", count: [0, 1, 1, 9, 10, 123, 10_000][random.below(7)])
                let (name, rest) = (random.below(9) == 0 ? "SETEX" : "SETNX", random.below(9) == 0 ? "w" : "v")
                bytes += SteppedRedis.encode([name, key, rest].dropLast(round % 3 == 0 ? 1 : 0)).utf8
            }
            if round % 2 == 0 {
                bytes[random.below(min(bytes.count, 90))] = Array("\r\n*$0-g\n'".utf8)[random.below(9)]
            }
            let cut = random.below(min(bytes.count, 150))
            let outcomes = [false, true].map { lends in
                var (parser, commands) = (RESPParser(), [[[UInt8]]]())
                for chunk in [bytes[..<cut], bytes[cut...]] {
                    parser.append(ByteBuffer(bytes: chunk))
                    while true {
                        guard let isWhole = try? parser.parse() else { return commands + [[]] }
                        guard isWhole else { break }
                        let words = parser.arguments(from: 0)
                        let wasServed =
                            lends && words.count > 1
                            && parser.consumeAlike { keys in
                                let served = keys.prefix(random.below(20))
                                commands += served.map { [words[0], Array($0)] + words.dropFirst(2) }
                                lentCount += served.dropFirst().count
                                return served.count
                            }
                        if wasServed { continue }
                        commands.append(words)
                        parser.consume()
                    }
                }
                return commands
            }
            let isSame = outcomes[0] == outcomes[1]
            #expect(isSame, "round \(round)")
        }
        #expect(lentCount > 3000)
    }

    private static func quoted(_ argument: [UInt8], _ random: inout SeededRandom) -> [UInt8] {
        var text: [UInt8] = [UInt8(ascii: "\"")]
        for byte in argument {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): text += [UInt8(ascii: "\\"), byte]
            case 0x20..<0x7f: text.append(byte)
            default:
                let digits = String(byte, radix: 16, uppercase: Bool.random(using: &random))
                text += Array("\\x\(digits.count == 1 ? "0" : "")\(digits)".utf8)
            }
        }
        return text + [UInt8(ascii: "\"")]
    }

    @Test(arguments: UInt64(1)...200)
    func commandsSurviveAnyCutting(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var expected: [[[UInt8]]] = []
        var bytes: [UInt8] = []
        for _ in 0..<20 {
            let command = (0..<Int.random(in: 1...5, using: &random)).map { _ in
                (0..<Int.random(in: 0...60, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) }
            }
            expected.append(command)
            if Bool.random(using: &random) {
                bytes += Array("*\(command.count)\r\n".utf8)
                for argument in command { bytes += Array("$\(argument.count)\r\n".utf8) + argument + [13, 10] }
            } else {
                for argument in command { bytes += Self.quoted(argument, &random) + [UInt8(ascii: " ")] }
                bytes += Bool.random(using: &random) ? [13, 10] : [10]
            }
        }
        let commands = try Self.parse(bytes, &random)
        #expect(commands == expected, "seed \(seed)")
    }

    @Test(arguments: UInt64(1)...300)
    func garbageIsRefusedOrWaitedOn(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        // Mostly the bytes that mean something, so that deep states are reached.
        let alphabet = Array("*$0123456789-\r\n\"'\\x GETset".utf8) + [0, 255]
        let bytes = (0..<400).map { _ in alphabet.randomElement(using: &random) ?? 0 }
        do {
            let commands = try Self.parse(Array("*2\r\n$1".utf8) + bytes, &random)
            #expect(commands.allSatisfy { !$0.isEmpty }, "seed \(seed)")
        } catch {
            #expect(!error.message.isEmpty, "seed \(seed)")
        }
    }

    /// Every chunk ends in the middle of a command, so the buffer is never empty.
    @Test func aStreamThatNeverPausesNeedsNoMoreMemory() throws {
        let command =
            Array("*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$100\r\n".utf8) + [UInt8](repeating: 7, count: 100) + [13, 10]
        var parser = RESPParser()
        var count = 0
        parser.append(ByteBuffer(bytes: command[..<50]))
        for _ in 0..<20_000 {
            parser.append(ByteBuffer(bytes: command[50...] + command[..<50]))
            while try parser.parse() {
                count += 1
                parser.consume()
            }
        }
        #expect(count == 20_000)
        #expect(parser.capacityBytes <= 4096, "\(parser.capacityBytes) bytes for one command of \(command.count)")
    }
}

@Suite(.shared) struct DecimalIntegerTests {
    @Test(
        arguments: [
            ("0", 0), ("7", 7), ("-1", -1), ("9223372036854775807", .max), ("-9223372036854775808", .min), ("10", 10),
            ("", nil), ("-", nil), ("+5", nil), ("05", nil), ("-0", nil), ("-05", nil), (" 5", nil), ("5 ", nil),
            ("9223372036854775808", nil), ("-9223372036854775809", nil), ("99999999999999999999999", nil), ("1e3", nil),
            ("0x10", nil), ("--1", nil), ("1.0", nil), ("\u{0661}", nil),
        ] as [(String, Int64?)])
    func hasOneSpelling(_ text: String, _ expected: Int64?) {
        #expect(Array(text.utf8).withUnsafeBytes(DecimalInteger.signed) == expected)
    }

    @Test func theLargestWithoutASign() {
        #expect(Array("18446744073709551615".utf8).withUnsafeBytes(DecimalInteger.unsigned) == .max)
        #expect(Array("18446744073709551616".utf8).withUnsafeBytes(DecimalInteger.unsigned) == nil)
        #expect(Array("-1".utf8).withUnsafeBytes(DecimalInteger.unsigned) == nil)
    }
}

@Suite(.shared) struct KeyPatternTests {
    @Test(arguments: [
        ("save", true), ("SAVE", true), ("*", true), ("**", true), ("s*", true), ("*e", true), ("s*v*", true),
        ("s??e", true), ("s[a-c]ve", true), ("s[^b]ve", true), ("s[c-a]ve", true), ("\\save", true), ("[s]ave", true),
        ("sav", false), ("saved", false), ("", false), ("?", false), ("s[^a]ve", false), ("[", false), ("[s", false),
        ("s\\*", false), ("*x*", false), ("[]save", false),
    ])
    func aPattern(_ pattern: String, _ expected: Bool) {
        #expect(KeyPattern(anyCase: Array(pattern.utf8)).matches("save".utf8) == expected)
    }

    @Test func manyStarsEndSoon() {
        let pattern = Array(String(repeating: "*a", count: RESPLimits.patternBytesMax / 2).utf8) + [UInt8(ascii: "b")]
        #expect(!KeyPattern(pattern).matches(String(repeating: "a", count: 500).utf8))
    }
}
