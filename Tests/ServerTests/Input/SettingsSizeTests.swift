// A small configuration file that expands to a huge one is refused before it is built.
import SuiteTraits
import Testing

@testable import ServerConfig

@Suite(.shared) struct SettingsSizeTests {
    private func refusal(_ text: String) -> String {
        let error = #expect(throws: ServerError.self) {
            try SettingValues(source: "the file", Array(text.utf8))
        }
        return error?.description ?? ""
    }

    private func list(_ item: String, _ count: Int) -> String {
        "[" + Array(repeating: item, count: count).joined(separator: ",") + "]"
    }

    @Test func aLongTextThroughManyAliases() {
        let long = String(repeating: "x", count: 900_000)
        #expect(refusal("strata:\n  data: &a \(long)\n  peers: \(list("*a", 9000))").contains("4194304 bytes"))
    }

    @Test func nestedAliasesAsAKey() {
        let levels = (1...30).map { "a\($0): &a\($0) \(list("*a\($0 - 1)", 10))\n" }.joined()
        #expect(refusal("a0: &a0 x\n\(levels)? *a30\n: 1\n").contains("more than 10000 values"))
    }

    @Test func manyValues() {
        #expect(refusal("{\"strata\": \(list("1", 400_000))}").contains("more than 10000 values"))
    }

    @Test func deepNesting() {
        #expect(refusal(String(repeating: "[", count: 100) + String(repeating: "]", count: 100)).contains("32 levels"))
        #expect(refusal(String(repeating: "[", count: 500_000)).contains("32 levels"))
    }

    @Test func aLongChainOfAliases() {
        let links = (1...40_000).map { "- &a\($0) [*a\($0 - 1)]\n" }.joined()
        #expect(refusal("- &a0 x\n" + links).contains("more than 10000 values"))
    }

    @Test func aFewAliasesWork() throws {
        let values = try SettingValues(source: "the file", Array("strata: {id: &n a, rack: *n}".utf8))
        #expect(values.texts == [.id: "a", .rack: "a"])
    }
}
