// The table of a topic's settings: each one's number, name, values and default. Every setting of Kafka's topics is
// here, because tools that copy a topic go on with the defaults after a refusal. One that only tunes Kafka's own files
// or replication is stored and described, and has no effect.
import Cluster
import SegmentedLog

extension TopicSettings {
    /// One setting; the raw value is its number in the controller's log and never changes.
    package enum Key: UInt8, CaseIterable, Hashable, Sendable {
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
        /// `flush`: the ``FlushPolicy``.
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
        /// `unclean.leader.election.enable`: no effect, because only a replica with all committed records can lead.
        case uncleanLeaderElection = 17
        /// `preallocate`: no effect.
        case preallocate = 18
        /// `remote.storage.enable`: no effect, because all records stay on the nodes.
        case remoteStorage = 19
        /// `local.retention.ms`: no effect.
        case localRetentionMilliseconds = 20
        /// `local.retention.bytes`: no effect.
        case localRetentionBytes = 21
        /// `segment.jitter.ms`: no effect.
        case segmentJitterMilliseconds = 22
        /// `message.downconversion.enable`: no effect, because batches are never converted to older formats.
        case downConversion = 23
        /// `message.timestamp.difference.max.ms`: the default of the next two.
        case timestampDifferenceMax = 24
        /// `message.timestamp.before.max.ms`: how far a record's time may be behind the leader's clock.
        case timestampBeforeMax = 25
        /// `message.timestamp.after.max.ms`: how far a record's time may be ahead of the leader's clock.
        case timestampAfterMax = 26
        /// `segment.index.bytes`: no effect.
        case segmentIndexBytes = 27
        /// `index.interval.bytes`: no effect. This and all later settings need feature level 8.
        case indexIntervalBytes = 28
        /// `file.delete.delay.ms`: no effect.
        case fileDeleteDelayMilliseconds = 29
        /// `compression.gzip.level`: no effect.
        case gzipLevel = 30
        /// `compression.lz4.level`: no effect.
        case lz4Level = 31
        /// `compression.zstd.level`: no effect.
        case zstdLevel = 32
        /// `remote.log.copy.disable`: no effect.
        case remoteCopyDisabled = 33
        /// `remote.log.delete.on.disable`: no effect.
        case remoteDeleteOnDisable = 34
        /// `leader.replication.throttled.replicas`: accepted, and not stored.
        case leaderThrottledReplicas = 35
        /// `follower.replication.throttled.replicas`: accepted, and not stored.
        case followerThrottledReplicas = 36
        /// `message.format.version`: accepted, and not stored.
        case messageFormatVersion = 37
        /// `kafka.acks.one`: what Kafka's `acks=1` waits for. This and all later settings need feature level 10.
        case kafkaAcksOne = 38
        /// `restore.time.ms`: when the topic was restored from a backup. No age counts from before this time.
        case restoreTime = 39

        /// The setting's name, such as `retention.ms`.
        package var name: String { definition.name }
    }
}

extension TopicSettings.Key {
    /// The values that a setting takes, and how they are stored.
    enum Form {
        case number(ClosedRange<UInt64>)
        /// A number from `least` on, or a negative one for no limit.
        case limit(least: UInt64)
        /// A number that may be negative, stored as its distance from the lowest.
        case signed(ClosedRange<Int64>)
        /// A number from 0 on, stored as its distance from `Int64.max`. Feature level 7 allowed only `Int64.max`.
        case distance
        /// Any text. It has no meaning outside Kafka, and is not stored.
        case dropped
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

        fileprivate static func flag(_ name: String) -> Definition {
            words(name, ["false", "true"], "give true or false")
        }

        fileprivate static func number(_ name: String, _ range: ClosedRange<UInt64>, _ fallback: UInt64) -> Definition {
            Definition(name: name, form: .number(range), fallback: "\(fallback)")
        }

        fileprivate static func signed(_ name: String, _ range: ClosedRange<Int64>, _ fallback: Int64) -> Definition {
            Definition(name: name, form: .signed(range), fallback: "\(fallback)")
        }

        fileprivate static func distance(_ name: String) -> Definition {
            Definition(name: name, form: .distance, fallback: "\(Int64.max)")
        }
    }

    private static let definitions: [Definition] = allCases.map {
        $0.makeDefinition(most: UInt64(Int64.max), mostInt: UInt64(Int32.max))
    }

    var definition: Definition { Self.definitions[Int(rawValue) - 1] }

    private func makeDefinition(most: UInt64, mostInt: UInt64) -> Definition {
        switch self {
        case .retentionMilliseconds: Definition(name: "retention.ms", form: .limit(least: 0), fallback: "-1")
        case .retentionBytes: Definition(name: "retention.bytes", form: .limit(least: 0), fallback: "-1")
        case .segmentBytes: .number("segment.bytes", 14...mostInt, UInt64(SegmentedLog.Options().segmentBytes))
        case .maxMessageBytes: .number("max.message.bytes", 0...mostInt, UInt64(BrokerLimits.batchBytesMax))
        case .segmentMilliseconds:
            Definition(
                name: "segment.ms", form: .limit(least: 1), fallback: "\(TopicSettings.segmentMillisecondsDefault)")
        case .flush:
            .words(
                "flush", FlushPolicy.allCases.map(\.name),
                "give sync (on disk before a record is acknowledged), interval (once a second) or os (when the "
                    + "system writes it)")
        case .cleanupPolicy:
            .words(
                "cleanup.policy", ["delete", "compact", "compact,delete", "delete,compact", ""],
                "give delete, compact or compact,delete")
        case .deleteRetentionMilliseconds:
            .number("delete.retention.ms", 0...most, TopicSettings.deleteRetentionMillisecondsDefault)
        case .minCompactionLagMilliseconds: .number("min.compaction.lag.ms", 0...most, 0)
        case .maxCompactionLagMilliseconds: .number("max.compaction.lag.ms", 1...most, most)
        case .minCleanableDirtyRatio: Definition(name: "min.cleanable.dirty.ratio", form: .ratio, fallback: "0.5")
        case .minInSyncReplicas: .number("min.insync.replicas", 1...mostInt, 1)
        case .timestampType:
            .words("message.timestamp.type", ["CreateTime", "LogAppendTime"], "give CreateTime or LogAppendTime")
        case .compressionType:
            .words(
                "compression.type", ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"],
                "give producer, uncompressed, gzip, snappy, lz4 or zstd")
        case .flushMessages: .number("flush.messages", 1...most, most)
        case .flushMilliseconds: .number("flush.ms", 0...most, most)
        case .timestampDifferenceMax: .distance("message.timestamp.difference.max.ms")
        case .timestampBeforeMax: .distance("message.timestamp.before.max.ms")
        case .timestampAfterMax: .distance("message.timestamp.after.max.ms")
        case .segmentIndexBytes: .number("segment.index.bytes", 4...mostInt, 10 << 20)
        case .uncleanLeaderElection: .flag("unclean.leader.election.enable")
        case .preallocate: .flag("preallocate")
        case .remoteStorage: .flag("remote.storage.enable")
        case .localRetentionMilliseconds: .signed("local.retention.ms", -2...Int64.max, -2)
        case .localRetentionBytes: .signed("local.retention.bytes", -2...Int64.max, -2)
        case .segmentJitterMilliseconds: .number("segment.jitter.ms", 0...most, 0)
        case .downConversion: .flag("message.downconversion.enable")
        case .indexIntervalBytes: .number("index.interval.bytes", 0...mostInt, 4096)
        case .fileDeleteDelayMilliseconds: .number("file.delete.delay.ms", 0...most, 60_000)
        case .gzipLevel: .signed("compression.gzip.level", -1...9, -1)
        case .lz4Level: .signed("compression.lz4.level", 1...17, 9)
        case .zstdLevel: .signed("compression.zstd.level", -131_072...22, 3)
        case .remoteCopyDisabled: .flag("remote.log.copy.disable")
        case .remoteDeleteOnDisable: .flag("remote.log.delete.on.disable")
        case .leaderThrottledReplicas:
            Definition(name: "leader.replication.throttled.replicas", form: .dropped, fallback: "")
        case .followerThrottledReplicas:
            Definition(name: "follower.replication.throttled.replicas", form: .dropped, fallback: "")
        case .messageFormatVersion: Definition(name: "message.format.version", form: .dropped, fallback: "3.0-IV1")
        case .kafkaAcksOne: .words("kafka.acks.one", ["quorum", "leader"], "give quorum or leader")
        case .restoreTime: .number("restore.time.ms", 0...most, 0)
        }
    }

    var tunesCleaning: Bool {
        (Self.deleteRetentionMilliseconds.rawValue...Self.minCleanableDirtyRatio.rawValue).contains(rawValue)
    }

    /// Whether the setting changes what Strata does.
    var hasEffect: Bool {
        rawValue < Self.uncleanLeaderElection.rawValue || rawValue >= Self.kafkaAcksOne.rawValue
            || (Self.timestampDifferenceMax.rawValue...Self.timestampAfterMax.rawValue).contains(rawValue)
    }

    /// The valid stored values.
    var range: ClosedRange<UInt64> {
        switch definition.form {
        case .number(let range): range
        case .limit(let least): least...UInt64(Int64.max)
        case .signed(let range): 0...UInt64(bitPattern: range.upperBound &- range.lowerBound)
        case .distance: 0...UInt64(Int64.max)
        case .dropped: 0...0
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
        case .signed(let range): "\(Int64(bitPattern: value) &+ range.lowerBound)"
        case .distance: "\(Int64.max - Int64(clamping: value))"
        case .dropped: definition.fallback
        case .ratio: "\(Double(bitPattern: value))"
        case .words(let words, _): value < words.count ? words[Int(value)] : words[0]
        }
    }

    /// Parses a value; nil if none is stored. As in Kafka, spaces around it and its items don't count, nor capitals in
    /// `true` and `false`.
    func value(of text: String) throws(RequestError) -> UInt64? {
        let plain = text.split(separator: ",", omittingEmptySubsequences: false)
            .map { $0.split(separator: " ").joined(separator: " ") }.joined(separator: ",")
        let value: UInt64?
        var advice = "give a number from \(range.lowerBound) to \(range.upperBound)"
        switch definition.form {
        case .number: value = UInt64(plain)
        case .limit:
            // Kafka accepts any negative size as "no limit". For a time it accepts only -1.
            let isUnlimited = plain == "-1" || self == .retentionBytes && Int64(plain) ?? 0 < 0
            value = isUnlimited ? TopicSettings.unlimited : UInt64(plain).map { min($0, range.upperBound) }
            advice += ", or -1 for no bound"
        case .signed(let range):
            value = Int64(plain).flatMap { range.contains($0) ? UInt64(bitPattern: $0 &- range.lowerBound) : nil }
            advice = "give a number from \(range.lowerBound) to \(range.upperBound)"
        case .distance: value = Int64(plain).flatMap { $0 < 0 ? nil : UInt64(Int64.max - $0) }
        case .dropped: return nil
        case .ratio: (value, advice) = (Double(plain)?.bitPattern, "give a number from 0 to 1")
        case .words(let words, let own):
            value = words.firstIndex(of: words[0] == "false" ? plain.lowercased() : plain).map { UInt64($0) }
            advice = own
        }
        guard let value, range.contains(value) else {
            throw .invalid(.invalidSetting, "\(name) can't be \"\(text.excerpt)\"; \(advice)")
        }
        return value
    }
}
