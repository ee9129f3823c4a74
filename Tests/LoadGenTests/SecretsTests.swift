// Credentials on the command line reach their receiver, and no result or message.
import ArgumentParser
import AsyncHTTPClient
import Foundation
import LabKit
import NIOHTTP1
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct SecretsTests {
    @Test(arguments: [
        ["--remote-write", "http://me:s3cret@a:1/w"], ["--push-gateway=https://s3cret@a/"],
        ["--remote-write", "http://me:p@s3cret@a:1"], ["--remote-write", "http://a:1/w?db=x&p=s3cret"],
        ["--side", "--endpoints me:s3cret@a:1"], ["--side", "--auth-token s3cret --io uring"],
        ["--side=PGPASSWORD=s3cret pgbench"], ["--password", "s3cret"], ["--command", "auth me s3cret"],
        ["--side", "--command 'CONFIG SET requirepass s3cret'"],
    ])
    func aCredentialIsHidden(line: [String]) {
        let shown = Secrets.hidden(in: line)
        #expect(shown.count == line.count && !shown.joined().contains("s3cret"), "\(shown)")
        #expect(shown.joined().contains(Secrets.mark) && Secrets.hidden(in: shown) == shown)
    }

    @Test func otherWordsStay() {
        let line = [
            "run", "kv_a", "--endpoints", "redis://a:1,redis://[::1]:2", "--password-file", "p", "--token-file=t",
            "--command", "GET a", "--rate", "1k:5s", "--remote-write", "http://a:1/api/v1/write", "--side", "",
        ]
        #expect(Secrets.hidden(in: line) == line)
        #expect(Secrets.hidden(inMessage: "'http://me:s3c…' is wrong") == "'http://<hidden>…' is wrong")
    }

    @Test func resultsAndTheNamesOfSidesHaveNone() throws {
        let words = ["--remote-write", "http://me:s3cret@a:1/w"]
        let plan = try LabOptions.parse(words).plan(.run, command: ["LoadGen"] + words)
        let report = LabRun.emptyReport(plan, started: .now(), folder: "/", nil)
        #expect(report.command == ["LoadGen", "--remote-write", "http://<hidden>@a:1/w"])
        let side = try ComparisonSide.parse([words.joined(separator: " ")], executable: "LoadGen")[0]
        #expect(side.name == "--remote-write http://<hidden>@a:1/w")
        #expect(side.options.value(of: "remote-write") == words[1])
        let settings = ComparisonReport.Side.settings(of: report, options: side.options)
        #expect(settings["options"] == "'--remote-write=http://<hidden>@a:1/w'")
    }

    @Test(arguments: [
        ["--endpoints", "redis://me:s3cret,x@a:1"], ["--metrics-listen", "me:s3cret@a:1"],
        ["--remote-write", "http://me:1/s3cret@a:1"], ["--push-gateway", "ftp://me:s3cret@a"],
    ])
    func aRefusalDoesNotQuoteThem(line: [String]) throws {
        let options = try LabOptions.parse(line)
        let error = try #require(throws: LoadGenError.self) { try options.plan(.run, command: []) }
        #expect(error.exitCode == .usage && !error.description.contains("s3cret"))
    }

    @Test func aReceiverGetsThem() throws {
        let url = try #require(try ReceiverURL("http://me:a%2Fb@a:1/base/?key=k", of: "--push-gateway"))
        let gateway = PushGateway(url: url)
        let request = try #require(try gateway.lastRequest(LiveMetrics(), results: "up 1\n", at: .now()))
        #expect(request.headers["Authorization"] == ["Basic bWU6YS9i"])
        #expect(request.url.absoluteString.hasPrefix("http://a:1/base/metrics/job/loadgen/instance/"))
        #expect(request.url.query == "key=k" && gateway.name == "the Pushgateway at http://a:1/base/")
    }
}
