// Translates the workload files of other benchmarks into options: YCSB's properties and OpenMessaging's YAML. A key
// that LoadGen can't honour is named, never passed over.
import LabScenarios
import LoadCore
import UserInput

struct ForeignWorkload {
    /// A key of the file, with its text and its line.
    typealias Setting = WorkloadFile.Entry

    /// The options that the file means, the workload first.
    private(set) var entries: [WorkloadFile.Entry] = []
    /// What is not honoured, each with its line.
    private(set) var notes: [(line: Int, text: String)] = []
    private let path: String
    /// What has not been translated yet.
    private var settings: [Setting]

    private static let proportions: [(key: String, kind: String, standard: Double)] = [
        ("readproportion", "read", 0.95), ("updateproportion", "update", 0.05), ("insertproportion", "insert", 0),
        ("readmodifywriteproportion", "modify", 0), ("scanproportion", "scan", 0),
    ]

    /// The properties of a file of YCSB; nil if the text is none.
    static func properties(in text: String) -> [Setting]? {
        var settings: [Setting] = []
        for (index, raw) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let line = TypedValue.trimmed(String(raw))
            guard let first = line.first, first != "#", first != "!" else { continue }
            guard let match = line.wholeMatch(of: /([\w.]+)\s*=\s*(.*)/) else { return nil }
            // As in Java, the last value of a key counts.
            settings.removeAll { $0.key == match.1 }
            settings.append(Setting(key: String(match.1), value: String(match.2), line: index + 1))
        }
        return settings.contains { $0.key == "recordcount" || $0.key.hasSuffix("proportion") } ? settings : nil
    }

    init(ycsb settings: [Setting], path: String) throws(LoadGenError) {
        (self.settings, self.path) = (settings, path)
        add("workload", "kv_a", nil)
        var shares: [(kind: String, weight: Double)] = []
        for (key, kind, standard) in Self.proportions { shares.append((kind, try number(key)?.value ?? standard)) }
        let total = shares.reduce(0) { $0 + $1.weight }
        guard total > 0 else { throw .usage("\(path):1: all proportions are 0; give one, such as readproportion=1") }
        let mix = shares.filter { $0.weight > 0 }.map {
            "\($0.kind)=\(KeyValueMix.text(percent: 100 * $0.weight / total))"
        }
        add("mix", mix.joined(separator: ","), nil)
        try translateDistribution()
        try translateSizes()
        for (key, option) in [("recordcount", "keys"), ("threadcount", "clients")] {
            if let setting = take(key) { add(option, setting.value, setting.line) }
        }
        for (key, option) in [("target", "rate"), ("maxexecutiontime", "duration")] {
            if let found = try number(key), found.value > 0 { add(option, Self.whole(found.value), found.line) }
        }
        let length = take("maxscanlength")
        if shares.last?.weight ?? 0 > 0 { add("scan-length", length?.value ?? "1000", length?.line) }
        self.settings.removeAll { $0.key == "workload" && $0.value.hasSuffix(".CoreWorkload") }
        noteRest(
            but: ["readallfields": "true", "writeallfields": "true", "scanlengthdistribution": "uniform"],
            reasons: ["operationcount": "a run ends after --duration"])
        if !settings.contains(where: { $0.key == "writeallfields" }), shares[1].weight + shares[3].weight > 0 {
            notes.append((1, "an update writes a whole value, where YCSB writes one field"))
        }
    }

    init(openMessaging settings: [Setting], path: String) throws(LoadGenError) {
        (self.settings, self.path) = (settings, path)
        let rate = try number("producerRate").flatMap { $0.value > 0 ? $0 : nil }
        let readers = try number("subscriptionsPerTopic") ?? (1, 1)
        // A rate of 0 asks OpenMessaging to find the highest.
        add("workload", rate == nil || readers.value == 0 ? "produce" : readers.value > 1 ? "fanout" : "deliver", nil)
        if let rate { add("rate", Self.whole(rate.value), rate.line) }
        if rate != nil, readers.value > 1 { add("readers", Self.whole(readers.value), readers.line) }
        if rate == nil {
            notes.append((1, "without a producerRate nobody reads; search deliver finds the highest rate"))
        }
        for (key, option) in [
            ("topics", "topics"), ("partitionsPerTopic", "partitions"), ("messageSize", "record-size"),
        ] {
            if let setting = take(key) { add(option, setting.value, setting.line) }
        }
        if let minutes = try number("testDurationMinutes") {
            add("duration", Self.whole(60 * minutes.value), minutes.line)
        }
        let warmup = try number("warmupDurationMinutes") ?? (1, 1)
        add("warmup", Self.whole(60 * warmup.value), warmup.line)
        _ = take("name")
        notes.append((1, "records go in batches of --batch, which are timed as a whole"))
        noteRest(
            but: [
                "consumerBacklogSizeGB": "0", "keyDistributor": "NO_KEY", "consumerPerSubscription": "1",
                "producersPerTopic": "1",
            ],
            reasons: [
                "payloadFile": "values are random", "producersPerTopic": "each partition has one producer",
                "consumerPerSubscription": "each partition has its own readers",
                "consumerBacklogSizeGB": "the workload backlog reads a filled topic",
            ])
    }

    private mutating func translateDistribution() throws(LoadGenError) {
        let setting = take("requestdistribution")
        switch setting?.value ?? "uniform" {
        case "hotspot":
            let shares = [
                try number("hotspotdatafraction")?.value ?? 0.2, try number("hotspotopnfraction")?.value ?? 0.8,
            ]
            let percents = shares.map { KeyValueMix.text(percent: 100 * $0) }
            add("distribution", "hotspot:" + percents.joined(separator: "/"), setting?.line)
        case let name where ["uniform", "zipfian", "latest"].contains(name): add("distribution", name, setting?.line)
        default:
            add("distribution", "uniform", nil)
            if let setting { note(setting, "keys are chosen uniformly") }
        }
    }

    /// A record's fields become one value.
    private mutating func translateSizes() throws(LoadGenError) {
        let (count, length) = (try number("fieldcount"), try number("fieldlength"))
        add("value-size", Self.whole((count?.value ?? 10) * (length?.value ?? 100)), (length ?? count)?.line)
        settings.removeAll { $0.key == "fieldlengthdistribution" && $0.value == "constant" }
    }

    private mutating func take(_ key: String) -> Setting? {
        settings.firstIndex { $0.key == key }.map { settings.remove(at: $0) }
    }

    private mutating func number(_ key: String) throws(LoadGenError) -> (value: Double, line: Int)? {
        guard let setting = take(key) else { return nil }
        guard let value = Double(setting.value), (0...1e9).contains(value) else {
            throw .usage(
                "\(path):\(setting.line): \(key) is \(TypedValue.quoted(setting.value)); write a number from 0 to 1e9")
        }
        return (value, setting.line)
    }

    /// - Parameter value: at most 10¹⁸.
    private static func whole(_ value: Double) -> String { String(Int64(value.rounded())) }

    private mutating func add(_ option: String, _ value: String, _ line: Int?) {
        entries.append(WorkloadFile.Entry(key: option, value: value, line: line ?? 1))
    }

    /// Names each remaining setting, unless it asks for what LoadGen does anyway.
    private mutating func noteRest(but honoured: [String: String], reasons: [String: String]) {
        for setting in settings where honoured[setting.key] != setting.value { note(setting, reasons[setting.key]) }
    }

    private mutating func note(_ setting: Setting, _ reason: String?) {
        let text = TypedValue.quoted("\(setting.key)=\(setting.value)") + " is not honoured"
        notes.append((setting.line, text + (reason.map { ": \($0)" } ?? "")))
    }
}
