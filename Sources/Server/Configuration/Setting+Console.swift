// The setting of the web console. Without it the console must never read a file.

extension Setting {
    static let consoleReports = Setting(
        "console", "reports", kind: .text, standard: "none",
        help: "A folder of benchmark reports (HTML) that the console offers.")
}
