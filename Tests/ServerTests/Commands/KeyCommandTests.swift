// The command lines of `get`, `set`, `delete`, `scan` and `watch`, and the escapes that they print.
import ArgumentParser
import CommandOptions
import ServerConfig
import SuiteTraits
import Testing

@testable import ServerCommands
@testable import ServerProgram

@Suite(.shared) struct KeyCommandTests {
    private func parse(_ words: [String]) throws -> any ParsableCommand {
        try ServerCommand.parseAsRoot(SingleDash.normalise(words, for: ServerCommand.self))
    }

    @Test(arguments: ["get", "set", "delete", "scan", "watch"])
    func aCommandsNameStaysAValueElsewhere(name: String) throws {
        #expect(try parse(["--id", name, "--data", name]) is ServeCommand)
        #expect(try parse(["-id", name, "-data=\(name)"]) is ServeCommand)
        #expect(try parse(["topics", "delete", name]) is DeleteCommand == false)
        #expect(try (parse(["set", name, name]) as? SetCommand)?.value == name)
    }

    @Test(arguments: [
        ["delete"], ["delete", ""], ["delete", "--prefix", ""], ["delete", "--from", "a"], ["delete", "a", "--all"],
        ["delete", "--prefix", "a", "--if-revision", "1"], ["get", ""], ["scan", "--prefix", "a", "--to", "b"],
        ["set", "a", "b", "--if-absent", "--if-revision", "1"], ["watch", "a", "--prefix", "a"],
    ])
    func anUnclearCommandIsRefused(words: [String]) {
        #expect(throws: (any Error).self) { try parse(words) }
    }

    @Test func aPrintedKeyCanBeTypedAgain() throws {
        #expect(EscapedText.text(of: Array("é\t\\\u{202e}".utf8)) == #"é\t\\\xE2\x80\xAE"#)
        for bytes in [Array(UInt8.min...UInt8.max), Array(UInt8.min..<128), Array(#"\x41 €"#.utf8)] {
            #expect(try EscapedText.bytes(of: EscapedText.text(of: bytes)) == bytes)
        }
        for text in [#"a\"#, #"\x4"#, #"\xg0"#, #"\q"#] {
            #expect(throws: CommandError.self) { try EscapedText.bytes(of: text) }
        }
    }
}
