// Metrics of client requests: counts by front end, operation and outcome, latencies, and each front end's connections
// and bytes. The front ends create their instruments once; outcome and latency cost three relaxed additions. An
// operation's series appear with its first request, so a node exposes only operations that are in use.
import Base
package import Cluster
package import Logging
import Synchronization
package import Telemetry
package import Tracing

/// A protocol that clients speak.
package enum FrontEnd: String, CaseIterable, Sendable {
    case grpc, http, resp, kafka, etcd

    /// The front end whose totals include this one's requests: etcd's API has no connections of its own.
    fileprivate var carrier: FrontEnd { self == .etcd ? .grpc : self }
}

/// How a request ended.
package enum RequestOutcome: String, CaseIterable, Sendable {
    case ok
    /// The request itself is wrong, or its client gave it up.
    case rejected
    /// Another node leads; the client was told which one if that is known.
    case redirected
    /// Nothing was done; the same request may succeed in a moment.
    case unavailable
    /// Storage failed, or nobody knows whether a write was done.
    case failed

    package init(_ error: RequestError) {
        self =
            switch error {
            case .notLeader: .redirected
            case .unavailable: .unavailable
            case .unknown, .storage: .failed
            case .invalid: .rejected
            }
    }

    package init(_ result: Result<some Any, RequestError>) {
        switch result {
        case .success: self = .ok
        case .failure(let error): self = RequestOutcome(error)
        }
    }
}

/// One operation of one front end.
package final class OperationMetrics: Sendable {
    package let labels: [PrometheusText.Label]
    private let api: String
    fileprivate let frontEnd: FrontEnd
    /// Nil if tracing is off.
    package let tracer: TraceFile?
    private let failures: FailedRequests
    private let slow: SlowOperations
    fileprivate let times = Histogram()
    private let receivedBytes = Counter()
    private let sentBytes = Counter()
    /// In the order of the outcomes' declaration.
    private let outcomes = RequestOutcome.allCases.map { _ in Counter() }

    fileprivate init(
        _ api: String, of frontEnd: FrontEnd, failures: FailedRequests, slow: SlowOperations, tracer: TraceFile?
    ) {
        labels = [("api", api), ("protocol", frontEnd.rawValue)]
        self.api = api
        self.frontEnd = frontEnd
        self.slow = slow
        self.tracer = tracer
        self.failures = failures
    }

    /// Counts requests that arrived at `begun` and were answered at `now`, both on the monotonic clock.
    package func record(
        since begun: UInt64, _ outcome: RequestOutcome, now: UInt64 = MonotonicClock.now(), count: UInt64 = 1
    ) {
        let nanoseconds = now - min(now, begun)
        times.record(nanoseconds: nanoseconds, times: count)
        if nanoseconds >= SlowOperations.thresholdNanoseconds {
            noteSlow(outcome, milliseconds: nanoseconds / 1_000_000)
        }
        let place =
            switch outcome {
            case .ok: 0
            case .rejected: 1
            case .redirected: 2
            case .unavailable: 3
            case .failed: 4
            }
        outcomes[place].increment(by: count)
    }

    /// HTTP redirects nobody: a node that does not lead answers 503.
    func outcome(of error: RequestError) -> RequestOutcome {
        let outcome = RequestOutcome(error)
        return outcome == .redirected && frontEnd == .http ? .unavailable : outcome
    }

    @inline(never)
    private func noteSlow(_ outcome: RequestOutcome, milliseconds: UInt64) {
        guard !isMonitoring else { return }
        slow.add(.init(api: api, frontEnd: frontEnd.rawValue, outcome: outcome.rawValue, milliseconds: milliseconds))
    }

    /// Probes, scrapes and the console's own requests, which the console does not show.
    fileprivate var isMonitoring: Bool { api == "Status" }

    /// Counts a request's payload bytes: keys and values over RESP, record batches over gRPC, whole bodies over HTTP.
    package func count(received: Int, sent: Int) {
        if received > 0 { receivedBytes.increment(by: UInt64(received)) }
        if sent > 0 { sentBytes.increment(by: UInt64(sent)) }
    }

    /// Writes to the log why a request could not be served; see ``FailedRequests``.
    /// - Returns: the request's ID, for the answer; nil unless `outcome` is `unavailable` or `failed`.
    package func nameFailure(_ outcome: RequestOutcome, why: @autoclosure () -> String, given: String? = nil) -> String?
    {
        guard outcome == .unavailable || outcome == .failed else { return nil }
        let request = Logger.Metadata(uniqueKeysWithValues: labels.map { ($0.name, "\($0.value)") })
        return failures.report(request, why: why(), given: given)
    }

    fileprivate func writeBytes(_ name: String, to text: inout PrometheusText) {
        for (direction, bytes) in [("received", receivedBytes), ("sent", sentBytes)] where bytes.value > 0 {
            text.sample(name, labels + [("direction", direction)], Double(bytes.value))
        }
    }

    fileprivate var unserved: UInt64 {
        zip(RequestOutcome.allCases, outcomes).reduce(0) { sum, entry in
            entry.0 == .unavailable || entry.0 == .failed ? sum + entry.1.value : sum
        }
    }

    fileprivate var isUsed: Bool { outcomes.contains { $0.value > 0 } }

    fileprivate func writeOutcomes(_ name: String, to text: inout PrometheusText) {
        for (outcome, counter) in zip(RequestOutcome.allCases, outcomes) {
            text.sample(name, labels + [("outcome", outcome.rawValue)], Double(counter.value))
        }
    }

    fileprivate func writeTimes(_ name: String, to text: inout PrometheusText) {
        text.histogram(name, labels, times)
    }
}

/// The metrics and the span of a request that a task serves. It counts once, even if several code paths end it. It
/// begins before the admission, so that a request with bad credentials counts too.
package final class RequestObservation: Sendable {
    private let operation: OperationMetrics
    private let begun = MonotonicClock.now()
    private let isOver = Atomic<Bool>(false)
    /// Nil when it is not traced.
    package let span: RecordedSpan?

    /// - Parameter caller: the client's trace context; by default, that of the current task.
    package init(_ operation: OperationMetrics, below caller: @autoclosure () -> InstrumentationContext? = .current) {
        self.operation = operation
        span = operation.startSpan(below: caller())
    }

    /// Runs a closure with this request's span as the parent of new spans.
    package func run<Value>(_ work: () async throws -> Value) async rethrows -> Value {
        guard let span else { return try await work() }
        return try await InstrumentationContext.withValue(span.context, operation: work)
    }

    /// Records the outcome. Later calls are ignored.
    package func end(_ outcome: RequestOutcome) {
        guard !isOver.exchange(true, ordering: .relaxed) else { return }
        operation.record(since: begun, outcome)
        span?.end(outcome)
    }
}

/// The sockets of one front end.
package struct ConnectionMetrics: Sendable {
    let opened = Counter()
    package let closed = Counter()
    let receivedBytes = Counter()
    let sentBytes = Counter()

    package init() {}

    /// The connections that were accepted since the start.
    package var openedCount: UInt64 { opened.value }
}

/// The sums of one front end since the start.
package struct FrontEndTotals: Encodable, Hashable, Sendable {
    package let frontEnd: String
    /// Requests that took at most each of `Histogram.bounds`, then all requests.
    package let counts: [UInt64]
    package let unserved, connections, receivedBytes, sentBytes: UInt64

    package init(
        frontEnd: String, counts: [UInt64], unserved: UInt64, connections: UInt64, receivedBytes: UInt64,
        sentBytes: UInt64
    ) {
        (self.frontEnd, self.counts, self.unserved) = (frontEnd, counts, unserved)
        (self.connections, self.receivedBytes, self.sentBytes) = (connections, receivedBytes, sentBytes)
    }
}

/// The sums of one node's front ends at one moment.
package struct NodeTraffic: Encodable, Hashable, Sendable {
    /// Random for each start of the node. Only the totals of one run may be subtracted from each other.
    package let run: UInt32
    /// Since the start, on the node's monotonic clock.
    package let elapsedMilliseconds: UInt64
    package let frontEnds: [FrontEndTotals]

    package init(run: UInt32, elapsedMilliseconds: UInt64, frontEnds: [FrontEndTotals]) {
        (self.run, self.elapsedMilliseconds, self.frontEnds) = (run, elapsedMilliseconds, frontEnds)
    }
}

/// The request and connection metrics of all front ends.
package final class RequestMetrics: Sendable {
    package let grpc = ConnectionMetrics()
    package let http = ConnectionMetrics()
    package let resp = ConnectionMetrics()
    package let kafka: ConnectionMetrics = ConnectionMetrics()
    package let slow = SlowOperations()
    package let stages: WriteStageMetrics = WriteStageMetrics()
    private let failures: FailedRequests
    /// Nil if tracing is off.
    package let tracer: TraceFile?
    private let operations = Mutex<[OperationMetrics]>([])
    private let run: UInt32 = .random(in: .min ... .max)
    private let begun: UInt64 = MonotonicClock.now()

    /// `logger` receives the reasons why requests failed.
    package init(logger: Logger? = nil, tracer: TraceFile? = nil) {
        self.tracer = tracer
        failures = FailedRequests(logger: logger)
    }

    /// Creates an operation's instruments, which the caller keeps. All front ends use the same `api` name for it.
    package func operation(_ api: String, of frontEnd: FrontEnd) -> OperationMetrics {
        let operation = OperationMetrics(api, of: frontEnd, failures: failures, slow: slow, tracer: tracer)
        operations.withLock { $0.append(operation) }
        return operation
    }

    /// The number of unserved requests since the start, keyed like `Put over http`.
    package var unserved: [String: UInt64] {
        let counts = operations.withLock { $0 }.map { operation in
            (operation.labels.map(\.value).joined(separator: " over "), operation.unserved)
        }
        return Dictionary(counts, uniquingKeysWith: +)
    }

    /// The totals of each front end. Request counts exclude monitoring; bytes and connections include it.
    package var totals: [FrontEndTotals] {
        let all = operations.withLock { $0 }
        return [(FrontEnd.grpc, grpc), (.http, http), (.resp, resp), (.kafka, kafka)].map { frontEnd, sockets in
            var counts = [UInt64](repeating: 0, count: Histogram.bounds.count + 1)
            var unserved: UInt64 = 0
            for operation in all where operation.frontEnd.carrier == frontEnd && !operation.isMonitoring {
                for (bucket, count) in operation.times.cumulative.enumerated() { counts[bucket] += count }
                unserved += operation.unserved
            }
            let closed = sockets.closed.value
            return FrontEndTotals(
                frontEnd: frontEnd.rawValue, counts: counts, unserved: unserved,
                connections: max(sockets.opened.value, closed) - closed, receivedBytes: sockets.receivedBytes.value,
                sentBytes: sockets.sentBytes.value)
        }
    }

    /// The totals, with what a reader on another node needs to make rates of them.
    package var traffic: NodeTraffic {
        NodeTraffic(run: run, elapsedMilliseconds: (MonotonicClock.now() &- begun) / 1_000_000, frontEnds: totals)
    }

    package func write(to text: inout PrometheusText) {
        let used = operations.withLock { $0 }.filter(\.isUsed)
        if !used.isEmpty {
            text.family("strata_requests_total", .counter, "Requests of clients that were answered, by outcome.")
            for operation in used { operation.writeOutcomes("strata_requests_total", to: &text) }
            text.family(
                "strata_request_seconds", .histogram,
                "Time until a client's request was answered, or a stream of records began.")
            for operation in used { operation.writeTimes("strata_request_seconds", to: &text) }
            text.family(
                "strata_request_bytes_total", .counter, "Bytes of keys, values and records in requests and answers.")
            for operation in used { operation.writeBytes("strata_request_bytes_total", to: &text) }
        }
        let frontEnds = [(FrontEnd.grpc, grpc), (.http, http), (.resp, resp), (.kafka, kafka)]
        func write(
            _ name: String, _ kind: PrometheusText.Kind, _ help: String, _ value: (ConnectionMetrics) -> UInt64
        ) {
            text.family(name, kind, help)
            for (frontEnd, metrics) in frontEnds {
                text.sample(name, [("protocol", frontEnd.rawValue)], Double(value(metrics)))
            }
        }
        write("strata_connections", .gauge, "Open connections of clients, and of peers that speak gRPC.") {
            let closed = $0.closed.value
            return $0.opened.value - closed
        }
        write("strata_connections_opened_total", .counter, "Connections that were accepted.") { $0.opened.value }
        write("strata_received_bytes_total", .counter, "Bytes that came in over these connections.") {
            $0.receivedBytes.value
        }
        write("strata_sent_bytes_total", .counter, "Bytes that went out over these connections.") {
            $0.sentBytes.value
        }
        stages.write(to: &text)
        tracer?.write(to: &text)
    }
}
