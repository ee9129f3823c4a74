// Creates one span for each traced request, with its operation, outcome and partition, if any. Without a tracer, the
// only cost must be a nil check.
import Base
import Broker
package import GRPCCore
package import HTTPTypes
package import Tracing

extension OperationMetrics {
    /// Begins the span of a request; nil when it is not traced.
    /// - Parameter caller: the client's trace context; by default, that of the current task.
    package func startSpan(
        below caller: @autoclosure () -> InstrumentationContext? = InstrumentationContext.current
    ) -> RecordedSpan? {
        guard let tracer else { return nil }
        let caller = caller() ?? .topLevel
        guard caller.trace?.isSampled ?? tracer.samplesNext() else { return nil }
        return start(caller, tracer, at: DefaultTracerClock.now)
    }

    /// Writes the span of a finished request, if it is sampled. For protocols without a trace context. Both times are
    /// on the monotonic clock.
    package func recordSpan(since begun: UInt64, _ outcome: RequestOutcome, now: UInt64) {
        guard let tracer, tracer.samplesNext() else { return }
        let end = DefaultTracerClock.now
        let start = end.nanosecondsSinceEpoch - (now - min(now, begun))
        self.start(.topLevel, tracer, at: DefaultTracerClock.Timestamp(nanosecondsSinceEpoch: start)).end(outcome)
    }

    private func start(
        _ caller: InstrumentationContext, _ tracer: TraceFile, at instant: DefaultTracerClock.Timestamp
    ) -> RecordedSpan {
        let trace = TraceContext(below: caller.trace, isSampled: true)
        let name = labels.first { $0.name == "api" }?.value ?? "request"
        let span = RecordedSpan(
            name, trace, below: caller, kind: .server, begun: instant.nanosecondsSinceEpoch, file: tracer)
        for label in labels where label.name != "api" { span.attributes["strata.\(label.name)"] = label.value }
        return span
    }
}

extension RecordedSpan {
    package func end(_ outcome: RequestOutcome) {
        attributes["strata.outcome"] = outcome.rawValue
        if outcome == .failed || outcome == .unavailable { setStatus(SpanStatus(code: .error)) }
        end()
    }

    /// Names the partition as OpenTelemetry's conventions for messaging do.
    package func name(topic: String, partition: UInt32) {
        // The topic is not validated yet. Truncate it, to keep queued spans small.
        attributes["messaging.destination.name"] = String(topic.unicodeScalars.prefix(BrokerLimits.topicNameBytesMax))
        attributes["messaging.destination.partition.id"] = "\(partition)"
    }
}

// MARK: - Extracting a client's trace context

package struct HTTPTraceExtractor: Extractor {
    package func extract(key: String, from fields: HTTPFields) -> String? {
        HTTPField.Name(key).flatMap { fields[$0] }
    }

    package init() {}
}

package struct GRPCTraceExtractor: Extractor {
    package init() {}

    package func extract(key: String, from metadata: Metadata) -> String? {
        metadata[stringValues: key].first { _ in true }
    }
}

extension TraceFile {
    /// Returns the client's trace context; nil if it sent no valid one.
    package func caller<Carrier, Extract: Extractor>(_ carrier: Carrier, _ extractor: Extract)
        -> InstrumentationContext?
    where Extract.Carrier == Carrier {
        var context = InstrumentationContext.topLevel
        extract(carrier, into: &context, using: extractor)
        return context.trace == nil ? nil : context
    }
}

/// Propagates a gRPC client's trace context to the call's handler, including the handler of a stream.
package struct TraceInterceptor: ServerInterceptor {
    package let tracer: TraceFile

    package init(tracer: TraceFile) {
        self.tracer = tracer
    }

    package func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingServerRequest<Input>, context: ServerContext,
        next:
            @Sendable (StreamingServerRequest<Input>, ServerContext) async throws -> StreamingServerResponse<
                Output
            >
    ) async throws -> StreamingServerResponse<Output> {
        guard let caller = tracer.caller(request.metadata, GRPCTraceExtractor()) else {
            return try await next(request, context)
        }
        var response = try await InstrumentationContext.withValue(caller) { try await next(request, context) }
        // A stream is served while its answers are written.
        if case .success(var contents) = response.accepted {
            let produce = contents.producer
            contents.producer = { writer in
                try await InstrumentationContext.withValue(caller) { try await produce(writer) }
            }
            response.accepted = .success(contents)
        }
        return response
    }
}
