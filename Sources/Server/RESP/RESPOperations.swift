// Maps RESP commands to the operations of `RequestMetrics`.
import FrontEndKit

/// The operations of the RESP front end.
struct RESPOperations: Sendable {
    let keys: KeyMetrics
    /// Commands that are answered without the store.
    let other: OperationMetrics

    init(_ metrics: RequestMetrics) {
        keys = KeyMetrics(metrics, of: .resp)
        other = metrics.operation("Other", of: .resp)
    }
}
