// One workload with all its options resolved. `run`, `search` and `sweep` differ only in the rates that they offer.
import ArgumentParser
package import LabCluster
import LabKit
package import LoadCore
import Records
import UserInput

package struct WorkloadPlan: Hashable, Sendable {
    /// An objective for the result. Missing one gives exit status 99.
    struct Threshold: Hashable, Sendable {
        /// The kind of operation that it is about; nil for all.
        var kind: OperationKind?
        var objective: Objective

        var text: String { (kind.map { "\($0):" } ?? "") + objective.description }
    }

    /// Whether what is read may be in the kernel's page cache.
    enum PageCache: String, CaseIterable, Sendable {
        case warm, cold
    }

    /// The nodes that get the requests of a load on keys.
    enum Receivers: String, TypedArgument, Sendable {
        case leader, followers, all
    }

    package var workload: Workload
    /// The name that a scenario gives this load.
    var givenName: String?
    /// Nil for the target's usual one.
    package var wireProtocol: WireProtocol?
    /// Operations due per second; nil for a closed loop.
    package var rate: Double?
    /// Set if the rate changes; `rate` is then its mean.
    var rateProfile: RateProfile?
    /// Set for `replay`.
    var replay: ReplayPlan?
    var thresholds: [Threshold] = []
    /// Whether the run ends as soon as a threshold of any load can't be met any more.
    var stopsEarly: Bool = false
    var giveUpSeconds: Double = LoopPlan.giveUpSecondsUsual
    /// The processes of `--workers`, which share the rate.
    var generators = 1
    /// Where this generator meets the others.
    package var meeting: GeneratorMeetingPoint?
    package var isDryRun: Bool = false
    var pageCache: PageCache = .warm
    var isProfiled: Bool = false
    /// Nil for the usual content of values and records.
    var payload: Payload?

    package var mix = KeyValueMix()
    var distribution = KeyDistribution.uniform
    /// The number of initial keys.
    package var keys = KeyValueScenario.keys
    var receivers: Receivers = .leader
    var hasDataSet: Bool = false
    var keyBytes: Int = KeyValueCodec.keySizes.lowerBound
    /// Nil for the protocol's default.
    var connections: Int?
    var expirySeconds: Int = 0
    var scanLength: Int = 100

    var shape: BatchShape = BatchShape(records: 100)
    var topics: Int = 1
    /// `--clients` of a workload on topics; nil if it was not given.
    var batchesInFlight: Int?
    var acks: ProducerAcks = .quorum
    var replicas: Int?
    var settings: [String: String] = [:]
    /// Readers of each partition that must have a batch.
    var readers = 0
    /// Set for `transact`.
    var transactions: TransactPlan?
    /// Set for `append` and `command`.
    var requests: RequestPlan?
    /// A topic that the run neither makes, nor reads back, nor removes.
    var existingTopic: String?

    /// The most keys of a workload, also the record keys of `compact`. An option beyond this bound, or beyond one of
    /// those below, is refused with exit status 2.
    static let keysMax: UInt32 = 10_000_000
    /// The largest record.
    static let recordBytesMax = 1 << 20
    /// The largest `--batch`.
    static let recordsPerBatchMax = 10_000
    /// The limit for a batch's values. The broker's limit is the same, but also counts the batch's framing.
    static let batchBytesMax = 8 << 20
    /// The most partitions of all topics together. A cluster of Strata holds no more.
    package static let partitionsMax: Int = 10_000
    /// The longest `--duration`. A longer time in another tool's workload file is cut to this, with a note.
    package static let windowSecondsMax: Int = 30 * 86_400
    /// The longest `--warmup`. A longer time in another tool's workload file is cut to this, with a note.
    package static let warmupSecondsMax: Int = 600
    /// The most readers of one partition.
    package static let readersMax = 64
    /// The most keys of one scan.
    package static let scanLengthMax: Int = 1000
    /// The longest `--ttl`.
    static let expirySecondsMax: Int = 365 * 86_400
    /// The most generators on one machine.
    static let generatorsMax = 64
    static let readersUsual = 4
    /// The keys and the share of tombstones of compact.
    static let recordKeysUsual: Int = 100_000
    static let tombstonePercentUsual: Int = 5
    /// Records a second for workloads that need a rate.
    static let rateUsual = 10_000.0

    /// The name of the load's first row.
    var name: String { givenName ?? workload.row }

    mutating func give(name: String?) { givenName = name }

    /// All generators of the run.
    var teamSize: Int { meeting?.generators ?? generators }

    /// This load as one of `count` generators offers it.
    func share(of count: Int) -> WorkloadPlan {
        var own = self
        (own.rate, own.rateProfile) = (rate.map { $0 / Double(count) }, rateProfile?.scaled(by: 1 / Double(count)))
        return own
    }

    /// Whether the initial keys are written before the measured step.
    var isPreloaded: Bool { replay.map { $0.preloadedKeys > 0 } ?? (mix.needsKeys || hasDataSet) }

    /// Whether a step comes before the measured one, which writes keys or fills topics.
    var prepares: Bool { workload.reads || isPreloaded }

    /// Nil if the measured step only reads.
    var writtenKind: WrittenKind? {
        guard workload.mix != nil else { return workload.reads ? nil : .records }
        return mix.modify > 0 || mix.shares.contains { $0.percent > 0 && OperationKind.writes.contains($0.kind) }
            ? .keys : nil
    }

    /// Refuses a load whose data can't fit a disk that all nodes share. The size of a closed loop's data is not known
    /// in advance.
    package func checkSpace(in suite: SuitePlan, freeBytes: Double) throws(LoadGenError) {
        let (needed, things, remedy) =
            workload.isAboutTopics
            ? (
                spaceOfRecords(in: suite), "records",
                "lower --rate or --duration, or give --topic-setting retention.bytes=…"
            )
            : (spaceOfKeys(in: suite), "keys", "lower --keys or --value-size, or the --rate or --duration of inserts")
        guard needed > freeBytes else { return }
        throw .usage(
            "the nodes need \(NumberText.fixed(needed / 1e9, 1)) GB or more for the \(things), and this disk "
                + "has \(NumberText.fixed(freeBytes / 1e9, 1)) GB free; \(remedy)")
    }

    /// The lowest rate that a paced load offers, and its duration. A sweep may offer more than the servers accept, so
    /// its lowest rate counts.
    private func offered(in suite: SuitePlan) -> (perSecond: Double, seconds: Double) {
        let seconds = suite.warmupSeconds + suite.writeSeconds
        guard let rates = suite.rates else { return (rate ?? 0, seconds) }
        return (rates.rates.min() ?? rates.firstRate, seconds * Double(max(1, rates.rates.count)))
    }

    /// The least share of a value that compression leaves; nil for the usual values. A file may hold anything.
    private var compressedShare: Double? {
        switch payload {
        case .compressible(let share): 1 - share
        case .file: 0.05
        case nil: nil
        }
    }

    /// The initial and the inserted keys on all nodes. Their usual values don't compress.
    private func spaceOfKeys(in suite: SuitePlan) -> Double {
        let (perSecond, seconds) = offered(in: suite)
        let initial = isPreloaded ? Double(keys) * (suite.dataSet?.isStored == false ? 2 : 1) : 0
        let value = (suite.valueSizes.lowerBound + suite.valueSizes.upperBound) / 2
        let each = Double(keyBytes) + Double(value) * (compressedShare ?? 1)
        return (initial + perSecond * seconds * mix.insert / 100) * each * Double(min(suite.nodes, 3))
    }

    /// The records that all replicas keep at the end.
    private func spaceOfRecords(in suite: SuitePlan) -> Double {
        func limit(_ setting: String) -> Double {
            settings[setting].flatMap { UInt64(TypedValue.trimmed($0)) }.map { Double($0) } ?? .infinity
        }
        let (perSecond, seconds) = offered(in: suite)
        var records = perSecond * min(seconds, limit("retention.ms") / 1000)
        if IngestPlan.compacts(settings) { records = min(records, Double(shape.keys) * Double(topics)) }
        let bytes = records * Double(shape.meanRecordBytes) * (shape.compression == .none ? 1 : compressedShare ?? 0.5)
        let retained = limit("retention.bytes") * Double(topics) * Double(suite.partitions)
        return min(bytes, retained) * Double(replicas ?? min(suite.nodes, 3))
    }

    /// Returns a workload file with every value.
    func text(in suite: SuitePlan) -> String {
        var values: [(String, String?)] = [("workload", workload.row), ("protocol", wireProtocol?.rawValue)]
        func size(_ range: ClosedRange<Int>) -> String {
            range.count == 1 ? "\(range.lowerBound)" : "\(range.lowerBound)..\(range.upperBound)"
        }
        values.append(("stream", existingTopic))
        if let requests {
            values +=
                requests.values + [("clients", "\(suite.clients)"), ("connections", connections.map(String.init))]
        }
        if let transactions {
            let hasInterval = transactions.records == nil && transactions.isTransactional
            values += [
                ("transactions", transactions.isTransactional ? nil : "off"),
                ("commit-interval", hasInterval ? "\(transactions.commitMilliseconds)ms" : nil),
                ("transaction-records", transactions.records.map(String.init)),
                ("aborts", transactions.isTransactional ? "\(transactions.abortPercent)" : nil),
            ]
        }
        if let replay {
            values += replay.values + [("value-size", size(suite.valueSizes)), ("clients", "\(suite.clients)")]
            values.append(("connections", connections.map(String.init)))
        } else if workload.mix != nil {
            let shares = mix.shares.filter { $0.percent > 0 }
                .map { "\($0.kind)=\(KeyValueMix.text(percent: $0.percent))" }
            values += [
                ("mix", shares.joined(separator: ",")), ("distribution", distribution.argument), ("keys", "\(keys)"),
                ("key-size", keyBytes > KeyValueCodec.keySizes.lowerBound ? "\(keyBytes)" : nil),
                ("value-size", size(suite.valueSizes)), ("ttl", expirySeconds > 0 ? "\(expirySeconds)s" : nil),
                ("scan-length", mix.scan > 0 ? "\(scanLength)" : nil), ("clients", "\(suite.clients)"),
                ("connections", connections.map(String.init)),
                ("send-to", receivers == .leader ? nil : receivers.rawValue),
            ]
        } else if workload.isAboutTopics {
            let pairs = settings.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)".quotedForYAML }
            values += [
                ("topics", "\(topics)"), ("partitions", "\(suite.partitions)"), ("replicas", replicas.map(String.init)),
                ("record-size", size(shape.recordBytes)), ("record-keys", shape.keys > 0 ? "\(shape.keys)" : nil),
                ("tombstones", workload == .compact ? "\(shape.tombstonePercent)" : nil),
                ("batch", "\(shape.records)"), ("compression", "\(shape.compression)"),
                ("acks", workload == .produce || workload == .ingest ? acks.rawValue : nil),
                ("connections", connections.map(String.init)),
                ("readers", workload == .fanout || workload == .produce && readers > 0 ? "\(readers)" : nil),
                ("clients", rate == nil && suite.rates == nil ? "\(suite.clients)" : batchesInFlight.map(String.init)),
                ("topic-setting", pairs.isEmpty ? nil : "[\(pairs.joined(separator: ", "))]"),
            ]
        }
        switch payload {
        case .compressible(let share): values.append(("compressibility", Payload.percent(share) + "%"))
        // A workload file can't name a path.
        case .file(let name, _): values.append(("# with --payload-file", TypedValue.quoted(name)))
        case nil: break
        }
        let limits = thresholds.map { "\"\($0.text)\"" }
        values += [
            ("page-cache", pageCache == .cold ? pageCache.rawValue : nil),
            ("rate", rateProfile?.argument ?? rate.map { $0 == $0.rounded() ? "\(Int($0))" : "\($0)" }),
            ("duration", rateProfile == nil && replay == nil ? "\(suite.writeSeconds)s" : nil),
            ("warmup", workload == .skiplist ? nil : "\(suite.warmupSeconds)s"),
            ("threshold", limits.isEmpty ? nil : "[\(limits.joined(separator: ", "))]"),
        ]
        return values.compactMap { name, value in value.map { "\(name): \($0)\n" } }.joined() + (replay?.remarks ?? "")
    }
}
