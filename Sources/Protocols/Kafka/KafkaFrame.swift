// Frames and their headers. A frame is a length of four bytes, a header and a body. The functions that write return a
// whole frame; those that read take what follows the length.
package import NIOCore

/// What precedes the body of a request.
package struct KafkaRequestHeader: Hashable, Sendable {
    /// The raw value of a ``KafkaAPIKey``, or the key of an API that this module does not know.
    package var key: Int16 = 0
    package var version: Int16 = 0
    package var correlationID: Int32 = 0
    package var clientID: String = ""

    /// Reads the header up to its tagged fields. Only the API knows whether it has those.
    package init(reading frame: inout ByteBuffer) throws(KafkaCodingError) {
        guard let (key, version, id, length) = frame.readMultipleIntegers(as: (Int16, Int16, Int32, Int16).self),
            let clientID: String = frame.readString(length: max(Int(length), 0))
        else { throw .truncated }
        (self.key, self.version, self.correlationID, self.clientID) = (key, version, id, clientID)
    }
}

/// Reads and writes whole messages.
package enum KafkaFrame {
    /// The bytes of a frame's length.
    package static let lengthBytes: Int = 4
    /// The most elements in all arrays of one request. The node closes a connection that sends more.
    package static let requestElementsMax: Int = 100_000
    /// The most elements in all arrays of one response. LoadGen closes a connection that receives more.
    package static let responseElementsMax: Int = 1_000_000

    /// Reads a request from what follows its ``KafkaRequestHeader``. Like Kafka, it ignores bytes after the last field.
    package static func readRequest<Request: KafkaRequest>(
        _: Request.Type, version: Int16, from rest: ByteBuffer
    ) throws(KafkaCodingError) -> Request {
        var request = Request()
        try read(&request, Request.self, version, rest, hasHeaderTags: true, elementsMax: requestElementsMax)
        return request
    }

    /// Reads a Produce request in the place of an earlier one, whose arrays it reuses.
    package static func readRequest(
        into request: inout ProduceRequest, version: Int16, from rest: ByteBuffer
    ) throws(KafkaCodingError) {
        // No other field is missing in any version.
        request.transactionalID = nil
        try read(&request, ProduceRequest.self, version, rest, hasHeaderTags: true, elementsMax: requestElementsMax)
    }

    /// Reads the response to a request from what follows its correlation id.
    package static func readResponse<Request: KafkaRequest>(
        to _: Request.Type, version: Int16, from rest: ByteBuffer
    ) throws(KafkaCodingError) -> Request.Response {
        var response = Request.Response()
        try read(
            &response, Request.self, version, rest, hasHeaderTags: Request.hasResponseHeaderTags,
            elementsMax: responseElementsMax)
        return response
    }

    package static func request<Request: KafkaRequest>(
        _ request: Request, version: Int16, correlationID: Int32, clientID: String
    ) throws(KafkaCodingError) -> ByteBuffer {
        guard let length = Int16(exactly: clientID.utf8.count) else { throw .invalidLength }
        var (request, frame) = (request, ByteBuffer())
        try write(&request, Request.self, version, into: &frame, hasHeaderTags: true, headerBytes: 10 + Int(length)) {
            $0.writeMultipleIntegers(Request.key.rawValue, version, correlationID, length)
            $0.writeString(clientID)
        }
        return frame
    }

    /// - Parameter noteCodes: learns of the response's error codes, if it has any.
    package static func response<Request: KafkaRequest>(
        _ response: Request.Response, to _: Request.Type, version: Int16, correlationID: Int32,
        noteCodes: ([KafkaCoder.WrittenCode]) -> Void = { _ in }
    ) throws(KafkaCodingError) -> ByteBuffer {
        var (response, frame) = (response, ByteBuffer())
        try write(&response, to: Request.self, version, correlationID, into: &frame, leavesGaps: false, noteCodes)
        return frame
    }

    /// Writes the response to a Produce request in the place of an earlier frame, whose memory it reuses.
    package static func writeResponse(
        _ response: inout ProduceResponse, version: Int16, correlationID: Int32, into frame: inout ByteBuffer,
        noteCodes: ([KafkaCoder.WrittenCode]) -> Void = { _ in }
    ) throws(KafkaCodingError) {
        try write(
            &response, to: ProduceRequest.self, version, correlationID, into: &frame, leavesGaps: false, noteCodes)
    }

    /// Writes a response without the content of its fields of bytes. The frame's length includes that content.
    /// - Returns: also the place in the frame of each such field that is not empty.
    package static func responseWithGaps<Request: KafkaRequest>(
        _ response: Request.Response, to _: Request.Type, version: Int16, correlationID: Int32,
        noteCodes: ([KafkaCoder.WrittenCode]) -> Void = { _ in }
    ) throws(KafkaCodingError) -> (frame: ByteBuffer, gaps: [Int]) {
        var (response, frame) = (response, ByteBuffer())
        let gaps = try write(
            &response, to: Request.self, version, correlationID, into: &frame, leavesGaps: true, noteCodes)
        return (frame, gaps)
    }

    private static func read<Request: KafkaRequest>(
        _ body: inout some KafkaStructure, _: Request.Type, _ version: Int16, _ rest: ByteBuffer, hasHeaderTags: Bool,
        elementsMax: Int
    ) throws(KafkaCodingError) {
        guard Request.versions.contains(version) else { throw .unsupportedVersion }
        var coder = KafkaCoder(
            .read, rest, version: version, isFlexible: version >= Request.firstFlexibleVersion, elementsMax: elementsMax
        )
        try coder.message(&body, hasHeaderTags: hasHeaderTags)
    }

    @discardableResult
    private static func write<Request: KafkaRequest>(
        _ response: inout Request.Response, to _: Request.Type, _ version: Int16, _ correlationID: Int32,
        into frame: inout ByteBuffer, leavesGaps: Bool, _ noteCodes: ([KafkaCoder.WrittenCode]) -> Void
    ) throws(KafkaCodingError) -> [Int] {
        try write(
            &response, Request.self, version, into: &frame, hasHeaderTags: Request.hasResponseHeaderTags,
            headerBytes: 4, leavesGaps: leavesGaps, header: { $0.writeInteger(correlationID) }, noteCodes: noteCodes)
    }

    /// For a new buffer it measures first, so that the buffer never grows and record batches are not copied again.
    /// - Returns: the gaps.
    @discardableResult
    private static func write<Request: KafkaRequest>(
        _ body: inout some KafkaStructure, _: Request.Type, _ version: Int16, into frame: inout ByteBuffer,
        hasHeaderTags: Bool, headerBytes: Int, leavesGaps: Bool = false, header: (inout ByteBuffer) -> Void,
        noteCodes: ([KafkaCoder.WrittenCode]) -> Void = { _ in }
    ) throws(KafkaCodingError) -> [Int] {
        guard Request.versions.contains(version) else { throw .unsupportedVersion }
        let isFlexible = version >= Request.firstFlexibleVersion
        if frame.capacity == 0 {
            var coder = KafkaCoder(.measure, frame, version: version, isFlexible: isFlexible, leavesGaps: leavesGaps)
            try coder.message(&body, hasHeaderTags: hasHeaderTags)
            guard headerBytes + coder.size + coder.gapBytes <= Int32.max else { throw .invalidLength }
            frame = ByteBufferAllocator().buffer(capacity: lengthBytes + headerBytes + coder.size)
        }
        frame.clear()
        frame.writeInteger(Int32(0))
        header(&frame)
        var coder = KafkaCoder(
            .write, exchange(&frame, with: ByteBuffer()), version: version, isFlexible: isFlexible,
            leavesGaps: leavesGaps)
        try coder.message(&body, hasHeaderTags: hasHeaderTags)
        swap(&frame, &coder.buffer)
        guard let length = Int32(exactly: frame.writerIndex - lengthBytes + coder.gapBytes) else {
            throw .invalidLength
        }
        frame.setInteger(length, at: 0)
        if let codes = coder.writtenCodes { noteCodes(codes) }
        return coder.gaps
    }
}

extension KafkaCoder {
    /// What follows the fixed fields of a header.
    fileprivate mutating func message(_ body: inout some KafkaStructure, hasHeaderTags: Bool) throws(KafkaCodingError) {
        if hasHeaderTags { taggedFields() }
        structure(&body)
        if let error { throw error }
    }
}

extension KafkaRequest {
    /// A client must be able to read the answer to ApiVersions before it knows any version.
    fileprivate static var hasResponseHeaderTags: Bool { key != .apiVersions }
}
