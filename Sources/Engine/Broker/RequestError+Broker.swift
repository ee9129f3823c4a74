// What can be wrong with a request to the log broker.
public import Cluster

extension RequestError.Invalid {
    /// There is no such topic, or no such partition of it.
    public static let unknownTopic = Self(rawValue: 19)
    public static let invalidTopicName = Self(rawValue: 20)
    public static let topicExists = Self(rawValue: 21)
    public static let invalidPartitions = Self(rawValue: 22)
    public static let batchTooLarge = Self(rawValue: 24)
    public static let offsetOutOfRange = Self(rawValue: 25)
    /// A batch that came as it was sent, and can't be stored: its records contradict its header, for example.
    public static let invalidRecord = Self(rawValue: 31)
    /// The cluster holds as many partitions as its nodes have descriptors for.
    public static let tooManyPartitions = Self(rawValue: 32)
    /// More replicas than there are voters, or none.
    public static let invalidReplicationFactor = Self(rawValue: 33)
    /// A topic has no such setting, or it can't have that value.
    public static let invalidSetting = Self(rawValue: 34)
    /// Another instance of an idempotent producer has begun since; this one must stop.
    public static let staleProducerEpoch = Self(rawValue: 35)
    /// An idempotent producer's batch came before one that it wrote earlier.
    public static let outOfOrderSequence = Self(rawValue: 36)
    /// An idempotent producer's batch is in the log already, and too old to tell where.
    public static let duplicateSequence = Self(rawValue: 37)
    /// A change of the access table names a user, a role or a token that does not exist.
    public static let accessNotFound = Self(rawValue: 39)
    /// The access table does not allow a change: a name is taken, for example.
    public static let accessConflict = Self(rawValue: 40)
}
