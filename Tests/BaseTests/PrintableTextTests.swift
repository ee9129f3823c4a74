// Text from users stays text: in a line, in a table, in JSON and in a suggested command.
import Base
import SuiteTraits
import Testing

@Suite(.shared) struct PrintableTextTests {
    @Test(arguments: [
        ("plain \\ text, größer, 日本語", "plain \\ text, größer, 日本語"),
        ("a\r\nb\tc\0", #"a\r\nb\tc\u{0}"#),
        ("\u{1b}[2J\u{9b}\u{7f}", #"\u{1b}[2J\u{9b}\u{7f}"#),
        ("\u{202e}\u{2066}\u{200b}\u{2028}", #"\u{202e}\u{2066}\u{200b}\u{2028}"#),
    ])
    func controlCharactersAreEscapedOnce(text: String, printed: String) {
        #expect(text.printable == printed)
        #expect(text.printable.printable == printed)
    }

    @Test func aTableIsAlignedByItsEscapedCells() {
        var table = TextTable(["name", "n"])
        table.add(["a\nb\u{7}", "1"])
        #expect(table.lines == ["name       n", #"a\nb\u{7}  1"#])
    }

    @Test func jsonKeepsItsOwnEscapes() {
        #expect("[\"\u{9b}\u{202e}\u{e0001}é\"]".printableJSON == #"["\u009b\u202e\udb40\udc01é"]"#)
    }

    @Test(arguments: [
        ("/var/lib/strata-1", "/var/lib/strata-1"), ("", "''"), ("my data", "'my data'"), ("$(id);*", "'$(id);*'"),
        ("[::1]:9092", "'[::1]:9092'"), ("it's", #"'it'\''s'"#), ("a\nb", #"'a'$'\x0a''b'"#),
    ])
    func aShellWordIsOneWord(text: String, word: String) {
        #expect(text.shellWord == word)
    }
}
