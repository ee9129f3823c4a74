// The YAML of the OpenMessaging Benchmark. The keys and their defaults are those of its classes Workload and
// WorkloadGenerator.
import Foundation
import LabScenarios
import LoadCore

extension ForeignWorkload {
    /// Keys that no other kind of workload file has.
    static let keysOfOpenMessaging: Set<String> = ["partitionsPerTopic", "subscriptionsPerTopic", "producerRate"]
    /// OpenMessaging's files use this `producerRate` to mean "as fast as possible".
    private static let rateUnlimited: Double = 10_000_000
    /// The number of distinct keys with KEY_ROUND_ROBIN.
    private static let roundRobinKeys: Int = 10_000
    /// The `batch.size` of OpenMessaging's drivers for Kafka.
    private static let batchBytesMax: Double = 0x1p20

    init(openMessaging settings: [Setting], path: String) throws(LoadGenError) {
        self.init(settings, path: path)
        try translateRate()
        addName(take("name")?.value)
        try translateTopics()
        try translateRecords()
        try translateTimes()
        noteRest()
    }

    private mutating func translateRate() throws(LoadGenError) {
        let rate = try number("producerRate", else: 0)
        let readers = try number("subscriptionsPerTopic", else: 0)
        let consumers = try number("consumerPerSubscription", else: 1)
        let isPaced = rate.value > 0 && rate.value < Self.rateUnlimited
        let isRead = readers.value > 0 && consumers.value > 0
        let workload = !isPaced || !isRead ? "produce" : readers.value > 1 ? "fanout" : "deliver"
        add("workload", workload)
        if isRead, workload != "deliver" {
            add("readers", readers, within: 1...WorkloadPlan.readersMax, "readers of each partition")
        }
        if isPaced {
            add("rate", rate.text, rate.line)
            note("batches are due at random times, where OpenMessaging spaces records evenly", rate.line)
        } else {
            note(
                "a producerRate of \(rate.text) asks for the highest rate, so the run is a closed loop; LoadGen search "
                    + "finds the highest rate that meets a latency objective", rate.line, unless: "rate")
        }
        if isRead {
            note(
                "each partition has its own readers, without a consumer group, whatever consumerPerSubscription says",
                consumers.line)
        }
        let backlog = try number("consumerBacklogSizeGB", else: 0)
        _ = take("backlogDrainRatio")
        if backlog.value > 0 {
            note(
                "a consumerBacklogSizeGB of \(backlog.text) is not honoured: readers never pause; the workload backlog "
                    + "reads a filled topic", backlog.line)
        }
    }

    private mutating func translateTopics() throws(LoadGenError) {
        let (topics, partitions) = (try number("topics", else: 1), try number("partitionsPerTopic", else: 1))
        guard topics.value >= 1, partitions.value >= 1 else {
            let zero = topics.value < 1 ? topics : partitions
            throw .usage("\(path):\(zero.line ?? 1): \(zero.key) must be 1 or more")
        }
        let each = Int(min(partitions.value, Double(WorkloadPlan.partitionsMax)).rounded())
        add("topics", topics, within: 1...WorkloadPlan.partitionsMax / each, "topics")
        add("partitions", partitions, within: 1...WorkloadPlan.partitionsMax, "partitions in a topic")
        let producers = try number("producersPerTopic", else: 1)
        if producers.value != Double(each) {
            note("each partition has one producer, where producersPerTopic is \(producers.text)", producers.line)
        }
        guard let keys = take("keyDistributor"), keys.value != "NO_KEY" else { return }
        switch keys.value {
        case "KEY_ROUND_ROBIN":
            add("record-keys", "\(Self.roundRobinKeys)", keys.line)
            note("the \(Self.roundRobinKeys) keys are chosen at random, not in turn", keys.line, unless: "record-keys")
        case "RANDOM_NANO": add("record-keys", "\(Int32.max)", keys.line)
        default: refuse(keys, "records have no keys", unless: "record-keys")
        }
    }

    private mutating func translateRecords() throws(LoadGenError) {
        let size = try number("messageSize", else: 100)
        // A size that is too large is refused with its option.
        add("record-size", size, within: IngestCodec.recordBytesMin...Int(1e18), "bytes in a record")
        if size.line == nil { note("without a messageSize, records have \(size.text) bytes", unless: "record-size") }
        add("batch", "\(Int(min(max(Self.batchBytesMax / size.value, 1), 100)))")
        note("records go in batches of --batch, and a latency is that of a whole batch")
        let (ratio, file) = (try number("randomBytesRatio", else: 0, upTo: 1), take("payloadFile"))
        let pool = take("randomizedPayloadPoolSize")
        if flag("useRandomizedPayloads", else: false).value {
            add("compressibility", Payload.percent(1 - ratio.value) + "%", ratio.line)
            if let pool { refuse(pool, "no two records are equal", unless: "payload-file") }
        } else if let file, let found = payloadPath(file.value, bytes: size.value) {
            add("payload-file", found, file.line)
            note(
                "the first \(IngestCodec.recordBytesMin) bytes of each record are LoadGen's own, for its checks",
                file.line, unless: "payload-file")
        } else {
            add("compressibility", "0")
            guard let file else { return }
            refuse(
                file, "there is no such .data file of messageSize bytes, so records are random; give --payload-file",
                unless: "payload-file")
        }
    }

    /// Looks in the current folder, as OpenMessaging does, then beside the workload file and one folder above it.
    /// A workload file must not be able to send just any file to a cluster, so this takes only a `.data` file of
    /// exactly the size of a record.
    private func payloadPath(_ name: String, bytes: Double) -> String? {
        let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
        let places = name.hasPrefix("/") ? [name] : [name, "\(folder)/\(name)", "\(folder)/../\(name)"]
        return places.lazy.map { URL(fileURLWithPath: $0).resolvingSymlinksInPath().path }.first { place in
            guard place.hasSuffix(".data"), let found = try? FileManager.default.attributesOfItem(atPath: place) else {
                return false
            }
            return found[.type] as? FileAttributeType == .typeRegular
                && (found[.size] as? NSNumber)?.doubleValue == bytes
        }
    }

    private mutating func translateTimes() throws(LoadGenError) {
        var (window, warmup) = (
            try number("testDurationMinutes", else: 0), try number("warmupDurationMinutes", else: 1)
        )
        window.value *= 60
        warmup.value *= 60
        if window.value > 0 {
            add("duration", window, within: 1...WorkloadPlan.windowSecondsMax, "seconds")
        } else {
            note("the run ends after --duration, where OpenMessaging would go on", window.line, unless: "duration")
        }
        add("warmup", warmup, within: 0...WorkloadPlan.warmupSecondsMax, "seconds of warm-up")
    }
}
