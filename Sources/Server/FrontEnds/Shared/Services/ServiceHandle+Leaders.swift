// The wait between the creation of partitions and its answer, which all front ends share.
package import Broker
import Cluster

extension ServiceHandle {
    /// Waits until the new partitions of these topics take writes. They exist either way, so the end of the wait is no
    /// error.
    /// - Parameters:
    ///   - areNew: the request has made the partitions. This node's replicas must then serve too.
    ///   - broker: finds the broker in the service.
    package func awaitLeaders(
        of topics: [String], areNew: Bool = true, for time: Duration, until end: StreamEnd? = nil,
        _ broker: (Service) -> any BrokerService
    ) async {
        let milliseconds = Int64(max(time, .zero) / .milliseconds(1))
        let _: Result<Void, RequestError> = await call(.read, within: milliseconds, until: end) { service, done in
            broker(service).awaitLeaders(
                of: topics, withOwnReplicas: areNew,
                waitMilliseconds: UInt32(min(milliseconds, PendingRequests.millisecondsMax))
            ) { done(.success(())) }
        }
    }
}
