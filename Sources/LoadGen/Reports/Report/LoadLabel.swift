// The label `load`, which tells the Prometheus series of different loads apart. Runs of one load must get the same
// label, so it leaves out the seed and the options that only say where results go. It must never hold credentials.

enum LoadLabel {
    private static let ignoredFlags: Set<String> = [
        "--no-write", "--json", "--details", "--verbose", "--keep-data", "--strict", "--debug-ok", "--allow-faults",
        "--stop-early",
    ]
    private static let ignoredOptions: Set<Substring> = [
        "--seed", "--name", "--results", "--progress", "--threshold", "--meet", "--sample", "--server-processes",
        "--metrics-listen", "--remote-write", "--push-gateway", "--ca-file", "--cert-file", "--key-file", "--user",
        "--password-file", "--token-file", "--fault-command", "--meet-at",
    ]

    /// Returns a run's command line as sorted options, such as `--fault=kill`, without the suite and the notes.
    static func options(of words: some Sequence<String>, suite: String) -> [String] {
        var options: [String] = []
        for word in RunNotes.split(Array(words)).rest where word != suite {
            if let last = options.last, last.hasPrefix("--"), !last.contains("="),
                !word.hasPrefix("--") || last == "--server-options"
            {
                options[options.count - 1] = "\(last)=\(word)"
            } else {
                options.append(word)
            }
        }
        return options.sorted()
    }

    /// `run kv_write --clients=1 STRATA_COMPRESSION=zstd`
    static func text(of report: RunReport) -> String {
        let words = report.command.dropFirst().filter { !ignoredFlags.contains($0) && $0 != "suite" }
        let kept = options(of: words, suite: report.suite).filter { !ignoredOptions.contains($0.prefix { $0 != "=" }) }
        let named = kept.filter { !$0.hasPrefix("-") } + kept.filter { $0.hasPrefix("-") }
        return ([report.suite] + named + report.inheritedSettings).joined(separator: " ")
    }
}
