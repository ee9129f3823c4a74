// Typed values from seeded random input: what is printed parses back, and no text traps.
import Base
import Foundation
import SuiteTraits
import Testing
import UserInput

@testable import ServerConfig

@Suite(.shared) struct TypedValuePropertyTests {
    private static let rounds = 500

    /// Changes up to three characters of an example, with the letters of all examples. Each text must be refused with a
    /// message that quotes it, or give a value that parses back from its printed form.
    private func check<Value: Equatable>(
        _ examples: [String], parse: (String) throws -> Value, print: (Value) -> String
    ) throws {
        var random = SeededRandom(seed: 1)
        let letters = Array(examples.joined() + "-, é")
        var accepted = 0
        for _ in 0..<Self.rounds {
            var characters = Array(examples[random.below(examples.count)])
            for _ in 0..<random.below(4) {
                let place = random.below(characters.count + 1)
                if place < characters.count, random.chance(1, in: 2) { characters.remove(at: place) }
                if random.chance(2, in: 3) { characters.insert(letters[random.below(letters.count)], at: place) }
            }
            let text = String(characters)
            switch Result(catching: { try parse(text) }) {
            case .success(let value):
                accepted += 1
                #expect(try parse(print(value)) == value, "\(text)")
            case .failure(let error):
                #expect(["'", "empty"].contains { "\(error)".contains($0) }, "\(text): \(error)")
            }
        }
        #expect((Self.rounds / 10..<Self.rounds * 9 / 10).contains(accepted))
    }

    @Test func changedAmounts() throws {
        let large = "18446744073709551615"
        try check(["4096", "1.5GiB", "512 kB", "16383PiB", large], parse: TypedValue.bytes) { "\($0)B" }
        try check(["10k", "1.5M", "1_000", "1e19", "+7", large], parse: TypedValue.count) { "\($0)" }
    }

    @Test func changedDurations() throws {
        let examples = ["300ms", "1.5h", "1m30s", "5 min", "15000w", "1e9", "1e-9", "0.25", "7ns"]
        try check(examples) {
            try TypedValue.duration($0, bare: .seconds(1))
        } print: {
            "\($0.components.seconds)." + String($0.components.attoseconds + 1_000_000_000_000_000_000).dropFirst()
                + "s"
        }
        try check(examples, parse: TypedValue.seconds) { "\($0)" }
        try check(examples, parse: { try TypedValue.whole($0, of: .milliseconds(1)) }, print: { "\($0)ms" })
    }

    @Test func changedTimes() throws {
        let examples = ["2024-02-29", "2026-12-26 10:00", "9999-12-31T23:59:59.25+01:30", "1970-01-01T00:00:00Z"]
        try check(examples, parse: TypedValue.timestamp) { "\($0)" }
    }

    @Test func changedAddresses() throws {
        let examples = ["7001", ":7001", "a.example:65535", "http://host:80/", "grpcs://[fe80::1%eth0]:1"]
        try check(examples, parse: { try ListenAddress(parsing: $0) }, print: { "https://\($0)/" })
    }

    @Test func amountsAndDurationsComeBack() throws {
        var random = SeededRandom(seed: 2)
        for _ in 0..<Self.rounds {
            let number = random.next() >> random.below(64)
            #expect(try TypedValue.count("\(number / 1000).\(String(number % 1000 + 1000).dropFirst())0k") == number)
            #expect(try TypedValue.bytes("\(number >> 20) MiB") == (number >> 20) << 20)
            let (hours, minutes, milliseconds) = (random.below(100_000), random.below(60), random.below(60_000))
            let parsed = try TypedValue.duration("\(hours)h\(minutes)m \(milliseconds)ms", bare: .seconds(1))
            #expect(parsed == .milliseconds((hours * 60 + minutes) * 60_000 + milliseconds))
        }
    }

    /// The C library's calendar is the reference.
    @Test func timesComeBackFromEveryZone() throws {
        var random = SeededRandom(seed: 3)
        for _ in 0..<Self.rounds {
            let (seconds, thousandths) = (random.below(250_000_000_000), random.below(1000))
            let offset = (random.below(105) - 48) * 15
            var (local, parts) = (seconds + offset * 60, tm())
            gmtime_r(&local, &parts)
            let text =
                String(
                    format: "%04d-%02d-%02dT%02d:%02d:%02d.%03d", parts.tm_year + 1900, parts.tm_mon + 1, parts.tm_mday,
                    parts.tm_hour, parts.tm_min, parts.tm_sec, thousandths)
                + (offset < 0 ? "-" : "+") + String(format: "%02d:%02d", abs(offset) / 60, abs(offset) % 60)
            #expect(try TypedValue.timestamp(text) == Int64(seconds * 1000 + thousandths), "\(text)")
        }
    }
}
