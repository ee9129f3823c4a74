// Strict reading of a request's JSON body, by field name and type. An unknown field is refused, never skipped: an
// ignored `ttl` would silently create a key that never expires.
import DocumentInput
import Foundation
package import FrontEndKit
import HTTPTypes
package import Hummingbird
import KeyValue
import Logging
package import NIOCore
import UserInput

/// The context of a request: its channel and its caller.
package struct HTTPRequestContext: RequestContext {
    package var coreContext: CoreRequestContextStorage
    package let channel: any Channel
    /// Set by ``HTTPRouteTable`` before a handler runs.
    package var caller = Caller.unauthenticated

    package init(source: ApplicationRequestContextSource) {
        coreContext = CoreRequestContextStorage(source: source)
        channel = source.channel
    }

    /// Counts a large answer from the store until its response is written: its records, their JSON, and the body that
    /// joins them. Call it on the channel's event loop.
    var holdAnswer: @Sendable (_ bytes: Int) -> Void {
        { [channel] bytes in
            // A closed connection has no handlers, and gets no response.
            try? channel.pipeline.syncOperations.handler(type: HTTPConnectionHandler.self).flow.holdAnswers(
                bytes: 3 * bytes)
        }
    }
}

/// The fields of a JSON object that a client sent.
package struct HTTPBody {
    /// A value may come escaped or as base64, which makes it longer.
    static let bytesMax = KeyValueLimits.valueBytesMax / 2 * 3 + KeyValueLimits.keyBytesMax
    /// The most JSON values in one body, except a transaction's. A body with more gets 413. The longest list that a
    /// route needs is that of a role's permissions.
    package static let valuesMax = 4096

    private let fields: [JSONValue.Field]
    /// A valid body, shown in error messages.
    private let example: String

    /// Reads the body of a request.
    /// - Parameters:
    ///   - known: the fields that the route knows.
    ///   - query: the parameters that the route has read; no field may repeat one. If nil, any query is refused.
    ///   - isOptional: whether an empty body counts as `{}`.
    package init(
        of request: Request, _ context: HTTPRequestContext, known: [String], example: String,
        beside query: QueryParameters? = nil, isOptional: Bool = false, valuesMax: Int = HTTPBody.valuesMax
    ) async throws {
        if query == nil { try Self.refuse(query: request.uri.query, example: example) }
        let body = try await Self.bytes(of: request, context)
        try self.init(body, known: known, example: example, beside: query, isOptional: isOptional, valuesMax: valuesMax)
    }

    /// Parses a body that has arrived whole.
    init(
        _ body: ByteBuffer, known: [String], example: String, beside query: QueryParameters?, isOptional: Bool,
        valuesMax: Int = HTTPBody.valuesMax
    ) throws(HTTPProblem) {
        let markBytes: Int
        do throws(InputError) {
            markBytes = try TextFile.markBytes(in: body.readableBytesUInt8Span)
        } catch {
            throw .badRequest("the body is not JSON (\(error)); send \(example)")
        }
        let read: Result<JSONValue, JSONFailure> = body.withUnsafeReadableBytes { bytes in
            if isOptional, bytes.isEmpty { return .success(.object([])) }
            return Result { () throws(JSONFailure) in
                try JSONReader.read(.init(rebasing: bytes[markBytes...]), valuesMax: valuesMax)
            }
        }
        let document = try read.mapError { Self.problem($0, example: example) }.get()
        try self.init(document, named: "the body", known: known, example: example)
        if let name = query?.names.first(where: { value($0) != nil }) {
            throw HTTPProblem.badRequest("'\(name)' appears twice, in the query and in the body; give it once")
        }
    }

    /// Reads a body, or an object inside it.
    init(_ document: JSONValue, named name: String, known: [String], example: String) throws(HTTPProblem) {
        guard case .object(let fields) = document else {
            throw HTTPProblem.badRequest("\(name) must be a JSON object, not \(document.kind); send \(example)")
        }
        self.fields = fields
        self.example = example
        if let unknown = fields.first(where: { !known.contains($0.name) }) {
            throw HTTPProblem.badRequest(
                "the field \(TypedValue.quoted(unknown.name)) is not known here; "
                    + NearestName.hint(unknown.name, in: known))
        }
    }

    private static func problem(_ failure: JSONFailure, example: String) -> HTTPProblem {
        let reason = "the body \(failure.verdict) (\(failure))"
        guard failure.kind == .size else { return .badRequest("\(reason); send \(example)") }
        return HTTPProblem(.contentTooLarge, code: "tooLarge", "\(reason); send less")
    }

    static func refuse(query: String?, example: String) throws(HTTPProblem) {
        if query?.isEmpty == false {
            throw .badRequest("this request takes no query; leave it out and send \(example)")
        }
    }

    /// Refuses a body with fields, and a query unless the route has read it. Check permissions again afterwards: they
    /// may have been revoked while the body arrived.
    static func refuseInput(
        of request: Request, _ context: HTTPRequestContext, beside query: QueryParameters? = nil
    ) async throws {
        _ = try await HTTPBody(of: request, context, known: [], example: "no body", beside: query, isOptional: true)
    }

    /// Refuses a GET that has fields in a body. Without them it would read all keys instead of those that they name.
    static func refuseBody(ofRead request: Request, _ context: HTTPRequestContext) async throws {
        guard request.headers.contains(.contentLength) || request.headers.contains(.transferEncoding) else { return }
        try await refuseInput(of: request, context, beside: QueryParameters(nil))
    }

    /// Receives the body, and counts it against the rates.
    static func bytes(of request: Request, _ context: HTTPRequestContext) async throws -> ByteBuffer {
        let tooLong = HTTPProblem(
            status: .contentTooLarge,
            message: "the body is longer than \(bytesMax) bytes; a value has at most \(KeyValueLimits.valueBytesMax)")
        // A length that overflows `Int` is too long. A non-numeric length was already refused with the head.
        if let length = request.headers[.contentLength], Int(length) ?? .max > bytesMax { throw tooLong }
        if request.headers[.expect] != nil {
            context.channel.triggerUserOutboundEvent(HTTPBodyWanted(), promise: nil)
        }
        do {
            let body = try await request.body.collect(upTo: bytesMax)
            context.caller.count(bytes: body.readableBytes)
            return body
        } catch is NIOTooManyBytesError {
            throw tooLong
        }
    }

    private func value(_ name: String) -> JSONValue? {
        // Many clients write null for what they leave out.
        fields.first { $0.name == name && $0.value != .null }?.value
    }

    private func wrong(_ name: String, _ value: JSONValue, expected: String) -> HTTPProblem {
        .badRequest("the field '\(name)' must be \(expected), not \(value.kind); send \(example)")
    }

    /// Returns a string field as UTF-8; nil if it is absent.
    func text(_ name: String) throws(HTTPProblem) -> [UInt8]? {
        guard let value = value(name) else { return nil }
        guard case .string(let bytes) = value else { throw wrong(name, value, expected: "a string") }
        return bytes
    }

    /// Returns a string field; nil if it is absent.
    func word(_ name: String) throws(HTTPProblem) -> String? {
        try text(name).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns a field that is true or false; nil if it is absent.
    func boolean(_ name: String) throws(HTTPProblem) -> Bool? {
        guard let value = value(name) else { return nil }
        guard case .bool(let isSet) = value else { throw wrong(name, value, expected: "true or false") }
        return isSet
    }

    /// Returns an array of strings; nil if it is absent.
    func words(_ name: String) throws(HTTPProblem) -> [String]? {
        guard let value = value(name) else { return nil }
        guard case .array(let items) = value else { throw wrong(name, value, expected: "an array of strings") }
        var words: [String] = []
        for item in items {
            guard case .string(let bytes) = item else { throw wrong(name, item, expected: "made of strings") }
            words.append(String(decoding: bytes, as: UTF8.self))
        }
        return words
    }

    /// Returns the elements of an array; none if it is absent.
    func elements(_ name: String) throws(HTTPProblem) -> [JSONValue] {
        guard let value = value(name) else { return [] }
        guard case .array(let items) = value else { throw wrong(name, value, expected: "an array") }
        return items
    }

    /// Returns a string, a number, true or false as text; nil if the field is absent.
    func scalar(_ name: String) throws(HTTPProblem) -> String? {
        guard let value = value(name) else { return nil }
        switch value {
        case .string(let bytes): return String(decoding: bytes, as: UTF8.self)
        case .number(let digits): return digits
        case .bool(let isSet): return "\(isSet)"
        case .null, .array, .object: throw wrong(name, value, expected: "a single value")
        }
    }

    package func required(_ name: String) throws(HTTPProblem) -> String {
        guard let word = try word(name) else { throw missing(name) }
        return word
    }

    func missing(_ name: String) -> HTTPProblem {
        .badRequest("the field '\(name)' is missing; send \(example)")
    }

    /// A whole number; nil when there is none.
    package func number<Number: FixedWidthInteger>(_ name: String, _ type: Number.Type = UInt64.self)
        throws(HTTPProblem)
        -> Number?
    {
        guard let value = value(name) else { return nil }
        guard case .number(let digits) = value, let number = Number(digits) else {
            throw wrong(name, value, expected: "a number from \(Number.min) to \(Number.max)")
        }
        return number
    }

    /// Returns the bytes of the text field `name`, or of the base64 field `name` + `Base64`.
    func bytes(_ name: String) throws(HTTPProblem) -> [UInt8]? {
        let encoded = name + "Base64"
        switch (try text(name), try text(encoded)) {
        case (_?, _?): throw .badRequest("give '\(name)' or '\(encoded)', not both")
        case (let text?, nil): return text
        case (nil, let text?):
            guard let bytes = Base64.decoded(text) else { throw .badRequest("'\(encoded)' is not base64") }
            return bytes
        case (nil, nil): return nil
        }
    }
}
