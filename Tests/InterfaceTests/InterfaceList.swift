// A committed list of what Strata offers, one fact a line, and its comparison with today's product. Recording only adds
// lines: it must never accept a removal. Docs/Run/Compatibility.md explains the lists.
import Foundation
import TestSupport
import Testing

struct InterfaceList {
    let path: String

    /// The root of the repository.
    static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().path
    private static let recordVariable = "STRATA_RECORD_INTERFACES"
    private static let shownLinesMax = 40

    /// Fails the current test unless `offered` equals the list `name` in Tests/Interfaces.
    static func expect(_ name: String, offered: Set<String>, at location: SourceLocation = #_sourceLocation) throws {
        let list = InterfaceList(path: "\(root)/Tests/Interfaces/\(name).txt")
        try #require(!offered.isEmpty, "nothing was found for \(list.path)", sourceLocation: location)
        if ProcessInfo.processInfo.environment[recordVariable] == "1" { try list.record(offered) }
        for problem in try list.problems(offered: offered) { Issue.record("\(problem)", sourceLocation: location) }
    }

    /// Adds the lines that the list lacks, and keeps all others.
    func record(_ offered: Set<String>) throws {
        let text = try recorded().union(offered).sorted().map { $0 + "\n" }.joined()
        try FileManager.default.createDirectory(
            at: URL(filePath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(toFile: path, atomically: true, encoding: .utf8)
    }

    /// A message about removals and one about additions, if there are any.
    func problems(offered: Set<String>) throws -> [String] {
        let recorded = try recorded()
        let removed = """
            Removed or changed, although \(path) lists it. If that is meant, delete the line, and give users the \
            step that Docs/Run/Compatibility.md promises:
            """
        let added = """
            Not recorded in \(path). Run `\(Self.recordVariable)=1 Scripts/test --filter InterfaceTests` and commit \
            the result:
            """
        return [(removed, recorded.subtracting(offered)), (added, offered.subtracting(recorded))]
            .filter { !$0.1.isEmpty }
            .map { advice, lines in
                let rest = lines.count > Self.shownLinesMax ? ["and \(lines.count - Self.shownLinesMax) more"] : []
                return ([advice] + lines.sorted().prefix(Self.shownLinesMax) + rest).joined(separator: "\n  ")
            }
    }

    private func recorded() throws -> Set<String> {
        guard FileManager.default.fileExists(atPath: path) else { return [] }
        return Set(try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").map(String.init))
    }
}
