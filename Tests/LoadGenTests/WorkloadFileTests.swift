// Workload files: what they expand to, the forms in which people save them, and what a wrong one is told.
import ArgumentParser
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct WorkloadFileTests {
    private static let sample: String = """
        # A comment.
        name: mine
        workload: kv_a
        Value_Size: 1KiB
        mix:
          read: 70
          update: 30
        threshold:
          - p95<5ms
          - errors<1%

        """
    private static let words: [String] = [
        "kv_a", "--name=mine", "--value-size=1KiB", "--mix=read=70,update=30", "--threshold=p95<5ms",
        "--threshold=errors<1%",
    ]

    /// Saves `data` as `w.yaml`, and expands a line in which `FILE` stands for it.
    private func expand(_ data: Data, _ line: [String] = ["run", "FILE"]) throws -> ExpandedLine {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try data.write(to: URL(fileURLWithPath: folder.path + "/w.yaml"))
        return try ExpandedLine(line.map { $0 == "FILE" ? folder.path + "/w.yaml" : $0 })
    }

    private func expand(_ text: String, _ line: [String] = ["run", "FILE"]) throws -> ExpandedLine {
        try expand(Data(text.utf8), line)
    }

    private static func plan(_ words: [String]) throws -> SuitePlan {
        let command = try #require(try LoadGenCommand.parseSubcommand(words) as? any LabCommand)
        var plan = try command.options.plan(command.kind, command: words)
        try command.adjust(&plan)
        return plan
    }

    @Test(arguments: [["run"], ["search"], ["sweep"], ["compare", "run"], ["run", "--quick", "--results", "a.yaml"]])
    func aFileBecomesWords(before: [String]) throws {
        #expect(
            try expand(Self.sample, before + ["FILE", "--seed", "1"]).words == before + Self.words + ["--seed", "1"])
    }

    @Test(arguments: [
        ["run"], ["run", "--duration", "1.5", "kv_a"], ["run", "kv_a", "x.yaml"], ["report", "x.yaml"],
    ])
    func otherLinesStay(line: [String]) throws {
        #expect(try ExpandedLine(line).words == line)
    }

    @Test func theCommandLineWins() throws {
        let line = try expand(Self.sample, ["run", "--value-size", "64", "FILE", "--threshold=max<1s"])
        let plan = try Self.plan(line.words)
        #expect(plan.name == "mine" && plan.valueBytes == 64)
        #expect(line.words.filter { $0.hasPrefix("--threshold") } == ["--threshold=max<1s"])
        #expect(line.located("--value-size must be between 1 and 2") == nil)
    }

    @Test func settingsOfATopicMayBeAMapping() throws {
        let line = try expand("workload: produce\ntopic-setting:\n  flush: os\n  retention.ms: 1000\n")
        #expect(line.words == ["run", "produce", "--topic-setting=flush=os", "--topic-setting=retention.ms=1000"])
    }

    @Test func everySavedFormMeansTheSame() throws {
        let text = Self.sample
        let forms = [
            "\u{feff}" + text, text.replacing("\n", with: "\r\n"), text.replacing("\n", with: "\r"),
            "---\n" + text, text.replacing("70", with: "\"70\"  # most"), text.replacing("\n", with: " \n\n"),
        ]
        for form in forms { #expect(try expand(form).words == ["run"] + Self.words, "\(form.debugDescription)") }
        #expect(try expand(try #require(text.data(using: .utf16))).words == ["run"] + Self.words)
        let error = #expect(throws: LoadGenError.self) { try expand(Data([0x23, 0xe9, 0x0a] + text.utf8)) }
        #expect(error?.description.contains("w.yaml: line 1 is not UTF-8") == true)
    }

    @Test(arguments: [
        ("", "1: the file is empty"), ("- kv_a", "1: the file holds a list"),
        ("\nkeys: 5", "2: the key 'workload' is missing"),
        ("workload: kv_a\nkeys: 5: 6", "2: this can't be read as YAML"),
        ("workload: kv_a\r\nmix:\r\n\tread: 1", "3: this can't be read as YAML: YAML does not allow a tab"),
        ("```yaml\nworkload: kv_a\n```", "remove the code fence"), ("workload: kv_a\n```", "remove the code fence"),
        ("workload:\u{a0}kv_a", "no-break space"), ("workload: kv_a\nmix:\n\u{a0}read: 1", "no-break space"),
        ("workload: ｋｖ＿ａ", "1: 'ｋｖ＿ａ' is not a workload"), ("workload: kv_a.", "did you mean 'kv_a'?"),
        ("workload: kv_a\nclinets: 5", "2: 'clinets' is not a known key; did you mean 'clients'?"),
        ("workload: kv_a\nendpoints: a:1", "2: 'endpoints' does not describe a load"),
        ("workload: kv_a\nserver_options: --io uring", "2: 'server_options' does not describe a load"),
        ("workload: kv_a\nvalue-size: 1\nvalue_size: 2", "3: 'value-size' is in line 2 already"),
        ("workload: kv_a\nkeys: 1\nkeys: 2", "the name \"keys\" appears twice"),
        ("workload: kv_a\nkeys:", "2: 'keys' is empty"), ("workload: kv_a\nmix: {}", "2: 'mix' is empty"),
        ("workload: kv_a\nkeys: [1, 2]", "2: 'keys' has a list"),
        ("workload: kv_a\nname: \"a\\0\"", "2: 'name' is"),
        ("name: x\nworkload: prodcue", "2: 'prodcue' is not a workload; did you mean 'produce'?"),
        ("workload: --help", "1: '--help' is not a workload"),
        ("workload: kv_a\nthreshold:\n  - p99<1s\n  - p99<5", "4: 'p99<5' is not a condition"),
        ("workload: " + String(repeating: "[", count: 100), "1: this can't be read as YAML: it has more than 32"),
    ])
    func aWrongFileGetsItsLineAndTheReason(text: String, reason: String) throws {
        let error = try #require(throws: LoadGenError.self) { try expand(text) }
        #expect(error.exitCode == .usage && error.description.contains("/w.yaml:"))
        #expect(error.description.contains(reason.first?.isNumber == true ? "/w.yaml:" + reason : reason))
    }

    @Test(arguments: ["keys: many", "clients: 0", "rate: 10.000", "acks: leader", "mix: {reed: 100}", "slo: p99<1s"])
    func aLaterErrorGetsTheLineOfItsOption(entry: String) throws {
        let line = try expand("workload: kv_a\nname: x\n\(entry)\n")
        let error = try #require(throws: (any Error).self) { try Self.plan(line.words) }
        let message = (error as? LoadGenError)?.description ?? LoadGenCommand.message(for: error)
        #expect(line.located(message)?.hasSuffix("/w.yaml:3: " + message) == true, "\(message)")
    }
}
