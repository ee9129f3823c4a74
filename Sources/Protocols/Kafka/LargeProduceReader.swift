// Reads a large Produce request while it arrives. Each batch goes straight into an array of its size, so the node never
// holds the whole frame. Batches that don't fit the memory limit are skipped, so that the request can still be
// answered.
package import NIOCore

/// Reads one request, starting after its length field.
package struct LargeProduceReader {
    /// The records of one partition.
    package struct Batch: Sendable {
        /// The size of the records, as the request declares it.
        package let byteCount: Int
        /// All bytes of the records, or only the first bytes if the batch is skipped.
        package fileprivate(set) var bytes: [UInt8] = []

        package var isSkipped: Bool { bytes.count < byteCount }
    }

    /// The part of the request that comes next.
    private enum Step {
        case header, topic, partition
        /// The bytes that are still to keep, and those to skip after them.
        case records(kept: Int, skipped: Int)
        case partitionTags, topicTags
        /// Tagged fields, and whatever follows them.
        case rest
    }

    /// What is kept of a skipped batch: the header, which names its producer.
    private static let headBytes: Int = 61
    /// The most bytes of fields between two batches. The node closes a connection that sends more.
    private static let fieldBytesMax: Int = 128 * 1024
    /// The most bytes of a request outside its batches. The node closes a connection that sends more.
    private static let allFieldBytesMax: Int = 8 * 1024 * 1024

    /// In the request's order.
    package private(set) var batches: [Batch] = []
    private var header: KafkaRequestHeader?
    /// The request as far as it was read, without the records of its partitions.
    private var request: ProduceRequest = ProduceRequest()
    private var step: Step = .header
    private var unreadBytes: Int
    private var (topicsLeft, partitionsLeft): (Int, Int) = (0, 0)
    private var (fieldBytes, keptBytes): (Int, Int) = (0, 0)
    private let keptBytesMax: Int
    private let batchBytesMax: Int

    /// - Parameters:
    ///   - keptBytesMax: the memory limit for all batches together.
    ///   - batchBytesMax: a larger batch is skipped, and leaves that memory to the others.
    package init(length: Int, keptBytesMax: Int, batchBytesMax: Int) {
        (unreadBytes, self.keptBytesMax, self.batchBytesMax) = (length, keptBytesMax, batchBytesMax)
    }

    /// The bytes that have arrived and are kept.
    package var heldBytes: Int { fieldBytes + keptBytes }

    /// Consumes the bytes that belong to the request, as far as they can be read.
    /// - Returns: once it is complete, a whole frame with the request in which each partition's records are empty.
    package mutating func read(from input: inout ByteBuffer) throws(KafkaCodingError) -> ByteBuffer? {
        while true {
            switch step {
            case .records(let kept, let skipped):
                let keeping = min(kept, input.readableBytes)
                // Unsafe: the bytes are copied during the call.
                input.withUnsafeReadableBytes { batches[batches.count - 1].bytes += $0.prefix(keeping) }
                keptBytes += keeping
                let skipping = min(skipped, input.readableBytes - keeping)
                consume(keeping + skipping, of: &input)
                step = .records(kept: kept - keeping, skipped: skipped - skipping)
                guard keeping + skipping == kept + skipped else { return nil }
                step = .partitionTags
            case .rest:
                consume(min(unreadBytes, input.readableBytes), of: &input)
                guard unreadBytes == 0, let header else { return nil }
                return try KafkaFrame.request(
                    request, version: header.version, correlationID: header.correlationID, clientID: header.clientID)
            default: guard try readFields(from: &input) else { return nil }
            }
        }
    }

    private mutating func consume(_ count: Int, of input: inout ByteBuffer) {
        input.moveReaderIndex(forwardBy: count)
        unreadBytes -= count
    }

    /// Returns false if more must arrive first.
    private mutating func readFields(from input: inout ByteBuffer) throws(KafkaCodingError) -> Bool {
        let count = min(input.readableBytes, unreadBytes, Self.fieldBytesMax)
        guard let fields = input.getSlice(at: input.readerIndex, length: count) else { return false }
        do throws(KafkaCodingError) {
            let used = try readStep(from: fields)
            consume(used, of: &input)
            fieldBytes += used
        } catch {
            guard error == .truncated, count < min(unreadBytes, Self.fieldBytesMax) else { throw error }
            return false
        }
        guard fieldBytes <= Self.allFieldBytesMax else { throw .invalidLength }
        guard request.topics.count + batches.count <= KafkaFrame.requestElementsMax else { throw .tooManyElements }
        return true
    }

    /// Reads the fields of one step, and returns their bytes. A step that fails can be repeated.
    private mutating func readStep(from fields: ByteBuffer) throws(KafkaCodingError) -> Int {
        var rest = fields
        if case .header = step { header = try KafkaRequestHeader(reading: &rest) }
        guard let version = header?.version, ProduceRequest.versions.contains(version) else {
            throw .unsupportedVersion
        }
        var coder = KafkaCoder(
            .read, rest, version: version, isFlexible: version >= ProduceRequest.firstFlexibleVersion,
            elementsMax: KafkaFrame.requestElementsMax)
        switch step {
        case .header:
            coder.taggedFields()
            coder.field(&request.transactionalID, from: 3)
            coder.field(&request.acks)
            coder.field(&request.timeoutMs)
            topicsLeft = try coder.lengthAhead(atMost: unreadBytes)
            step = topicsLeft > 0 ? .topic : .rest
        case .topic:
            var topic = ProduceRequest.Topic()
            coder.field(&topic.name)
            partitionsLeft = try coder.lengthAhead(atMost: unreadBytes)
            request.topics.append(topic)
            topicsLeft -= 1
            step = partitionsLeft > 0 ? .partition : .topicTags
        case .partition:
            var partition = ProduceRequest.Partition()
            coder.field(&partition.index)
            let count = try coder.lengthAhead(atMost: unreadBytes)
            guard count <= unreadBytes - (fields.readableBytes - coder.buffer.readableBytes) else {
                throw .invalidLength
            }
            request.topics[request.topics.count - 1].partitions.append(partition)
            partitionsLeft -= 1
            beginBatch(of: count)
        case .partitionTags, .topicTags:
            coder.taggedFields()
            if let error = coder.error { throw error }
            if case .partitionTags = step {
                step = partitionsLeft > 0 ? .partition : .topicTags
            } else {
                step = topicsLeft > 0 ? .topic : .rest
            }
        case .records, .rest: assertionFailure("these steps have no fields")
        }
        return fields.readableBytes - coder.buffer.readableBytes
    }

    private mutating func beginBatch(of count: Int) {
        let kept = count <= min(batchBytesMax, keptBytesMax - keptBytes) ? count : min(count, Self.headBytes)
        batches.append(Batch(byteCount: count))
        batches[batches.count - 1].bytes.reserveCapacity(kept)
        step = .records(kept: kept, skipped: count - kept)
    }
}
