// Maps each HTTP path to an operation of `RequestMetrics`.
package import FrontEndKit
import HTTPTypes
import Hummingbird

/// The operations of the HTTP front end.
package struct HTTPOperations: Sendable {
    let keys: KeyMetrics
    /// Administration of the cluster.
    let admin: OperationMetrics
    /// Status, health and metrics, which monitoring systems poll.
    package let status: OperationMetrics
    /// Paths and methods that the server does not have.
    let unknown: OperationMetrics

    init(_ metrics: RequestMetrics = RequestMetrics()) {
        func operation(_ api: String) -> OperationMetrics { metrics.operation(api, of: .http) }
        keys = KeyMetrics(metrics, of: .http)
        admin = operation("Admin")
        status = operation("Status")
        unknown = operation("Unknown")
    }
}

extension OperationMetrics {
    /// Runs `answer` and records its outcome. The latency excludes sending the response's body.
    func observe(_ request: Request, _ answer: () async throws -> Response) async throws -> Response {
        let observation = RequestObservation(self, below: tracer?.caller(request.headers, HTTPTraceExtractor()))
        do {
            let response = try await observation.run(answer)
            // Only the read of a missing key returns a 404, and it is a success. Every other 404 is thrown.
            observation.end(response.status == .notFound ? .ok : RequestOutcome(response.status.code))
            // Anybody can claim a length in a GET or a HEAD of a public route, which reads no body.
            let isCounted = request.method != .get && request.method != .head
            let received = isCounted ? request.headers[.contentLength].flatMap { Int($0) } ?? 0 : 0
            count(received: min(max(received, 0), HTTPBody.bytesMax), sent: response.body.contentLength ?? 0)
            return response
        } catch {
            observation.end(RequestOutcome((error as? any HTTPResponseError)?.status.code ?? 500))
            throw error
        }
    }
}

extension RequestOutcome {
    /// Classifies an HTTP status.
    init(_ status: Int) {
        self =
            switch status {
            case ..<400: .ok
            case 503: .unavailable
            case 500...: .failed
            default: .rejected
            }
    }
}
