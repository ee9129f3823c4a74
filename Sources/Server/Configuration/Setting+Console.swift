// The setting of the web console. Without it the console offers no reports.

extension Setting {
    package static let consoleReports = Setting(
        "console", "reports", kind: .text, standard: "none",
        help: "A folder of benchmark reports (HTML) that the console offers.")
}
