// The settings of a topic, under Kafka's names. Only explicit values are stored, as numbers; the others use their
// defaults. A setting that this version does not know makes a command unreadable.
import Base
package import Cluster
import Records

/// When the records of a topic reach the disks. The raw value is its number in the controller's log and never changes.
package enum FlushPolicy: UInt64, CaseIterable, Hashable, Sendable {
    /// Records are synced before they are committed, unless the node runs with a weaker durability.
    case sync = 0
    /// Records are synced once a second.
    case interval = 1
    /// The operating system decides when to write the records.
    case os = 2

    /// The value's name in topic settings.
    package var name: String { "\(self)" }
}

/// The settings of one topic. Only explicitly set values are stored.
package struct TopicSettings: Hashable, Sendable {
    /// The stored value for -1. It and all larger ones mean "no limit".
    static let unlimited: UInt64 = 1 << 62
    static let deleteRetentionMillisecondsDefault: UInt64 = 24 * 3600 * 1000
    /// The `retention.ms` of a topic that set none before feature level 10: a week. Later topics have no limit.
    package static let retentionMillisecondsDefault: UInt64 = 7 * 24 * 3600 * 1000
    /// A segment that is not full is closed after a week, so that retention also works for quiet topics.
    package static let segmentMillisecondsDefault: UInt64 = 7 * 24 * 3600 * 1000

    /// Other values of `segment.bytes` count as the nearest of these.
    static let segmentBytesInForce: ClosedRange<UInt64> = 64 * 1024...1 << 30
    /// The stored value of an empty `cleanup.policy`, with which nothing is removed.
    private static let noCleanup: UInt64 = 4

    private var values: [Key: UInt64] = [:]
    /// A node's default for `max.message.bytes`. It is not stored.
    private var defaultBatchBytes: Int = BrokerLimits.batchBytesMax

    /// Creates settings with all defaults.
    package init() {}

    /// A setting's value; nil where the default holds.
    package subscript(key: Key) -> UInt64? { values[key] }

    /// How old the newest record of a segment may get, in milliseconds; nil: any age.
    package var retentionMilliseconds: UInt64? {
        let value = values[.retentionMilliseconds] ?? Self.unlimited
        return value >= Self.unlimited || keepsAll ? nil : value
    }
    /// The bytes that a partition keeps at least when old segments are removed for size; nil: no limit.
    package var retentionBytes: UInt64? {
        values[.retentionBytes].flatMap { $0 >= Self.unlimited || keepsAll ? nil : $0 }
    }
    /// The size at which a new segment starts; nil for the default.
    package var segmentBytes: UInt64? { values[.segmentBytes].map(Self.segmentBytesInForce.nearest) }
    /// How old the first record of a segment may get before another segment is begun, in milliseconds; nil: any age.
    package var segmentMilliseconds: UInt64? {
        let value = values[.segmentMilliseconds] ?? Self.segmentMillisecondsDefault
        return value >= Self.unlimited ? nil : value
    }
    /// The maximum size of a record batch.
    package var maxMessageBytes: Int {
        min(values[.maxMessageBytes].map { Int(clamping: $0) } ?? defaultBatchBytes, BrokerLimits.raisedBatchBytesMax)
    }

    /// These settings on a node that has another default for `max.message.bytes`.
    package func withDefault(batchBytes: Int) -> TopicSettings {
        var settings = self
        settings.defaultBatchBytes = batchBytes
        return settings
    }

    /// The times that a producer may give a record now; nil for any.
    func allowedTimes(at now: () -> Int64) -> ClosedRange<Int64>? {
        func distance(_ key: Key) -> Int64 {
            Int64.max - Int64(clamping: values[key] ?? values[.timestampDifferenceMax] ?? 0)
        }
        guard !values.isEmpty, !usesAppendTime else { return nil }
        let (before, after) = (distance(.timestampBeforeMax), distance(.timestampAfterMax))
        guard min(before, after) < .max else { return nil }
        let now = max(now(), 0)
        return now - before...now + min(after, .max - now)
    }

    /// When records reach the disks.
    package var flush: FlushPolicy { values[.flush].flatMap(FlushPolicy.init(rawValue:)) ?? .sync }

    /// Whether each key keeps only its newest record.
    package var compacts: Bool { values[.cleanupPolicy] ?? 0 != 0 && !keepsAll }
    private var keepsAll: Bool { values[.cleanupPolicy] == Self.noCleanup }
    /// Whether `retention.ms`, `retention.bytes` and requests remove old records.
    package var deletes: Bool { values[.cleanupPolicy] != 1 }
    /// The text of `cleanup.policy`.
    package var cleanupPolicy: String { Key.cleanupPolicy.text(values[.cleanupPolicy] ?? 0) }
    var usesAppendTime: Bool { values[.timestampType] == 1 }
    /// What Kafka's `acks=1` waits for. Several clients send it by default, so it is a majority unless the topic says.
    var kafkaAcksOne: Acks { values[.kafkaAcksOne] == 1 ? .leader : .quorum }
    /// When the topic was restored from a backup, in milliseconds since 1970; 0 if its ages count in full.
    var restoreTime: Int64 { Int64(clamping: values[.restoreTime] ?? 0) }
    /// The codec in which batches are stored; nil for that of their producer.
    var codec: RecordCodec? { values[.compressionType].flatMap { RecordCodec(rawValue: Int($0) - 1) } }

    /// The explicitly set values, as names and text.
    package var described: [(name: String, value: String)] {
        Key.allCases.compactMap { key in
            values[key].map { (key.name, key.text($0)) }
        }
    }

    /// What `Server topics` prints: the settings that were given, and the defaults that matter for such a topic.
    package var effective: [(name: String, value: String, isDefault: Bool)] {
        Key.allCases.filter {
            $0.rawValue <= Key.cleanupPolicy.rawValue || values[$0] != nil || compacts && $0.tunesCleaning
        }
        .map { ($0.name, text(of: $0, replicas: 1), values[$0] == nil) }
    }

    /// The value in force of one setting, for a topic whose partitions have this many replicas.
    package func text(of key: Key, replicas: Int) -> String {
        if let value = values[key] { return key.text(value) }
        if key == .maxMessageBytes { return "\(defaultBatchBytes)" }
        return key == .minInSyncReplicas ? "\(replicas / 2 + 1)" : key.definition.fallback
    }

    /// Returns an error if the settings contradict each other, or need more replicas than the topic has.
    package func problem(replicas: Int) -> RequestError? {
        if let least = values[.minInSyncReplicas], least > replicas / 2 + 1 {
            return .invalid(
                .invalidSetting,
                "min.insync.replicas can't be \(least): a write waits for a majority, which is \(replicas / 2 + 1) of "
                    + "\(replicas) replicas; give at most that, or more replicas")
        }
        if flush != .sync, let key = [Key.flushMessages, .flushMilliseconds].first(where: { isBounded($0) }) {
            return .invalid(.invalidSetting, "\(key.name) needs flush=sync, not \(flush.name); leave one of them out")
        }
        guard values[.minCompactionLagMilliseconds] ?? 0 > values[.maxCompactionLagMilliseconds] ?? .max else {
            return nil
        }
        return .invalid(.invalidSetting, "min.compaction.lag.ms is above max.compaction.lag.ms; change one of them")
    }

    private func isBounded(_ key: Key) -> Bool { values[key] ?? .max < Self.unlimited }

    /// The changes that lead from the defaults to these settings.
    var changes: [Change] { Key.allCases.compactMap { key in values[key].map { Change(key, $0) } } }

    /// The settings after some changes.
    package func applying(_ changes: [Change]) -> TopicSettings { changes.reduce(into: self) { $0.apply($1) } }

    /// Carries out one change.
    package mutating func apply(_ change: Change) { values[change.key] = change.value }

    /// Sets one setting, or resets it to its default.
    package struct Change: Hashable, Sendable {
        /// The setting to change.
        package var key: Key
        /// The new value; nil resets it to the default.
        package var value: UInt64?

        /// Creates a change without validating the value.
        package init(_ key: Key, _ value: UInt64?) {
            self.key = key
            self.value = value
        }

        /// Parses a setting from its name and text.
        ///
        /// The text is as Kafka takes it, or empty for the default.
        /// - Throws: `invalidSetting`, which names the setting and what it takes.
        package init(name: String, value text: String) throws(RequestError) {
            guard let key = Key.allCases.first(where: { $0.name == name }) else { throw Self.unknown(name) }
            self.key = key
            if !text.isEmpty { value = try key.value(of: text) }
        }

        /// Parses a value that a Kafka client has given. An empty one is a list without items.
        package init(_ key: Key, text: String) throws(RequestError) { self.init(key, try key.value(of: text)) }

        package static func unknown(_ name: String) -> RequestError {
            let names = Key.allCases.filter(\.hasEffect).map(\.name).joined(separator: ", ")
            return .invalid(
                .invalidSetting, "there is no setting \"\(name.excerpt)\"; the settings of a topic are \(names)")
        }

        /// The feature level from which all members can read the change, and agree on its meaning.
        var requiredLevel: UInt32 {
            if key.rawValue >= Key.kafkaAcksOne.rawValue { return FeatureLevel.ownTopicSettings }
            return key == .retentionMilliseconds && value == nil ? FeatureLevel.lastingRecords : FeatureLevel.oldest
        }

        /// Whether it only gives its default to a setting that the release before does not have.
        var isDefaultOfOwnSetting: Bool {
            key.rawValue >= Key.kafkaAcksOne.rawValue && value.map { key.text($0) == key.definition.fallback } ?? true
        }

        /// Whether the value is in the setting's range.
        var isValid: Bool { value.map { key.range.contains($0) } ?? true }
    }

    // MARK: encoding

    /// `u8 count | (u8 key | u64 value) each`, by key.
    func encode(into writer: inout ByteWriter) {
        writer.write(UInt8(values.count))
        for key in Key.allCases {
            guard let value = values[key] else { continue }
            writer.write(key.rawValue)
            writer.write(value)
        }
    }

    init?(_ reader: inout ByteReader) {
        guard let count = reader.read(UInt8.self) else { return nil }
        for _ in 0..<count {
            guard let key = reader.read(UInt8.self).flatMap(Key.init(rawValue:)), let value = reader.read(UInt64.self),
                key.range.contains(value)
            else { return nil }
            values[key] = value
        }
    }
}

extension ClosedRange<UInt64> {
    fileprivate func nearest(to value: UInt64) -> UInt64 { Swift.min(Swift.max(value, lowerBound), upperBound) }
}
