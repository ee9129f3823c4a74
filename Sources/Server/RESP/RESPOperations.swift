// Maps RESP commands to the operations of `RequestMetrics`.
import FrontEndKit
import KeyValue

/// The operations of the RESP front end.
struct RESPOperations: Sendable {
    let get, put, delete, increment, session: OperationMetrics
    /// Commands that are answered without the store.
    let other: OperationMetrics

    init(_ metrics: RequestMetrics) {
        func operation(_ api: String) -> OperationMetrics { metrics.operation(api, of: .resp) }
        get = operation("Get")
        put = operation("Put")
        delete = operation("Delete")
        increment = operation("Increment")
        session = operation("Session")
        other = operation("Other")
    }

    func of(_ write: KeyValueWrite) -> OperationMetrics {
        switch write {
        case .put: put
        case .delete, .deleteCounting: delete
        case .increment: increment
        }
    }
}
