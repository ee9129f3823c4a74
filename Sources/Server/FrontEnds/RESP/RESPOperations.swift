// Maps RESP commands to the operations of `RequestMetrics`.
import FrontEndKit

/// The operations of the RESP front end.
struct RESPOperations: Sendable {
    let keys: KeyMetrics
    /// EVAL and its relatives, SCRIPT LOAD, and an EXEC with one of them.
    let script: OperationMetrics
    /// Commands that are answered without the store.
    let other: OperationMetrics

    init(_ metrics: RequestMetrics) {
        keys = KeyMetrics(metrics, of: .resp)
        script = metrics.operation("Script", of: .resp)
        other = metrics.operation("Other", of: .resp)
    }
}
