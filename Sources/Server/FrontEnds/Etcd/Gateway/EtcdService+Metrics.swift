// `GET /metrics` on the gRPC port, where etcd has it. It needs the same permission as on the HTTP port, because metrics
// name topics and groups.
import Base
import FrontEndKit
import GRPCCore

extension EtcdService {
    /// The node's metrics, if the credentials may read the cluster.
    func readMetrics(with headers: EtcdHeaders, on connection: AcceptedConnection) async -> Result<
        String, AccessRefusal
    > {
        let begun = MonotonicClock.now()
        let counts = metrics(of: .status)
        do throws(AccessRefusal) {
            var caller = Caller.unchecked
            if authenticator.isActive {
                caller = try await authenticator.identify(headers.authorization, on: connection).get()
            }
            try admission.admit(.describeCluster, from: caller, rates: .request(bytes: 0))
            let text = exposition()
            caller.count(bytes: text.utf8.count)
            counts.record(since: begun, .ok)
            return .success(text)
        } catch {
            counts.record(since: begun, error.reason == .unavailable ? .unavailable : .rejected)
            return .failure(error)
        }
    }
}
