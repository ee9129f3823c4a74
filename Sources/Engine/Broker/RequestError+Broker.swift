// What can be wrong with a request to the log broker.
package import Cluster

extension RequestError.Invalid {
    /// There is no such topic, or no such partition of it.
    package static let unknownTopic = Self(rawValue: 19)
    /// The topic name is malformed or reserved.
    package static let invalidTopicName = Self(rawValue: 20)
    /// A topic with this name already exists.
    package static let topicExists = Self(rawValue: 21)
    /// The number of partitions is out of range.
    package static let invalidPartitions = Self(rawValue: 22)
    /// The batch exceeds the broker's or the topic's size limit.
    package static let batchTooLarge = Self(rawValue: 24)
    /// The offset is below the log start offset or above the high watermark.
    package static let offsetOutOfRange = Self(rawValue: 25)
    /// The batch arrived intact but is invalid, for example because its records contradict its header.
    package static let invalidRecord = Self(rawValue: 31)
    /// The request exceeds the cluster's partition limit or a node's file descriptor budget.
    package static let tooManyPartitions = Self(rawValue: 32)
    /// More replicas than there are voters, or none.
    package static let invalidReplicationFactor = Self(rawValue: 33)
    /// A topic has no such setting, or it can't have that value.
    package static let invalidSetting = Self(rawValue: 34)
    /// Another instance of an idempotent producer has begun since; this one must stop.
    package static let staleProducerEpoch = Self(rawValue: 35)
    /// An idempotent producer's batch leaves a gap in its sequence numbers.
    package static let outOfOrderSequence = Self(rawValue: 36)
    /// An idempotent producer's batch is in the log already, and too old to tell where.
    package static let duplicateSequence = Self(rawValue: 37)
    /// A change of the access table names a user, a role or a token that does not exist.
    package static let accessNotFound = Self(rawValue: 39)
    /// The access table does not allow a change: a name is taken, for example.
    package static let accessConflict = Self(rawValue: 40)
    /// The topic's `cleanup.policy` does not allow records to be deleted.
    package static let compactedTopic: Self = Self(rawValue: 41)
    /// A batch is outside its producer's transaction: none is open, or the partition was not added to it.
    package static let outsideTransaction: Self = Self(rawValue: 42)
    /// A partition has as many open transactions as it may have.
    package static let tooManyTransactions: Self = Self(rawValue: 43)
    /// A record's time is further from the leader's clock than its topic allows.
    package static let invalidTimestamp: Self = Self(rawValue: 45)
    /// An evicted producer's batch may have been written before, and the log no longer tells.
    package static let forgottenProducer: Self = Self(rawValue: 51)
}
