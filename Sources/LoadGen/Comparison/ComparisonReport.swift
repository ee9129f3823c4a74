// A comparison's result, as stored in result.json. All other outputs derive from it. It keeps every sample, so that
// readers can apply their own statistics.
package import Foundation
package import LabKit
package import LoadCore

package struct ComparisonRow: Codable, Hashable, Sendable {
    /// In the order of the blocks, in the row's quantity; `again` is the baseline's second run in the same blocks.
    struct Samples: Codable, Hashable, Sendable {
        var baseline: [Double] = []
        var again: [Double] = []
        var side: [Double] = []
    }

    var row: String
    var quantity: Quantity
    var baselineSide: String
    var otherSide: String
    /// Medians.
    var baseline: Double
    var other: Double
    /// Above 1: better than the baseline, whether more or less of the quantity is better.
    var ratio: Double
    var low: Double?
    var high: Double?
    /// The largest relative difference within the confidence interval of the two baseline runs, as a fraction.
    var noise: Double?
    /// The smallest relative difference that these blocks would detect in about three of four cases, as a fraction.
    var detectable: Double?
    /// Corrected for all rows (Holm).
    var pValue: Double?
    package var verdict: Verdict
    var samples: Samples
    /// The sides whose rate was limited by the load generator; nil if there is none.
    var generatorLimited: [String]?

    package mutating func accept(_ judged: PairedComparison) {
        ratio = judged.ratio.value
        low = judged.ratio.low
        high = judged.ratio.high
        noise = judged.noise
        detectable = judged.detectable
        pValue = judged.adjustedPValue
        verdict = judged.verdict
    }

    /// The verdict in the words of the quantity.
    package var word: String {
        switch verdict {
        case .better: quantity.isSpeed ? "faster" : "less"
        case .worse: quantity.isSpeed ? "slower" : "more"
        case .same: "same"
        case .unclear: "~"
        case .none: "–"
        }
    }
}

package struct ComparisonReport: Codable, Sendable {
    static let schemaName = "strata.compare/2"

    var schema = ComparisonReport.schemaName
    var id: String
    package var kind: ComparisonKind
    package var state = RunReport.State.complete
    package var started: String
    package var seconds = 0.0
    package var environment: RunEnvironment
    /// False for stored runs, where changes in the machine's state also show up as differences.
    var isInterleaved = true
    /// The requested number of blocks. A row may have fewer samples.
    var blocks: Int
    package var seed: UInt64
    package var quick: Bool
    var confidence = 0.95
    var leastEffect = PairedComparison.leastEffect
    /// The greatest part of a block's processor time that the hypervisor gave to others.
    var steal = 0.0
    var notes: [String] = []
    var failures: [String] = []
    package var rows: [ComparisonRow] = []

    /// One sentence for all rows.
    package var summary: String {
        func count(_ verdict: Verdict, _ word: String) -> String? {
            let count = rows.count { $0.verdict == verdict }
            return count > 0 ? "\(count) \(word)" : nil
        }
        let counts = [
            count(.better, "better"), count(.worse, "worse"), count(.same, "the same"), count(.unclear, "undecided"),
            count(.none, "without a verdict"),
        ].compactMap(\.self).joined(separator: ", ")
        if rows.isEmpty { return "Nothing was measured." }
        let isDifferent = rows.contains { $0.verdict == .better || $0.verdict == .worse }
        let isJudged = !rows.contains { $0.verdict == .none }
        return (isDifferent || !isJudged ? "" : "No difference beyond the noise. ") + "Rows: \(counts)."
    }

    /// Decodes the output of `encoded()`; nil for any other data.
    package static func decoded(_ json: Data) -> ComparisonReport? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let report = try? decoder.decode(ComparisonReport.self, from: json)
        return report?.schema == schemaName ? report : nil
    }

    /// The report plus `conclusion`, which is derived from its rows.
    private struct Envelope: Encodable {
        var report: ComparisonReport

        private enum Key: String, CodingKey {
            case conclusion
        }

        func encode(to encoder: any Encoder) throws {
            try report.encode(to: encoder)
            var fields: KeyedEncodingContainer<Key> = encoder.container(keyedBy: Key.self)
            try fields.encode(report.conclusion, forKey: .conclusion)
        }
    }

    func encoded() throws(LoadGenError) -> String { try ResultFolder.json(Envelope(report: self)) }

    /// Writes all forms of the result, each whole or not at all.
    /// - Returns: the folder.
    package func write(results: String) throws(LoadGenError) -> String {
        let isPeers = kind == .peers
        let folder = "\(results)/\(isPeers ? "peers" : "compare")/\(id)"
        let names =
            isPeers
            ? ["peers.json", "peers.md", "peers.prom", "peers.html"]
            : ["result.json", "report.md", "metrics.prom", "index.html"]
        let texts = [
            try encoded(), ComparisonText.markdown(self), ComparisonText.prometheus(self), ComparisonPage.render(self),
        ]
        try ResultFolder.write(zip(names, texts).map { ($0, $1) }, to: folder)
        return folder
    }
}
