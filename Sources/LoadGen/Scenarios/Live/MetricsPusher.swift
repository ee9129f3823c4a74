// Pushes a run's metrics to a receiver. Failed requests are not retried: counters are totals, so only resolution is
// lost. Only the first failure is reported, and the run never waits.
import AsyncHTTPClient
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore
import NIOCore
import NIOHTTP1
import Records
import StrataProtocol
import SwiftProtobuf
import Synchronization

/// A destination for metrics, and its request format.
protocol MetricsReceiver: Sendable {
    /// The name in warnings.
    var name: String { get }
    /// Nil when there is nothing to send.
    func request(_ metrics: LiveMetrics, at time: WallTime) throws -> HTTPClient.Request?
    /// The final request, sent when the export stops.
    /// - Parameter results: the run's results, in Prometheus' text format.
    func lastRequest(_ metrics: LiveMetrics, results: String, at time: WallTime) throws -> HTTPClient.Request?
}

final class MetricsPusher: Sendable {
    private struct State {
        var results: String?
        var hasFailed = false
    }

    private let receiver: any MetricsReceiver
    private let metrics: @Sendable () -> LiveMetrics
    private let state = Mutex(State())
    private let thread = Mutex<WorkerThread?>(nil)

    private static let pauseSeconds = 1.0
    private static let answerSeconds = 2.0

    /// Starts its thread, which ends with ``stop(results:)``.
    init(_ receiver: some MetricsReceiver, _ metrics: @escaping @Sendable () -> LiveMetrics) {
        self.receiver = receiver
        self.metrics = metrics
        let thread = WorkerThread(name: "push") { [self] in
            while state.withLock({ $0.results }) == nil {
                MonotonicClock.sleep(seconds: Self.pauseSeconds)
                send { try receiver.request(metrics(), at: .now()) }
            }
            let results = state.withLock { $0.results } ?? ""
            send { try receiver.lastRequest(metrics(), results: results, at: .now()) }
        }
        self.thread.withLock { $0 = thread }
    }

    func stop(results: String) {
        state.withLock { $0.results = results }
    }

    func waitForEnd() {
        _ = thread.withLock { $0 }?.join(seconds: Self.pauseSeconds + 2 * Self.answerSeconds)
    }

    private func send(_ request: () throws -> HTTPClient.Request?) {
        do {
            guard let request = try request() else { return }
            let delegate = ResponseAccumulator(request: request, maxBodySize: 64 * 1024)
            let response = try NodeProbe.client.execute(
                request: request, delegate: delegate, deadline: .now() + .seconds(Int64(Self.answerSeconds))
            ).wait()
            // Such an answer may repeat the credentials.
            if [401, 403].contains(response.status.code) {
                return warn("answers \(response.status.code); its URL needs the right user and password")
            }
            guard (200..<300).contains(response.status.code) else {
                let body = response.body.map { String(buffer: $0) } ?? ""
                return warn("answers \(response.status.code): \(body.prefix(200))")
            }
        } catch {
            warn("can't be reached: \(error)")
        }
    }

    private func warn(_ what: String) {
        let isFirst = state.withLock { state in
            defer { state.hasFailed = true }
            return !state.hasFailed
        }
        if isFirst { StandardError.write("\(receiver.name) \(what); the run goes on without it\n") }
    }
}

/// Prometheus' remote write 1.0: protobuf and snappy.
struct RemoteWrite: MetricsReceiver {
    let url: ReceiverURL

    var name: String { "the remote write at \(url)" }

    /// Prometheus' staleness marker: a NaN that ends a series.
    private static let staleMarker = Double(bitPattern: 0x7FF0_0000_0000_0002)

    func request(_ metrics: LiveMetrics, at time: WallTime) throws -> HTTPClient.Request? {
        try request(metrics.samples.map { ($0, $0.value) }, at: time)
    }

    func lastRequest(_ metrics: LiveMetrics, results: String, at time: WallTime) throws -> HTTPClient.Request? {
        let final = metrics.samples(of: results)
        let ended = metrics.samples.filter { live in
            !final.contains { $0.name == live.name && $0.labels == live.labels }
        }
        return try request(ended.map { ($0, Self.staleMarker) } + final.map { ($0, $0.value) }, at: time)
    }

    private func request(
        _ samples: [(sample: LiveMetrics.Sample, value: Double)], at time: WallTime
    ) throws -> HTTPClient.Request? {
        guard let body = try RecordCodec.snappy.compressed(Self.message(samples, at: time).serializedBytes()) else {
            return nil
        }
        let headers: HTTPHeaders = [
            "Content-Type": "application/x-protobuf", "Content-Encoding": "snappy",
            "X-Prometheus-Remote-Write-Version": "0.1.0", "User-Agent": "strata-loadgen",
        ]
        return try url.request(.POST, headers: headers, body: .bytes(body))
    }

    private static func message(
        _ samples: [(sample: LiveMetrics.Sample, value: Double)], at time: WallTime
    ) -> Prometheus_WriteRequest {
        .with { request in
            request.timeseries = samples.map { sample, value in
                .with { series in
                    series.labels = labels(of: sample).map { label in
                        .with { ($0.name, $0.value) = (label.key, label.value) }
                    }
                    series.samples = [.with { ($0.value, $0.timestamp) = (value, time.milliseconds) }]
                }
            }
        }
    }

    /// Returns the sample's labels plus those that a scrape would add, sorted as Prometheus requires.
    static func labels(of sample: LiveMetrics.Sample) -> [(key: String, value: String)] {
        var labels = sample.labels
        labels["__name__"] = sample.name
        labels["job"] = "loadgen"
        labels["instance"] = labels["host"]
        return labels.sorted { $0.key < $1.key }
    }
}

/// A Pushgateway. It keeps the last push, so the final push holds the run's results.
struct PushGateway: MetricsReceiver {
    let url: ReceiverURL

    var name: String { "the Pushgateway at \(url)" }

    func request(_ metrics: LiveMetrics, at time: WallTime) throws -> HTTPClient.Request? {
        try request(metrics.text, of: metrics.generator)
    }

    func lastRequest(_ metrics: LiveMetrics, results: String, at time: WallTime) throws -> HTTPClient.Request? {
        try request(results, of: metrics.generator)
    }

    /// Replaces the group of this machine, or of one of its generators.
    private func request(_ text: String, of generator: String?) throws -> HTTPClient.Request? {
        guard !text.isEmpty else { return nil }
        let host = ProcessInfo.processInfo.hostName.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? ""
        let group = (host.isEmpty ? "unknown" : host) + (generator.map { "/generator/\($0)" } ?? "")
        return try url.request(
            .PUT, path: "/metrics/job/loadgen/instance/\(group)",
            headers: ["Content-Type": "text/plain; version=0.0.4"], body: .string(text))
    }
}
