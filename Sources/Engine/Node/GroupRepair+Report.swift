// Tells the operator what a repair has used, lost and kept. Each loss has a line of its own that begins with `LOST`.
import Base

extension GroupRepair.Report {
    /// The lines about the data of the replica `name`; none if its own files were whole.
    package func findings(about name: String) -> [String] {
        var lines = usedCopies.map { "KEPT: \(name) continues from \($0), which was set aside and has more" }
        for copy in unnamedCopies {
            lines.append(
                "NOT USED: \(copy) has lost its file `owner`, so it may belong to a deleted topic; if it belongs to "
                    + "\(name), it needs that file from any replica of \(name) before a repair can use it")
        }
        if let lost = lostFront {
            lines.append(
                "LOST: entries \(lost.lowerBound) to \(lost.upperBound) of \(name), which its store had or should "
                    + "have had")
        }
        lines += lostRows.map { "LOST: keys of \(name), which are now missing or have older values: \($0)" }
        lines += lostEntries.map { "LOST: entries \($0.lowerBound) to \($0.upperBound) of \(name), which are damaged" }
        if recordedIndex > lastIndex {
            lines.append("LOST: entries \(lastIndex + 1) to \(recordedIndex) of \(name), which were durable")
        }
        lines += lostOffsets.map { "LOST: the records at offsets \($0.lowerBound) to \($0.upperBound - 1) of \(name)" }
        lines += forgottenGroups.map(Self.line(aboutForgotten:))
        return lines + kept.map { "the replaced files of \(name) are kept as \($0)" }
    }

    /// The line about a partition that the repaired controller no longer names.
    static func line(aboutForgotten stem: String) -> String {
        let title = stem.hasPrefix("@") ? "the partition of group \(stem.dropFirst())" : "\(stem.prefix { $0 != "@" })"
        return "LOST: the topic of \(title), whose folder stays; to get its records back, create the topic again, and "
            + "run the repair that the node then names"
    }

    /// All that `storage repair --accept-loss` prints.
    package func lines(about name: String, in directory: String) -> [String] {
        guard votesAgain else { return findings(about: name) + ["\(name) continues after entry \(lastIndex)"] }
        var lines = findings(about: name) + ["\(name) votes again, with the entries up to \(lastIndex)"]
        if !unusedCopies.isEmpty {
            lines.append(
                "NOT USED: \(unusedCopies.joined(separator: " and ")) has newer data, but it can't go on beside other "
                    + "replicas, because it is damaged or its members are unknown; to keep what is readable there, "
                    + "stop all nodes now, and make a new cluster with: Server recover --data \(directory.shellWord)")
        }
        let start = "start this node; repair another node only if \(name) then has no leader"
        return lines + [unusedCopies.isEmpty ? start : "to go on without that data instead, " + start]
    }
}
