// junit.xml: the checks and thresholds of a run as test cases, which CI systems show. A warning is a case that passes
// and says so in its output. One more case says whether the run came to its end.

/// Rendering of junit.xml.
public enum JUnitReport {
    /// Returns one test suite with a case for each check.
    public static func render(_ report: RunReport) -> String {
        let end = Check(
            "run_complete", passed: report.state == .complete, detail: report.failure ?? report.state.rawValue)
        return render([end] + report.checks, name: report.run, kind: report.suite, seconds: report.seconds)
    }

    package static func render(_ checks: [Check], name: String, kind: String, seconds: Double) -> String {
        var text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n"
        text += "  <testsuite name=\"\(escaped(name))\" tests=\"\(checks.count)\" "
        text += "failures=\"\(checks.count(where: \.isFailure))\" errors=\"0\" "
        text += "time=\"\(NumberText.fixed(seconds, 3))\">\n"
        for check in checks {
            text += "    <testcase classname=\"loadgen.\(escaped(kind))\" name=\"\(escaped(check.check))\">"
            if check.isFailure {
                let message = String(check.detail.prefix { !$0.isNewline })
                text += "<failure message=\"\(escaped(message))\">\(escaped(check.detail))</failure>"
            } else {
                text += "<system-out>\(check.passed ? "" : "warning: ")\(escaped(check.detail))</system-out>"
            }
            text += "</testcase>\n"
        }
        return text + "  </testsuite>\n</testsuites>\n"
    }

    /// XML 1.0 can't hold most control characters, and a server's log may have some.
    private static func escaped(_ text: String) -> String {
        var allowed = text
        allowed.unicodeScalars.removeAll { $0 < " " && $0 != "\n" && $0 != "\t" }
        return Page.escaped(allowed)
    }
}
