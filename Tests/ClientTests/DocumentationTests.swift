// The code in the DocC articles compiles: each block appears in a program in Examples, which the tests build.
import Foundation
import SuiteTraits
import Testing

@Suite(.shared) struct DocumentationTests {
    private static let package = URL(fileURLWithPath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()

    private func texts(in folder: String, _ ending: String) throws -> [String: String] {
        let url = Self.package.appendingPathComponent(folder)
        let names = try FileManager.default.subpathsOfDirectory(atPath: url.path).filter { $0.hasSuffix(ending) }
        return Dictionary(
            uniqueKeysWithValues: try names.map {
                ($0, try String(contentsOf: url.appendingPathComponent($0), encoding: .utf8))
            })
    }

    /// Strips indentation, which differs between articles and examples.
    private func lines(_ text: some StringProtocol) -> String {
        text.split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) }.joined(separator: "\n")
    }

    @Test func articlesShowCodeOfTheExamples() throws {
        let examples = try texts(in: "Examples", ".swift").values.map(lines)
        let articles = try texts(in: "Sources", ".md")
        #expect(articles.count == 11)
        for (name, article) in articles {
            let blocks = article.components(separatedBy: "```swift\n").dropFirst().map {
                lines($0.components(separatedBy: "```")[0])
            }
            #expect(!blocks.isEmpty, "\(name)")
            for manifest in blocks where manifest.hasPrefix("let package") {
                let product = #".product(name: "StrataClient", package: "strata")"#
                let dependent = try texts(in: "Tests/Dependent", "Package.swift").values
                #expect(manifest.contains(product) && dependent.contains { $0.contains(product) }, "\(name)")
            }
            for block in blocks where !block.hasPrefix("let package") {
                #expect(examples.contains { $0.contains(block) }, "\(name):\n\(block)")
            }
        }
    }
}
