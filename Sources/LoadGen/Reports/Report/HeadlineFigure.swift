// The figures that a report leads with, each beside its target and the machine's floor. They are derived from the other
// fields of a run, so runs of older versions have them too. A missed target does not change the verdict.

/// One headline figure of a run.
public struct HeadlineFigure: Encodable, Hashable, Sendable {
    /// What was measured.
    public enum Kind: String, Encodable, CaseIterable, Sendable {
        /// Puts and gets of one thread on the server's memtable. The targets hold for keys in order.
        case skipListPut = "skip_list_put", skipListGet = "skip_list_get"
        /// Acknowledged records, acknowledged writes of keys, and the longest gap after a killed leader.
        case ingest, writes, failover

        /// The heading, which puts and gets of the skip list share; the unit; and the minimum rate, or for a failover
        /// the maximum in seconds. See ``HeadlineFigure/originOfTargets``.
        fileprivate var facts: (subject: String, unit: String, target: Double) {
            switch self {
            case .skipListPut: ("Skip list", "puts/s", 1_700_000)
            case .skipListGet: ("Skip list", "gets/s", 3_900_000)
            case .ingest: ("Ingest", "records/s", 100_000)
            case .writes: ("Writes", "writes/s", 2960)
            case .failover: ("Failover", "ms", 0.55)
            }
        }
    }

    /// The unit of a number.
    public enum Unit: String, Encodable, Sendable {
        /// A rate, of which more is better, and a time, of which less is.
        case perSecond = "per_second", seconds
    }

    /// Says to readers why the targets are these numbers.
    static let originOfTargets =
        "The targets come from the READMEs of two other projects, which measured on other machines: "
        + "Sentinel (skip list and ingest, on an Intel i9) and SisyphusDB (writes and failover)."

    /// What was measured.
    public let figure: Kind
    /// The measured number that the target applies to.
    public let value: Double
    /// The unit of `value` and `target`.
    public let unit: Unit
    /// The minimum rate, or for a failover the maximum in seconds.
    public let target: Double
    /// Whether the value is on the good side of the target.
    public private(set) var met: Bool
    /// The 99th percentile of the service time, for ingest that of a batch.
    public private(set) var p99Seconds: Double?
    /// For the skip list, the rate with random keys. Reports lead with it.
    private var randomValue: Double?
    /// For ingest, the 99th percentile of the response time in the open loop `ingest_100k`.
    private(set) var pacedP99Seconds: Double?
    /// For writes, the longest time without an answer.
    private(set) var stallSeconds: Double?
    /// For a failover, the longest response time of any write. It must meet the target too.
    private(set) var longestWaitSeconds: Double?
    /// The best time or rate that the bare machine allows for the same work; nil if it was not measured.
    public private(set) var floor: Double?
    /// The unit of `floor`.
    public private(set) var floorUnit: Unit?
    /// Whether the figure may be quoted, and how uncertain it is.
    package private(set) var verdict: FigureVerdict?
    /// Texts that say how the value was measured, and what the floor consists of.
    private(set) var note: String = ""
    private var floorNote: String = ""
    /// The number of concurrent writes. Their floor is the time of one write, so this converts it to a rate.
    private var clients: Int?

    private enum CodingKeys: String, CodingKey {
        case figure, value, unit, target, met, p99Seconds, randomValue, pacedP99Seconds, stallSeconds, floor, floorUnit
        case longestWaitSeconds, verdict
    }

    private init(_ figure: Kind, _ value: Double) {
        self.figure = figure
        self.value = value
        unit = figure == .failover ? .seconds : .perSecond
        target = figure.facts.target
        met = figure == .failover ? value < target : value >= target
    }

    /// The figures that `report` has, in printing order. Rates count only from the suites for which targets are set.
    public static func all(of report: RunReport) -> [HeadlineFigure] {
        Kind.allCases.compactMap { kind in
            switch kind {
            case .skipListPut: skipList(kind, "put", report)
            case .skipListGet: skipList(kind, "get", report)
            case .ingest: ingest(report)
            case .writes: writes(report)
            case .failover: failover(report)
            }
        }
    }

    private static func result(_ scenario: String, _ report: RunReport) -> ScenarioResult? {
        // No option of a run changes the load of the skip list.
        let isFixed = report.isSuite || report.suite == "broker"
        return report.scenarios.first { $0.scenario == scenario && (isFixed || $0.loop == .inProcess) }
    }

    /// The server's memtable has the hash index. The oldest runs measured only the plain list.
    private static func skipList(_ kind: Kind, _ operation: String, _ report: RunReport) -> HeadlineFigure? {
        let hashed = "skiplist_hash_" + operation
        guard let ordered = result(hashed, report) ?? result("skiplist_" + operation, report) else { return nil }
        var figure = HeadlineFigure(kind, ordered.operationsPerSecond)
        figure.randomValue = result(ordered.scenario + "_random", report)?.operationsPerSecond
        figure.note = figure.randomValue == nil ? "one thread, in key order" : "one thread, random keys"
        figure.verdict = report.verdict(on: ordered.scenario + (figure.randomValue == nil ? "" : "_random"))
        return figure
    }

    private static func ingest(_ report: RunReport) -> HeadlineFigure? {
        guard let closed = result("ingest", report) else { return nil }
        var figure = HeadlineFigure(.ingest, closed.operationsPerSecond)
        figure.p99Seconds = closed.service?.value(at: 0.99)
        figure.verdict = report.verdict(on: closed.scenario)
        // A quotable figure must not show a latency that is not quotable.
        let isPacedFit = report.verdict(on: "ingest_100k").quotable || figure.verdict?.quotable == false
        let paced = isPacedFit ? result("ingest_100k", report) : nil
        figure.pacedP99Seconds = paced?.response?.value(at: 0.99)
        if let p99 = figure.pacedP99Seconds, let rate = paced?.offeredPerSecond {
            figure.note = "p99 \(milliseconds(p99)) at \(NumberText.threeDigits(rate))/s"
        } else if let p99 = figure.p99Seconds {
            figure.note = "p99 \(milliseconds(p99)) per batch"
        }
        let replicas = max(1, min(report.nodes, 3))
        if let disk = report.floor?.bytesPerSecond { figure.setFloor(writing: closed, replicas: replicas, at: disk) }
        return figure
    }

    /// A write goes to the leader, from there to a follower, and to the disk.
    private static func writes(_ report: RunReport) -> HeadlineFigure? {
        guard let result = result("kv_write", report) else { return nil }
        var figure = HeadlineFigure(.writes, result.operationsPerSecond)
        figure.p99Seconds = result.service?.value(at: 0.99)
        figure.stallSeconds = result.stallSeconds
        figure.verdict = report.verdict(on: result.scenario)
        let parts = [
            figure.p99Seconds.map { "p99 " + milliseconds($0) },
            figure.stallSeconds.map { "longest stall " + milliseconds($0) }, result.clientsText, result.frontEnd,
        ]
        figure.note = parts.compactMap(\.self).joined(separator: ", ")
        figure.clients = result.clients
        figure.setFloor(syncs: 1, roundTrips: report.nodes > 1 ? 2 : 1, report)
        return figure
    }

    /// Pre-vote, vote, the new leader's first entry and the client's write are round trips; the vote and the entry are
    /// synced.
    private static func failover(_ report: RunReport) -> HeadlineFigure? {
        guard let result = report.failover, result.fault == "kill", let gap = result.gaps.maximum else { return nil }
        var figure = HeadlineFigure(.failover, gap)
        figure.verdict = report.verdict(on: "failover")
        let kills = result.trials.count
        figure.note = kills == 1 ? "write gap after one leader kill" : "longest write gap in \(kills) leader kills"
        if let wait = report.longestFailoverWaitSeconds {
            figure.longestWaitSeconds = wait
            figure.met = figure.met && wait < figure.target
            figure.note += "; a write waited up to \(milliseconds(wait))"
        }
        if result.isCensored {
            figure.met = false
            figure.note = "or more: writes did not resume"
        }
        figure.setFloor(syncs: 2, roundTrips: 4, report)
        return figure
    }

    /// The rate at which the disk takes the payload. The servers share this one disk.
    private mutating func setFloor(writing result: ScenarioResult, replicas: Int, at bytesPerSecond: Double) {
        let rate = bytesPerSecond * result.operationsPerSecond / result.payloadBytesPerSecond / Double(replicas)
        guard rate.isFinite else { return }
        note = "\(NumberText.threeDigits(result.payloadBytesPerSecond / 1e6)) MB/s" + (note.isEmpty ? "" : ", " + note)
        (floor, floorUnit) = (rate, .perSecond)
        floorNote = "\(NumberText.threeDigits(bytesPerSecond / 1e6)) MB/s of disk for "
        floorNote += NumberText.counted(replicas, "replica")
    }

    private mutating func setFloor(syncs: Int, roundTrips: Int, _ report: RunReport) {
        guard let sync = report.floor?.p50Seconds else { return }
        let roundTrip = report.machineFloors?.loopback?.p50Seconds
        (floor, floorUnit) = (Double(syncs) * sync + Double(roundTrips) * (roundTrip ?? 0), .seconds)
        floorNote = NumberText.counted(syncs, "sync")
        if roundTrip != nil { floorNote += " + " + NumberText.counted(roundTrips, "round trip") }
    }

    private static func milliseconds(_ seconds: Double) -> String { NumberText.threeDigits(seconds * 1000) + " ms" }

    /// A line of the table: `12 100`, `writes/s`, `p99 9.90 ms`, `≥ 2 960: met`, `± 4 %`.
    typealias Line = (number: String, unit: String, note: String, target: String, verdict: String)

    /// The line to lead with, and for the skip list a second one that the target applies to.
    var lines: [Line] {
        let number = NumberText.threeDigits(unit == .seconds ? value * 1000 : value)
        let bound = unit == .seconds ? "< " + Self.milliseconds(target) : "≥ " + NumberText.threeDigits(target)
        let (name, goal, judged) = (figure.facts.unit, "\(bound): \(met ? "met" : "missed")", verdict?.text ?? "")
        guard let randomValue else { return [(number, name, note, goal, judged)] }
        // The uncertainty of the skip list is that of its random keys.
        let ordered: Line = (number, name, "in key order", goal, verdict?.quotable == false ? judged : "")
        return [(NumberText.threeDigits(randomValue), name, note, "", judged), ordered]
    }

    /// In the unit of the value: `0.320 ms (2 syncs)`, `400 000/s (each client waits for 1 sync: 0.160 ms)`.
    var floorText: String? {
        guard let floor else { return nil }
        if let clients {
            return "\(NumberText.threeDigits(Double(clients) / floor))/s "
                + "(each client waits for \(floorNote): \(Self.milliseconds(floor)))"
        }
        return (floorUnit == .seconds ? Self.milliseconds(floor) : NumberText.threeDigits(floor) + "/s")
            + " (\(floorNote))"
    }
}

extension RunReport {
    /// Whether this is the main suite or its short form, which measure all headline figures.
    public var isSuite: Bool { suite == "main" || suite == "quick" }

    /// The longest response time of a write during the failover trials, also of one that failed. A gap ends with the
    /// first answer to any client, and other writes may wait for longer.
    var longestFailoverWaitSeconds: Double? { scenarios.first { $0.scenario == "failover" }?.response?.maximum }

    /// The headline figures under their headings. A suite also lists the headings that it has no figure for.
    var headline: [(subject: String, figures: [HeadlineFigure])] {
        let all = HeadlineFigure.all(of: self)
        let subjects = HeadlineFigure.Kind.allCases.filter { $0 != .skipListGet }.map(\.facts.subject)
        return subjects.compactMap { subject in
            let figures = all.filter { $0.figure.facts.subject == subject }
            return figures.isEmpty && !isSuite ? nil : (subject, figures)
        }
    }
}
