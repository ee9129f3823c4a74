// Java's properties and a shell's words from seeded random input: what is written reads back, and no text traps.
import Base
import SuiteTraits
import Testing

@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct WordPropertyTests {
    private static let rounds = 1000

    private func text(_ random: inout SeededRandom, lengthMax: Int) -> String {
        let letters = Array("ab=: \t\n\r\\\\'\"#!u00e9tné-")
        return String((0..<random.below(lengthMax + 1)).map { _ in letters[random.below(letters.count)] })
    }

    /// Escapes every character but letters, as `\uXXXX`.
    private func escaped(_ text: String) -> String {
        text.unicodeScalars.map {
            $0.properties.isAlphabetic ? String($0) : "\\u" + String($0.value + 0x10000, radix: 16).dropFirst()
        }.joined()
    }

    @Test(arguments: ["\n", "\r\n", "\r"]) func propertiesComeBack(lineEnd: String) {
        var random = SeededRandom(seed: 1)
        for _ in 0..<Self.rounds {
            let (key, first, rest) = ("k" + text(&random, lengthMax: 6), text(&random, lengthMax: 6), "v")
            let separator = ["=", " = ", ":", " "][random.below(4)]
            let lines = ["# a=b", escaped(key) + separator + escaped(first) + "\\", "  " + rest, "", "z=1"]
            let found = JavaProperties.settings(in: lines.joined(separator: lineEnd))
            #expect(found == [.init(key: key, value: first + rest, line: 2), .init(key: "z", value: "1", line: 5)])
        }
    }

    @Test func anyTextGivesPropertiesThatComeBack() {
        var random = SeededRandom(seed: 2)
        for _ in 0..<Self.rounds {
            let found = JavaProperties.settings(in: text(&random, lengthMax: 40))
            let written = found.map { escaped($0.key) + "=" + escaped($0.value) }.joined(separator: "\n")
            #expect(
                JavaProperties.settings(in: written).map { [$0.key, $0.value] } == found.map { [$0.key, $0.value] })
        }
    }

    @Test func quotedWordsComeBack() throws {
        var random = SeededRandom(seed: 3)
        for _ in 0..<Self.rounds {
            let words = (0..<random.below(4)).map { _ in text(&random, lengthMax: 8) }
            let single = words.map { "'" + $0.replacing("'", with: #"'\''"#) + "'" }
            let double = words.map { "\"" + $0.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\"" }
            #expect(try ShellWords.split((single + double).joined(separator: " "), of: "--side") == words + words)
        }
    }

    @Test func anyTextGivesWordsOrNamesTheOpenQuote() throws {
        var random = SeededRandom(seed: 4)
        for _ in 0..<Self.rounds {
            let line = text(&random, lengthMax: 20)
            switch Result(catching: { try ShellWords.split(line, of: "--side") }) {
            case .success(let words):
                let written = words.map { "'" + $0.replacing("'", with: #"'\''"#) + "'" }.joined(separator: " ")
                #expect(try ShellWords.split(written, of: "--side") == words)
            case .failure(let error): #expect("\(error)".contains("lacks a closing"), "\(line.debugDescription)")
            }
        }
    }
}
