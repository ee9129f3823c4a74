// The trace context that clients send in the `traceparent` header (W3C Trace Context, level 1). An invalid header is
// ignored, as the standard requires: tracing must never make a request fail.
import Base
import Tracing

/// The ids of a span, as `traceparent` has them: lower case hexadecimal.
package struct TraceContext: Hashable, Sendable {
    /// The header of HTTP and the metadata of gRPC.
    package static let header = "traceparent"

    /// The trace's ID, in 32 digits.
    package let trace: String
    /// The span's ID, in 16 digits.
    package let span: String
    /// The parent's span ID; nil for a root span, and for a client's span.
    let parent: String?
    /// Whether the trace's spans are recorded.
    let isSampled: Bool

    /// Parses `00-<32 digits>-<16 digits>-<flags>`. Later versions of the standard may append fields.
    init?(header text: String) {
        let parts = text.split(separator: "-", maxSplits: 4, omittingEmptySubsequences: false)
        guard parts.count >= 4, zip(parts, [2, 32, 16, 2]).allSatisfy({ $0.utf8.count == $1 }),
            parts[..<4].allSatisfy({ $0.utf8.allSatisfy(Self.isDigit) }), parts[0] != "ff",
            parts[0] != "00" || parts.count == 4, parts[1...2].allSatisfy({ $0.contains { $0 != "0" } }),
            let flags = UInt8(parts[3], radix: 16)
        else { return nil }
        (trace, span, parent, isSampled) = (String(parts[1]), String(parts[2]), nil, flags & 1 == 1)
    }

    /// Creates a child of `parent`, or the root of a new trace.
    init(below parent: TraceContext?, isSampled: Bool) {
        trace = parent?.trace ?? Self.random() + Self.random()
        span = Self.random()
        self.parent = parent?.span
        self.isSampled = isSampled
    }

    package var header: String { "00-\(trace)-\(span)-0\(isSampled ? 1 : 0)" }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte)
    }

    /// 16 digits, not all of them zero.
    private static func random() -> String { .hex(UInt64.random(in: 1 ... .max), digits: 16) }
}

/// The context key of the current span.
private enum TracePlace: InstrumentationContextKey {
    struct Value: Sendable {
        var context: TraceContext
        /// Nil when the span is a client's.
        var file: TraceFile?
    }
}

extension InstrumentationContext {
    /// The current span, which belongs to the client or to this node.
    package var trace: TraceContext? { self[TracePlace.self]?.context }

    /// Sets the current span. `file` is where it is written; nil for a client's span.
    package mutating func enter(_ context: TraceContext, in file: TraceFile? = nil) {
        self[TracePlace.self] = TracePlace.Value(context: context, file: file)
    }

    /// Starts a child span of the current task's request; nil if the request is not traced.
    static func startPart(_ name: String) -> RecordedSpan? {
        guard TraceFile.isInUse else { return nil }
        return current?.startPart(name)
    }

    /// Starts a child of this context's span; nil if that is not traced here.
    func startPart(_ name: String) -> RecordedSpan? {
        guard let place = self[TracePlace.self], place.context.isSampled else { return nil }
        return place.file?.startSpan(name, context: self)
    }
}
