// Docs/Run/Metrics.md lists exactly the metrics that the code exposes. Document each new metric there.
import Foundation
import SuiteTraits
import Testing

@Suite(.shared) struct MetricsDocumentTests {
    private static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent()

    /// The metric names that appear as whole string literals in the server's and the engine's code.
    private static func exposed() throws -> Set<String> {
        var names: Set<String> = []
        for folder in ["Sources/Server", "Sources/Engine"] {
            let files = FileManager.default.enumerator(
                at: root.appending(path: folder), includingPropertiesForKeys: nil)
            for case let file as URL in try #require(files) where file.pathExtension == "swift" {
                let text = try String(contentsOf: file, encoding: .utf8)
                for match in text.matches(of: /"(strata_[a-z_]+|process_[a-z_]*(fds|threads|bytes|seconds|total))"/) {
                    names.insert(String(match.1))
                }
            }
        }
        return names
    }

    @Test func everyMetricIsDocumented() throws {
        let document = try String(contentsOf: Self.root.appending(path: "Docs/Run/Metrics.md"), encoding: .utf8)
        let documented = document.matches(of: /\n\| `((strata|process)_[a-z_]+)` \|/).map { String($0.1) }
        let exposed = try Self.exposed()
        #expect(exposed.count > 60)
        #expect(exposed.subtracting(documented).isEmpty, "Docs/Run/Metrics.md lacks some")
        #expect(Set(documented).subtracting(exposed).isEmpty, "nothing exposes these")
        #expect(documented.count == Set(documented).count, "a metric stands there twice")
    }
}
