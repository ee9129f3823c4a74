// The table of a topic's settings: each one's number, name, values and default. A setting of Kafka is here only if
// Strata keeps its meaning, so that none is accepted and ignored.
import Cluster
import SegmentedLog

extension TopicSettings {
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
        /// `cleanup.policy`: `delete`, `compact` or both. This and all later settings need feature level 7.
        case cleanupPolicy = 7
        /// `delete.retention.ms`: how long a tombstone outlives the values of its key.
        case deleteRetentionMilliseconds = 8
        /// `min.compaction.lag.ms`: the age below which a record is not cleaned.
        case minCompactionLagMilliseconds = 9
        /// `max.compaction.lag.ms`: the age at which a record makes a round of cleaning due.
        case maxCompactionLagMilliseconds = 10
        /// `min.cleanable.dirty.ratio`: the dirty share that makes a round due, as the bits of a `Double`.
        case minCleanableDirtyRatio = 11
        /// `min.insync.replicas`: how many replicas must have a record; at most a majority.
        case minInSyncReplicas = 12
        /// `message.timestamp.type`: whether records carry the time of their producer or of their leader.
        case timestampType = 13
        /// `compression.type`: the codec in which batches are stored.
        case compressionType = 14
        /// `flush.messages`: any number holds with `flush=sync`.
        case flushMessages = 15
        /// `flush.ms`: any time holds with `flush=sync`.
        case flushMilliseconds = 16
        /// `unclean.leader.election.enable`: always false.
        case uncleanLeaderElection = 17
        /// `preallocate`: always false.
        case preallocate = 18
        /// `remote.storage.enable`: always false.
        case remoteStorage = 19
        /// `local.retention.ms`: always -2, which means `retention.ms`.
        case localRetentionMilliseconds = 20
        /// `local.retention.bytes`: always -2, which means `retention.bytes`.
        case localRetentionBytes = 21
        /// `segment.jitter.ms`: always 0.
        case segmentJitterMilliseconds = 22
        /// `message.downconversion.enable`: always false.
        case downConversion = 23
        /// `message.timestamp.difference.max.ms`: always without a limit.
        case timestampDifferenceMax = 24
        /// `message.timestamp.before.max.ms`: always without a limit.
        case timestampBeforeMax = 25
        /// `message.timestamp.after.max.ms`: always without a limit.
        case timestampAfterMax = 26
        /// `segment.index.bytes`: a bound that the index of any segment keeps.
        case segmentIndexBytes = 27

        /// The setting's name, such as `retention.ms`.
        public var name: String { definition.name }
    }
}

extension TopicSettings.Key {
    /// The values that a setting takes, and how they are stored.
    enum Form {
        case number(ClosedRange<UInt64>)
        /// A positive number, or -1 for no limit.
        case limit
        /// A number from 0 to 1, stored as its bits.
        case ratio
        /// One of some words, stored as its position.
        case words([String], advice: String)
    }

    struct Definition {
        let name: String
        let form: Form
        /// The default, as text.
        let fallback: String

        /// The first word is the default.
        fileprivate static func words(_ name: String, _ words: [String], _ advice: String) -> Definition {
            Definition(name: name, form: .words(words, advice: advice), fallback: words[0])
        }

        fileprivate static func fixed(_ name: String, _ value: String, _ why: String) -> Definition {
            words(name, [value], "it is always \(value), because \(why); leave it out")
        }
    }

    private static let definitions: [Definition] = allCases.map { $0.makeDefinition(most: UInt64(Int64.max)) }

    var definition: Definition { Self.definitions[Int(rawValue) - 1] }

    private func makeDefinition(most: UInt64) -> Definition {
        switch self {
        case .retentionMilliseconds:
            Definition(name: "retention.ms", form: .limit, fallback: "\(TopicSettings.retentionMillisecondsDefault)")
        case .retentionBytes: Definition(name: "retention.bytes", form: .limit, fallback: "-1")
        case .segmentBytes:
            Definition(
                name: "segment.bytes", form: .number(64 * 1024...1 << 30),
                fallback: "\(SegmentedLog.Options().segmentBytes)")
        case .maxMessageBytes:
            Definition(
                name: "max.message.bytes", form: .number(64...UInt64(BrokerLimits.batchBytesMax)),
                fallback: "\(BrokerLimits.batchBytesMax)")
        case .segmentMilliseconds:
            Definition(name: "segment.ms", form: .limit, fallback: "\(TopicSettings.segmentMillisecondsDefault)")
        case .flush:
            .words(
                "flush", FlushPolicy.allCases.map(\.name),
                "give sync (on disk before a record is acknowledged), interval (once a second) or os (when the "
                    + "system writes it)")
        case .cleanupPolicy:
            .words(
                "cleanup.policy", ["delete", "compact", "compact,delete", "delete,compact"],
                "give delete, compact or compact,delete")
        case .deleteRetentionMilliseconds:
            Definition(
                name: "delete.retention.ms", form: .number(0...most),
                fallback: "\(TopicSettings.deleteRetentionMillisecondsDefault)")
        case .minCompactionLagMilliseconds:
            Definition(name: "min.compaction.lag.ms", form: .number(0...most), fallback: "0")
        case .maxCompactionLagMilliseconds:
            Definition(name: "max.compaction.lag.ms", form: .number(1...most), fallback: "\(most)")
        case .minCleanableDirtyRatio: Definition(name: "min.cleanable.dirty.ratio", form: .ratio, fallback: "0.5")
        case .minInSyncReplicas:
            Definition(name: "min.insync.replicas", form: .number(1...UInt64(Int32.max)), fallback: "1")
        case .timestampType:
            .words("message.timestamp.type", ["CreateTime", "LogAppendTime"], "give CreateTime or LogAppendTime")
        case .compressionType:
            .words(
                "compression.type", ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"],
                "give producer, uncompressed, gzip, snappy, lz4 or zstd")
        case .flushMessages: Definition(name: "flush.messages", form: .number(1...most), fallback: "\(most)")
        case .flushMilliseconds: Definition(name: "flush.ms", form: .number(0...most), fallback: "\(most)")
        case .segmentIndexBytes:
            Definition(name: "segment.index.bytes", form: .number(4 << 20...UInt64(Int32.max)), fallback: "10485760")
        case .uncleanLeaderElection:
            .fixed("unclean.leader.election.enable", "false", "only a replica with all committed records can lead")
        case .preallocate: .fixed("preallocate", "false", "segments grow as they are written")
        case .remoteStorage: .fixed("remote.storage.enable", "false", "Strata has no tiered storage")
        case .localRetentionMilliseconds: .fixed("local.retention.ms", "-2", "Strata has no tiered storage")
        case .localRetentionBytes: .fixed("local.retention.bytes", "-2", "Strata has no tiered storage")
        case .segmentJitterMilliseconds: .fixed("segment.jitter.ms", "0", "segments are closed without jitter")
        case .downConversion:
            .fixed("message.downconversion.enable", "false", "batches are never converted to older formats")
        case .timestampDifferenceMax:
            .fixed("message.timestamp.difference.max.ms", "\(most)", "no record is refused for its time")
        case .timestampBeforeMax:
            .fixed("message.timestamp.before.max.ms", "\(most)", "no record is refused for its time")
        case .timestampAfterMax:
            .fixed("message.timestamp.after.max.ms", "\(most)", "no record is refused for its time")
        }
    }

    var tunesCleaning: Bool {
        (Self.deleteRetentionMilliseconds.rawValue...Self.minCleanableDirtyRatio.rawValue).contains(rawValue)
    }

    var hasOneValue: Bool { range.upperBound == 0 }

    /// The valid stored values.
    var range: ClosedRange<UInt64> {
        switch definition.form {
        case .number(let range): range
        case .limit: 1...UInt64(Int64.max)
        // The bits of numbers that are not negative have the order of the numbers.
        case .ratio: 0...Double(1).bitPattern
        case .words(let words, _): 0...UInt64(words.count - 1)
        }
    }

    /// Formats a stored value for users.
    func text(_ value: UInt64) -> String {
        switch definition.form {
        case .number: "\(value)"
        case .limit: value == TopicSettings.unlimited ? "-1" : "\(value)"
        case .ratio: "\(Double(bitPattern: value))"
        case .words(let words, _): value < words.count ? words[Int(value)] : words[0]
        }
    }

    /// Parses a value. As in Kafka, spaces around it and its items don't count, nor capitals in `false`.
    func value(of text: String) throws(RequestError) -> UInt64 {
        let plain = text.split(separator: ",", omittingEmptySubsequences: false)
            .map { $0.split(separator: " ").joined(separator: " ") }.joined(separator: ",")
        let (value, advice): (UInt64?, String) =
            switch definition.form {
            case .number(let range): (UInt64(plain), "give a number from \(range.lowerBound) to \(range.upperBound)")
            case .limit:
                (
                    plain == "-1" ? TopicSettings.unlimited : UInt64(plain).map { min($0, range.upperBound) },
                    "give a number from 1 to \(Int64.max), or -1 for no bound"
                )
            case .ratio: (Double(plain)?.bitPattern, "give a number from 0 to 1")
            case .words(let words, let advice):
                (words.firstIndex(of: hasOneValue ? plain.lowercased() : plain).map { UInt64($0) }, advice)
            }
        guard let value, range.contains(value) else {
            throw .invalid(.invalidSetting, "\(name) can't be \"\(text.excerpt)\"; \(advice)")
        }
        return value
    }
}
