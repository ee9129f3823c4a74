// Most messages group their partitions by topic, in one of these two ways. Produce and Fetch have their own structures,
// which are ``KafkaHotStructure``s.

/// A topic's name, and a structure for each of some of its partitions.
package struct KafkaTopic<Partition: KafkaStructure>: KafkaStructure {
    package var name: String = ""
    package var partitions: [Partition] = []

    package init() {}

    package init(name: String, partitions: [Partition]) {
        (self.name, self.partitions) = (name, partitions)
    }

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&name)
        coder.field(&partitions)
    }
}

/// A topic's name, and the indexes of some of its partitions.
package struct KafkaTopicIndexes: KafkaStructure {
    package var name: String = ""
    package var partitions: [Int32] = []

    package init() {}

    package init(name: String, partitions: [Int32]) {
        (self.name, self.partitions) = (name, partitions)
    }

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&name)
        coder.field(&partitions)
    }
}
