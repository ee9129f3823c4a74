// The settings of a topic, under Kafka's names. Only explicit values are stored, as numbers; the others use their
// defaults. A setting that this version does not know makes a command unreadable.
import Base
public import Cluster
import SegmentedLog

/// When the records of a topic reach the disks. The raw value is its number in the controller's log and never changes.
public enum FlushPolicy: UInt64, CaseIterable, Hashable, Sendable {
    /// Records are synced before they are committed, unless the node runs with a weaker durability.
    case sync = 0
    /// Records are synced once a second.
    case interval = 1
    /// The operating system decides when to write the records.
    case os = 2

    /// The value's name in topic settings.
    public var name: String { "\(self)" }
}

/// The settings of one topic. Only explicitly set values are stored.
public struct TopicSettings: Hashable, Sendable {
    /// One setting; the raw value is its number in the controller's log and never changes.
    public enum Key: UInt8, CaseIterable, Hashable, Sendable {
        /// `retention.ms`: the age at which segments are removed.
        case retentionMilliseconds = 1
        /// `retention.bytes`: the partition size beyond which the oldest segments are removed.
        case retentionBytes = 2
        /// `segment.bytes`: the size at which a new segment starts.
        case segmentBytes = 3
        /// `max.message.bytes`: the maximum size of a record batch.
        case maxMessageBytes = 4
        /// `segment.ms`: the age at which a new segment starts.
        case segmentMilliseconds = 5
        /// `flush`: the ``FlushPolicy``. Needs `FeatureLevel.topicFlush`.
        case flush = 6

        /// The setting's name, such as `retention.ms`.
        public var name: String {
            switch self {
            case .retentionMilliseconds: "retention.ms"
            case .retentionBytes: "retention.bytes"
            case .segmentBytes: "segment.bytes"
            case .maxMessageBytes: "max.message.bytes"
            case .segmentMilliseconds: "segment.ms"
            case .flush: "flush"
            }
        }

        /// The valid stored values. Users write `unlimited` as -1.
        var range: ClosedRange<UInt64> {
            switch self {
            case .retentionMilliseconds: 1...TopicSettings.unlimited
            case .retentionBytes: 1...TopicSettings.unlimited
            case .segmentBytes: 64 * 1024...1 << 30
            case .maxMessageBytes: 64...UInt64(BrokerLimits.batchBytesMax)
            case .segmentMilliseconds: 1...TopicSettings.unlimited
            case .flush: 0...FlushPolicy.os.rawValue
            }
        }

        /// Formats a stored value for users.
        func text(_ value: UInt64) -> String {
            if self == .flush { return (FlushPolicy(rawValue: value) ?? .sync).name }
            return value == TopicSettings.unlimited ? "-1" : "\(value)"
        }

        var mayBeUnlimited: Bool {
            self == .retentionMilliseconds || self == .retentionBytes || self == .segmentMilliseconds
        }
    }

    /// The stored value for "no limit".
    static let unlimited: UInt64 = 1 << 62
    /// Records are kept for a week unless a topic says otherwise.
    public static let retentionMillisecondsDefault: UInt64 = 7 * 24 * 3600 * 1000
    /// A segment that is not full is closed after a week, so that retention also works for quiet topics.
    public static let segmentMillisecondsDefault: UInt64 = 7 * 24 * 3600 * 1000

    private var values: [Key: UInt64] = [:]

    /// Creates settings with all defaults.
    public init() {}

    /// A setting's value; nil where the default holds.
    public subscript(key: Key) -> UInt64? { values[key] }

    /// How old the newest record of a segment may get, in milliseconds; nil: any age.
    public var retentionMilliseconds: UInt64? {
        let value = values[.retentionMilliseconds] ?? Self.retentionMillisecondsDefault
        return value == Self.unlimited ? nil : value
    }
    /// The bytes that a partition keeps at least when old segments are removed for size; nil: no limit.
    public var retentionBytes: UInt64? { values[.retentionBytes].flatMap { $0 == Self.unlimited ? nil : $0 } }
    /// The size at which a new segment starts; nil for the default.
    public var segmentBytes: UInt64? { values[.segmentBytes] }
    /// How old the first record of a segment may get before another segment is begun, in milliseconds; nil: any age.
    public var segmentMilliseconds: UInt64? {
        let value = values[.segmentMilliseconds] ?? Self.segmentMillisecondsDefault
        return value == Self.unlimited ? nil : value
    }
    /// The maximum size of a record batch.
    public var maxMessageBytes: Int { Int(values[.maxMessageBytes] ?? UInt64(BrokerLimits.batchBytesMax)) }

    /// When records reach the disks.
    public var flush: FlushPolicy { values[.flush].flatMap(FlushPolicy.init(rawValue:)) ?? .sync }

    /// The explicitly set values, as names and text.
    public var described: [(name: String, value: String)] {
        Key.allCases.compactMap { key in
            values[key].map { (key.name, key.text($0)) }
        }
    }

    /// What `Server topics` prints for every setting, defaults included.
    public var effective: [(name: String, value: String, isDefault: Bool)] {
        Key.allCases.map { key in
            let fallback =
                switch key {
                case .retentionMilliseconds: "\(Self.retentionMillisecondsDefault)"
                case .retentionBytes: "-1"
                case .segmentBytes: "\(SegmentedLog.Options().segmentBytes)"
                case .maxMessageBytes: "\(BrokerLimits.batchBytesMax)"
                case .segmentMilliseconds: "\(Self.segmentMillisecondsDefault)"
                case .flush: FlushPolicy.sync.name
                }
            let given = values[key].map(key.text)
            return (key.name, given ?? fallback, given == nil)
        }
    }

    /// Carries out one change.
    public mutating func apply(_ change: Change) { values[change.key] = change.value }

    /// Sets one setting, or resets it to its default.
    public struct Change: Hashable, Sendable {
        /// The setting to change.
        public var key: Key
        /// The new value; nil resets it to the default.
        public var value: UInt64?

        /// Creates a change without validating the value.
        public init(_ key: Key, _ value: UInt64?) {
            self.key = key
            self.value = value
        }

        /// Parses a setting from its name and text.
        ///
        /// The text is a number, -1 for no limit, a policy name for `flush`, or empty for the default.
        /// - Throws: `invalidSetting`, which names the setting and what it takes.
        public init(name: String, value text: String) throws(RequestError) {
            guard let key = Key.allCases.first(where: { $0.name == name }) else { throw Self.unknown(name) }
            self.key = key
            if text.isEmpty { return }
            if key == .flush {
                guard let policy = FlushPolicy.allCases.first(where: { $0.name == text }) else {
                    throw .invalid(
                        .invalidSetting,
                        "flush can't be \"\(text.excerpt)\"; give sync (on disk before a record is acknowledged), "
                            + "interval (once a second) or os (when the system writes it)")
                }
                value = policy.rawValue
                return
            }
            if text == "-1", key.mayBeUnlimited {
                value = TopicSettings.unlimited
                return
            }
            // Kafka's clients also write "no limit" as the largest number that they have.
            let ceiling = key.mayBeUnlimited ? TopicSettings.unlimited : .max
            guard let number = UInt64(text).map({ min($0, ceiling) }), key.range.contains(number) else {
                let rest = key.mayBeUnlimited ? "to \(Int64.max), or -1 for no bound" : "to \(key.range.upperBound)"
                throw .invalid(
                    .invalidSetting,
                    "\(name) can't be \"\(text.excerpt)\"; give a number from \(key.range.lowerBound) \(rest)")
            }
            value = number
        }

        private static func unknown(_ name: String) -> RequestError {
            if name == "min.insync.replicas" || name == "min.insync" {
                return .invalid(
                    .invalidSetting,
                    "\(name) has no meaning here: a write with acks=quorum is acknowledged when a majority of the "
                        + "replicas has it on disk, never by fewer; leave it out")
            }
            let names = Key.allCases.map(\.name).joined(separator: ", ")
            return .invalid(
                .invalidSetting, "there is no setting \"\(name.excerpt)\"; the settings of a topic are \(names)")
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
