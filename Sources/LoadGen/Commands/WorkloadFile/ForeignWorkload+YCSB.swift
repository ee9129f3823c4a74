// YCSB's properties. The keys and their defaults are those of its classes CoreWorkload and Client.
import Glibc
import LabScenarios
import LoadCore

extension ForeignWorkload {
    private static let proportions: [(key: String, kind: String, standard: Double)] = [
        ("readproportion", "read", 0.95), ("updateproportion", "update", 0.05), ("insertproportion", "insert", 0),
        ("readmodifywriteproportion", "modify", 0), ("scanproportion", "scan", 0),
    ]
    /// Keys that no other kind of workload file has.
    private static let keysOfYCSB: [String] =
        proportions.map(\.key) + [
            "recordcount", "operationcount", "requestdistribution", "fieldcount", "fieldlength", "threadcount",
            "maxexecutiontime",
        ]

    static func isYCSB(_ settings: [Setting]) -> Bool {
        let workload = settings.first { $0.key == "workload" }?.value ?? ""
        guard Workload(argument: workload) == nil else { return false }
        let isClass = workload.wholeMatch(of: /[\w.]+\.ycsb\.[\w.$]+\s*/) != nil
        return isClass || settings.contains { keysOfYCSB.contains($0.key) }
    }

    init(ycsb settings: [Setting], path: String) throws(LoadGenError) {
        self.init(settings, path: path)
        add("workload", "kv_a")
        addName()
        if let named = take("workload"), !named.value.hasSuffix(".CoreWorkload"), named.value != "core" {
            refuse(named, "the run follows CoreWorkload")
        }
        let kinds = try translateMix()
        try translateKeys()
        try translateDistribution(kinds)
        try translateFields(kinds)
        try translateScans(kinds)
        try translatePace()
        // Names don't change the load, and every value that is read is checked.
        for key in ["table", "fieldnameprefix", "readallfieldsbyname", "dataintegrity"] { _ = take(key) }
        noteRest()
    }

    /// - Returns: the kinds of operations that the mix has.
    private mutating func translateMix() throws(LoadGenError) -> Set<String> {
        var shares: [(kind: String, weight: Double)] = []
        for (key, kind, standard) in Self.proportions { shares.append((kind, try number(key, else: standard).value)) }
        let phase = flag("dotransactions", else: true)
        if !phase.value {
            shares = [("insert", 1)]
            note("the load phase inserts new keys until --duration is over, not recordcount of them", phase.line)
        }
        shares.removeAll { $0.weight == 0 }
        let total = shares.reduce(0) { $0 + $1.weight }
        guard total > 0 else { throw .usage("\(path):1: all proportions are 0; give one, such as readproportion=1") }
        let mix = shares.map { "\($0.kind)=\(KeyValueMix.text(percent: 100 * $0.weight / total))" }
        add("mix", mix.joined(separator: ","))
        let kinds = Set(shares.map(\.kind))
        if kinds.contains("update"), kinds.isDisjoint(with: ["read", "modify", "scan"]) {
            note("nothing is read, so the keys are not loaded first, as they are in YCSB", unless: "data-set")
        }
        return kinds
    }

    private mutating func translateKeys() throws(LoadGenError) {
        let (records, start) = (try number("recordcount", else: 0), try number("insertstart", else: 0))
        let used = try number("insertcount", else: max(0, records.value - start.value))
        if records.value > 0 || used.value > 0 {
            add("keys", used.text, used.line ?? records.line)
        } else {
            note("without a recordcount YCSB has two billion keys; the run has the default of --keys", unless: "keys")
        }
        let order = take("insertorder")
        let isHashed = order?.value ?? "hashed" == "hashed"
        if isHashed { note("keys are written in their order, where YCSB's insertorder=hashed mixes them", order?.line) }
        // A key is "user" and a number. Most hashes have 19 digits.
        var size = try number("zeropadding", else: 1)
        size.value = 4 + max(size.value, Double(isHashed ? 19 : records.text.count))
        add("key-size", size, within: KeyValueCodec.keySizes, "bytes in a key")
    }

    private mutating func translateDistribution(_ kinds: Set<String>) throws(LoadGenError) {
        func percents(_ shares: Double...) -> String {
            // YCSB also takes 0 and 1, which --distribution refuses.
            shares.map { KeyValueMix.text(percent: min(max($0, 0.0001), 99.9999)) }.joined(separator: "/")
        }
        let hotspot = percents(
            100 * (try number("hotspotdatafraction", else: 0.2, upTo: 1).value),
            100 * (try number("hotspotopnfraction", else: 0.8, upTo: 1).value))
        let exponential = percents(
            100 * (try number("exponential.frac", else: 6.0 / 7, upTo: 1).value),
            try number("exponential.percentile", else: 95, upTo: 100).value)
        let known = [
            "uniform": "uniform", "zipfian": "scrambled", "latest": "latest", "sequential": "sequential",
            "hotspot": "hotspot:" + hotspot, "exponential": "exponential:" + exponential,
        ]
        let setting = take("requestdistribution")
        let name = setting?.value ?? "uniform"
        add("distribution", known[name] ?? "uniform", setting?.line)
        if let setting, known[name] == nil { refuse(setting, "keys are chosen uniformly", unless: "distribution") }
        guard kinds != ["insert"] else { return }
        if known[name] != nil, name != "uniform" {
            note(
                "with several threads, LoadGen applies the distribution to each thread's part of the keys",
                setting?.line, unless: "distribution")
        }
        let afterInserts = [
            "uniform": "inserted keys are chosen too, where YCSB chooses only loaded ones",
            "hotspot": "inserted keys are chosen too, where YCSB chooses only loaded ones",
            "zipfian": "only loaded keys are chosen, where YCSB also chooses inserted ones",
            "latest": "only the newest recordcount keys are chosen, where YCSB also chooses older ones",
        ]
        if kinds.contains("insert"), let text = afterInserts[name] { note(text, setting?.line, unless: "distribution") }
    }

    /// A record's fields become one value.
    private mutating func translateFields(_ kinds: Set<String>) throws(LoadGenError) {
        let count = try number("fieldcount", else: 10)
        try translateLengths(of: count)
        note("a record is one value of random bytes, where YCSB has fields of printable characters")
        let (readsAll, writesAll) = (flag("readallfields", else: true), flag("writeallfields", else: false))
        guard count.value > 1 else { return }
        if !writesAll.value, !kinds.isDisjoint(with: ["update", "modify"]) {
            note("an update writes a whole value, where YCSB writes one field", writesAll.line)
        }
        if !readsAll.value, !kinds.isDisjoint(with: ["read", "modify", "scan"]) {
            note("a read gets a whole value, where YCSB gets one field", readsAll.line)
        }
    }

    private mutating func translateLengths(of count: Number) throws(LoadGenError) {
        let (least, most) = (try number("minfieldlength", else: 1), try number("fieldlength", else: 100))
        func size(_ length: Double) -> Number {
            Number(key: "fieldlength", value: count.value * length, line: most.line ?? count.line)
        }
        let smallest = Double(KeyValueCodec.valueBytesMin)
        var length = most.value
        if let setting = take("fieldlengthdistribution"), setting.value != "constant" {
            switch setting.value {
            case "uniform" where size(most.value).value > smallest && least.value < most.value:
                let first = size(least.value).value < smallest ? "\(Int(smallest))" : size(least.value).text
                add("value-size", "\(first)..\(size(most.value).text)", setting.line)
                let text = "the size of a whole value is uniform, from \(first) bytes, where YCSB varies each field"
                if count.value > 1 || least.value < smallest { note(text, setting.line, unless: "value-size") }
                return
            case "uniform": break
            case "zipfian":
                length = least.value + Self.meanRank(among: most.value - least.value + 1)
                refuse(setting, "all values have the mean size", unless: "value-size")
            default: refuse(setting, "all fields have fieldlength bytes", unless: "value-size")
            }
        }
        // A size that is too large is refused with its option.
        add("value-size", size(length), within: KeyValueCodec.valueBytesMin...Int(1e18), "bytes in a value")
    }

    /// The mean of YCSB's zipfian ranks, which count from 0. No value has more than a million bytes.
    private static func meanRank(among count: Double) -> Double {
        let weights = (1...Int(min(max(count, 1), 0x1p20))).lazy.map { pow(Double($0), -0.99) }
        return weights.enumerated().reduce(0) { $0 + Double($1.offset) * $1.element } / weights.reduce(0, +)
    }

    private mutating func translateScans(_ kinds: Set<String>) throws(LoadGenError) {
        let longest = try number("maxscanlength", else: 1000)
        let (shortest, distribution) = (take("minscanlength"), take("scanlengthdistribution"))
        guard kinds.contains("scan") else { return }
        add("scan-length", longest, within: 1...WorkloadPlan.scanLengthMax, "keys in the longest scan")
        if let shortest, shortest.value != "1" { refuse(shortest, "the shortest scan asks for one key") }
        if let distribution, distribution.value != "uniform" { refuse(distribution, "all lengths are equally likely") }
    }

    private mutating func translatePace() throws(LoadGenError) {
        let threads = try number("threadcount", else: 1)
        add("clients", threads.text, threads.line, isDefault: threads.line == nil)
        if threads.line == nil {
            note("without a threadcount there is one client, as in YCSB; --clients gives more", unless: "clients")
        }
        add("warmup", "0")
        let (target, operations) = (try number("target", else: 0), try number("operationcount", else: 0))
        var seconds = try number("maxexecutiontime", else: 0)
        if target.value > 0 {
            add("rate", target.text, target.line)
            note(
                "operations are due at random times and timed from then, where YCSB spaces them evenly and times "
                    + "them from the send", target.line)
        }
        if target.value > 0, operations.value > 0 {
            let needed = (operations.value / target.value).rounded(.up)
            if seconds.value == 0 || needed < seconds.value {
                seconds = Number(key: operations.key, value: needed, line: operations.line)
            }
        }
        if operations.value > 0 {
            note("the run ends after --duration, not after an operationcount of \(operations.text)", operations.line)
        } else if seconds.value == 0 {
            note("the run ends after --duration, where YCSB would go on", unless: "duration")
        }
        if seconds.value > 0 { add("duration", seconds, within: 1...WorkloadPlan.windowSecondsMax, "seconds") }
    }
}
