// A span and its encoding as one line of OTLP JSON (opentelemetry-proto, `ExportTraceServiceRequest`). OpenTelemetry's
// file exporter writes the same format, and its collector reads it.
import BuildInfo
import Foundation
import ServerConfig
import Synchronization
package import Tracing

/// A span that is written once it has ended. Thread-safe.
package final class RecordedSpan: Tracing.Span {
    private struct State {
        var name: String
        var attributes = SpanAttributes()
        var status: SpanStatus?
        var isEnded = false
    }

    package let context: InstrumentationContext
    private let trace: TraceContext
    private let kind: SpanKind
    /// Nanoseconds since 1970.
    private let begun: UInt64
    private let state: Mutex<State>
    private let file: TraceFile

    init(
        _ name: String, _ trace: TraceContext, below context: InstrumentationContext, kind: SpanKind, begun: UInt64,
        file: TraceFile
    ) {
        var context = context
        context.enter(trace, in: file)
        (self.context, self.trace, self.kind, self.begun, self.file) = (context, trace, kind, begun, file)
        state = Mutex(State(name: name))
    }

    package var isRecording: Bool { trace.isSampled && state.withLock { !$0.isEnded } }
    package var operationName: String {
        get { state.withLock { $0.name } }
        set { state.withLock { $0.name = newValue } }
    }
    package var attributes: SpanAttributes {
        get { state.withLock { $0.attributes } }
        set { state.withLock { $0.attributes = newValue } }
    }

    package func setStatus(_ status: SpanStatus) { state.withLock { $0.status = status } }

    /// Events and links are ignored; Strata itself creates none.
    package func addEvent(_ event: SpanEvent) {}
    package func addLink(_ link: SpanLink) {}

    package func recordError<Instant: TracerInstant>(
        _ error: any Error, attributes: SpanAttributes, at instant: @autoclosure () -> Instant
    ) {
        setStatus(SpanStatus(code: .error, message: "\(error)"))
    }

    /// Ends the span and writes it if it is sampled. Later calls are ignored.
    package func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        guard trace.isSampled else { return }
        let found = state.withLock { state -> State? in
            guard !state.isEnded else { return nil }
            state.isEnded = true
            return state
        }
        guard let last = found else { return }
        let time = max(instant().nanosecondsSinceEpoch, begun)
        file.write { [trace, kind, begun] node in
            OTLPExport(
                node: node,
                OTLPSpan(
                    traceId: trace.trace, spanId: trace.span, parentSpanId: trace.parent, name: last.name,
                    kind: OTLPSpan.number(of: kind), startTimeUnixNano: "\(begun)", endTimeUnixNano: "\(time)",
                    attributes: OTLPAttribute.list(last.attributes),
                    status: last.status.map { OTLPSpan.Status(code: $0.code == .ok ? 1 : 2, message: $0.message) }))
        }
    }
}

// MARK: - The parts of OTLP that are written, by their names in JSON

package struct OTLPExport: Codable, Sendable {
    struct Resource: Codable, Sendable { var attributes: [OTLPAttribute] }
    struct Scope: Codable, Sendable {
        var name: String
        var version: String
    }
    struct ScopeSpans: Codable, Sendable {
        var scope: Scope
        var spans: [OTLPSpan]
    }
    struct ResourceSpans: Codable, Sendable {
        var resource: Resource
        var scopeSpans: [ScopeSpans]
    }
    var resourceSpans: [ResourceSpans]

    init(node: String, _ span: OTLPSpan) {
        let resource = [("service.name", "strata"), ("service.instance.id", node)].map {
            OTLPAttribute(key: $0, value: .init(stringValue: $1))
        }
        let spans = ScopeSpans(scope: Scope(name: "strata", version: StrataVersion.number), spans: [span])
        resourceSpans = [ResourceSpans(resource: Resource(attributes: resource), scopeSpans: [spans])]
    }
}

struct OTLPAttribute: Codable, Sendable {
    /// Exactly one field is set. Integers are strings, as OTLP JSON encodes 64-bit integers.
    struct Value: Codable, Sendable {
        var stringValue: String?
        var intValue: String?
        var boolValue: Bool?
    }
    var key: String
    var value: Value

    static func list(_ attributes: SpanAttributes) -> [OTLPAttribute] {
        var list: [OTLPAttribute] = []
        attributes.forEach { key, attribute in
            let value: Value =
                switch attribute {
                case .int32(let number): Value(intValue: "\(number)")
                case .int64(let number): Value(intValue: "\(number)")
                case .bool(let flag): Value(boolValue: flag)
                case .string(let text): Value(stringValue: text)
                default: Value(stringValue: "\(attribute)")
                }
            list.append(OTLPAttribute(key: key, value: value))
        }
        return list.sorted { $0.key < $1.key }
    }
}

struct OTLPSpan: Codable, Sendable {
    struct Status: Codable, Sendable {
        var code: Int
        var message: String?
    }
    var traceId: String
    var spanId: String
    var parentSpanId: String?
    var name: String
    var kind: Int
    /// Nanoseconds since 1970.
    var startTimeUnixNano: String
    var endTimeUnixNano: String
    var attributes: [OTLPAttribute]
    var status: Status?

    static func number(of kind: SpanKind) -> Int {
        switch kind {
        case .server: 2
        case .client: 3
        case .producer: 4
        case .consumer: 5
        default: 1
        }
    }
}
