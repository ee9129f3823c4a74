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
    /// The elements of all arrays of one request.
    package static let requestElementsMax: Int = 100_000
    /// The elements of all arrays of one response.
    package static let responseElementsMax: Int = 1_000_000

    /// Reads a request from what follows its ``KafkaRequestHeader``. Like Kafka, it ignores bytes after the last field.
    @_specialize(where Request == ProduceRequest)
    package static func readRequest<Request: KafkaRequest>(
        _: Request.Type, version: Int16, from rest: ByteBuffer
    ) throws(KafkaCodingError) -> Request {
        try read(Request.self, version, rest, hasHeaderTags: true, elementsMax: requestElementsMax)
    }

    /// Reads the response to a request from what follows its correlation id.
    package static func readResponse<Request: KafkaRequest>(
        to _: Request.Type, version: Int16, from rest: ByteBuffer
    ) throws(KafkaCodingError) -> Request.Response {
        try read(
            Request.self, version, rest, hasHeaderTags: Request.hasResponseHeaderTags, elementsMax: responseElementsMax)
    }

    package static func request<Request: KafkaRequest>(
        _ request: Request, version: Int16, correlationID: Int32, clientID: String
    ) throws(KafkaCodingError) -> ByteBuffer {
        guard let length = Int16(exactly: clientID.utf8.count) else { throw .invalidLength }
        return try write(request, Request.self, version, hasHeaderTags: true, headerBytes: 10 + Int(length)) {
            $0.writeMultipleIntegers(Request.key.rawValue, version, correlationID, length)
            $0.writeString(clientID)
        }.buffer
    }

    @_specialize(where Request == ProduceRequest)
    package static func response<Request: KafkaRequest>(
        _ response: Request.Response, to _: Request.Type, version: Int16, correlationID: Int32
    ) throws(KafkaCodingError) -> ByteBuffer {
        try write(response, Request.self, version, hasHeaderTags: Request.hasResponseHeaderTags, headerBytes: 4) {
            $0.writeInteger(correlationID)
        }.buffer
    }

    /// Writes a response without the content of its fields of bytes. The frame's length includes that content.
    /// - Returns: also the place in the frame of each such field that is not empty.
    package static func responseWithGaps<Request: KafkaRequest>(
        _ response: Request.Response, to _: Request.Type, version: Int16, correlationID: Int32
    ) throws(KafkaCodingError) -> (frame: ByteBuffer, gaps: [Int]) {
        let coder = try write(
            response, Request.self, version, hasHeaderTags: Request.hasResponseHeaderTags, headerBytes: 4,
            leavesGaps: true
        ) { $0.writeInteger(correlationID) }
        return (coder.buffer, coder.gaps)
    }

    private static func read<Body: KafkaStructure, Request: KafkaRequest>(
        _: Request.Type, _ version: Int16, _ rest: ByteBuffer, hasHeaderTags: Bool, elementsMax: Int
    ) throws(KafkaCodingError) -> Body {
        guard Request.versions.contains(version) else { throw .unsupportedVersion }
        var coder = KafkaCoder(
            .read, rest, version: version, isFlexible: version >= Request.firstFlexibleVersion, elementsMax: elementsMax
        )
        var body = Body()
        if hasHeaderTags { coder.taggedFields() }
        coder.structure(&body)
        if let error = coder.error { throw error }
        return body
    }

    /// Measures first, so that the buffer never grows and record batches are not copied again.
    private static func write<Body: KafkaStructure, Request: KafkaRequest>(
        _ body: Body, _: Request.Type, _ version: Int16, hasHeaderTags: Bool, headerBytes: Int,
        leavesGaps: Bool = false, header: (inout ByteBuffer) -> Void
    ) throws(KafkaCodingError) -> KafkaCoder {
        guard Request.versions.contains(version) else { throw .unsupportedVersion }
        var body = body
        func pass(_ mode: KafkaCoder.Mode, _ buffer: consuming ByteBuffer) -> KafkaCoder {
            var coder = KafkaCoder(
                mode, buffer, version: version, isFlexible: version >= Request.firstFlexibleVersion,
                leavesGaps: leavesGaps)
            if hasHeaderTags { coder.taggedFields() }
            coder.structure(&body)
            return coder
        }
        let measured = pass(.measure, ByteBuffer())
        if let error = measured.error { throw error }
        guard let length = Int32(exactly: headerBytes + measured.size + measured.gapBytes) else { throw .invalidLength }
        var buffer = ByteBufferAllocator().buffer(capacity: lengthBytes + headerBytes + measured.size)
        buffer.writeInteger(length)
        header(&buffer)
        return pass(.write, consume buffer)
    }
}

extension KafkaRequest {
    /// A client must be able to read the answer to ApiVersions before it knows any version.
    fileprivate static var hasResponseHeaderTags: Bool { key != .apiVersions }
}
