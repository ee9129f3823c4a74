// Sorts the valid runs of a history into series. Runs of one series have the same suite, options, servers and host.

struct ComparableRuns {
    /// The user's name for the newest run, the suite, and the traits that not all series have.
    let name: String
    /// Oldest first; never empty.
    let runs: [HistoryEntry]

    /// - Parameter ignored: the names of traits that don't separate runs, such as `host`, or `server` for `--server`.
    static func all(in entries: [HistoryEntry], ignoring ignored: [String] = []) -> [ComparableRuns] {
        let groups = Dictionary(grouping: entries.filter(\.isValid)) { entry in
            entry.series.filter { !ignored.contains(Self.name(of: $0)) }
        }
        let common = groups.keys.reduce(groups.keys.first ?? []) { $0.intersection($1) }
        return groups.map { traits, runs in
            let own = traits.subtracting(common).filter { Self.name(of: $0) != "suite" }.sorted()
            let words = [runs.last?.labels?["name"].map { $0 + ":" }, runs.last?.attributes["suite"]].compactMap(\.self)
            let mixed = differences(among: runs).map { "(any \($0))" }
            return ComparableRuns(name: (words + own + mixed).joined(separator: " "), runs: runs)
        }.sorted { $0.name < $1.name }
    }

    /// The names of the traits that not all of the runs share.
    static func differences(among runs: [HistoryEntry]) -> [String] {
        let all = Set(runs.map(\.series))
        let common = all.reduce(all.first ?? []) { $0.intersection($1) }
        return Set(all.flatMap { $0.subtracting(common) }.map(name(of:))).sorted()
    }

    private static func name(of trait: String) -> String { String(trait.drop { $0 == "-" }.prefix { $0 != "=" }) }
}

extension HistoryEntry {
    /// The traits that comparable runs share, such as `host=lab-1` and `--clients=8`.
    var series: Set<String> {
        let own = attributes.filter { !["git_commit", "branch"].contains($0.key) }.map { "\($0.key)=\($0.value)" }
        return Set(own + (options ?? ["options=unknown"]))
    }
}
