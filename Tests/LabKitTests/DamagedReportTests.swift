// A run.json that is broken, or has absurd numbers, is refused in a sentence.
import LabKit
import SuiteTraits
import Testing

@Suite(.shared) struct DamagedReportTests {
    private func refusal(_ text: String) -> String {
        do {
            _ = try JSONReport.decode(text)
            return "accepted"
        } catch {
            return error.description
        }
    }

    @Test(arguments: [("", "it is empty"), ("{", "it is not JSON"), ("{}", "schema is missing"), ("[]", "wrong kind")])
    func brokenTextIsNamed(_ text: String, _ reason: String) {
        #expect(refusal(text).contains(reason), "\(refusal(text))")
    }

    @Test(arguments: [1e300, -1e300, 1e16])
    func absurdSecondsAreNamed(_ seconds: Double) throws {
        var report = ReportFixture.report()
        report.series = ReportFixture.series()
        var text = try JSONReport.encode(report)
        let series = try #require(text.firstRange(of: "\"series\" :"))
        let field = try #require(text[series.upperBound...].firstRange(of: "\"seconds\" : "))
        let end = try #require(text[field.upperBound...].firstIndex { $0 == "," || $0 == "\n" })
        text.replaceSubrange(field.upperBound..<end, with: "\(seconds)")
        #expect(refusal(text).hasPrefix("series.scenarios[0].points[0].seconds is beyond"), "\(refusal(text))")
    }

    @Test func aCountIsBoundedAndASeedIsNot() throws {
        var report = ReportFixture.report()
        report.seed = .max
        #expect(refusal(try JSONReport.encode(report)) == "accepted")
        report.scenarios[0].counts.ok = .max / 2
        #expect(refusal(try JSONReport.encode(report)).hasPrefix("scenarios[0].counts.ok is beyond"))
    }

    @Test func aTinyDomainHasAnAxis() {
        #expect(Scale.fromZero(to: 4 * .leastNonzeroMagnitude, from: 0, to: 100).high == 1)
    }
}
