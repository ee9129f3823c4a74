// What Kafka's consumers put into the opaque bytes of a classic group (ConsumerProtocolSubscription and
// ConsumerProtocolAssignment). Only descriptions and permissions use it; a rebalance must never depend on it. Every
// version begins with the same fields, in big-endian order, so later fields are not read.
import Base

/// Reads and writes the subscriptions and assignments of Kafka's consumers.
package enum ConsumerProtocol {
    /// The protocol type of the groups that use this format.
    package static let type: String = "consumer"
    /// The most topics that are read from a subscription; further ones are not shown. No cluster has more topics.
    static let topicsMax: UInt32 = 10_000

    /// The partitions of one topic that a member reads.
    package struct Partitions: Hashable, Sendable {
        package let topic: String
        package let numbers: [UInt32]

        package init(topic: String, numbers: [UInt32]) { (self.topic, self.numbers) = (topic, numbers) }
    }

    /// The topics of a subscription; empty if the bytes are not a subscription.
    package static func topics(inSubscription bytes: [UInt8]) -> [String] {
        var reader = ByteReader(bytes[...])
        guard reader.read(Int16.self) != nil else { return [] }
        return reader.array(max: topicsMax) { $0.name() } ?? []
    }

    /// The partitions of an assignment; empty if the bytes are not an assignment.
    package static func partitions(inAssignment bytes: [UInt8]) -> [Partitions] {
        var reader = ByteReader(bytes[...])
        guard reader.read(Int16.self) != nil else { return [] }
        let topics = reader.array { (reader: inout ByteReader) -> Partitions? in
            guard let topic = reader.name(),
                let numbers: [UInt32] = reader.array({ $0.read(UInt32.self)?.byteSwapped })
            else { return nil }
            return Partitions(topic: topic, numbers: numbers)
        }
        return topics ?? []
    }

    /// Encodes a subscription in version 0, without user data.
    package static func subscription(to topics: [String]) -> [UInt8] {
        encoded(topics) { (writer: inout ByteWriter, topic: String) in writer.write(name: topic) }
    }

    /// Encodes an assignment in version 0, without user data.
    package static func assignment(of topics: [Partitions]) -> [UInt8] {
        encoded(topics) { (writer: inout ByteWriter, topic: Partitions) in
            writer.write(name: topic.topic)
            writer.write(UInt32(clamping: topic.numbers.count).byteSwapped)
            for number in topic.numbers { writer.write(number.byteSwapped) }
        }
    }

    private static func encoded<Topic>(_ topics: [Topic], _ write: (inout ByteWriter, Topic) -> Void) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(Int16(0))
        writer.write(UInt32(clamping: topics.count).byteSwapped)
        for topic in topics { write(&writer, topic) }
        writer.write(Int32(-1))
        return writer.bytes
    }
}

extension ClassicJoin {
    /// The topics that a consumer subscribes to in any of its protocols, sorted. Protocols that the default limits
    /// refuse are not read.
    package var subscribedTopics: [String] {
        guard protocolType == ConsumerProtocol.type else { return [] }
        let limits = GroupLimits()
        let offers = protocols.prefix(limits.classicProtocolsMax).filter {
            $0.metadata.count <= limits.classicMetadataBytesMax
        }
        return Set(offers.flatMap { ConsumerProtocol.topics(inSubscription: $0.metadata) }).sorted()
    }
}

extension ByteReader {
    /// Each element takes at least one byte, so a false count ends with the input.
    fileprivate mutating func array<Element>(
        max limit: UInt32 = .max, _ element: (inout ByteReader) -> Element?
    ) -> [Element]? {
        guard let count = read(UInt32.self)?.byteSwapped else { return nil }
        var elements: [Element] = []
        for _ in 0..<Swift.min(count, limit) {
            guard let next = element(&self) else { return nil }
            elements.append(next)
        }
        return elements
    }

    /// No topic's name is empty, or has more than 255 bytes.
    fileprivate mutating func name() -> String? {
        guard let length = read(UInt16.self)?.byteSwapped, (1...255).contains(length), rest.count >= length
        else { return nil }
        let bytes = rest.prefix(Int(length))
        self = ByteReader(rest.dropFirst(Int(length)))
        return String(validating: bytes, as: UTF8.self)
    }
}

extension ByteWriter {
    fileprivate mutating func write(name: String) {
        let length = UInt16(clamping: name.utf8.count)
        write(length.byteSwapped)
        for byte in name.utf8.prefix(Int(length)) { write(byte) }
    }
}
