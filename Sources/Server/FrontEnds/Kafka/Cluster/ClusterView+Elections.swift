// Gets a current view of the cluster. Kafka assigns a leader when it creates a partition, and some clients fail on one
// without, so a new partition that a request names gets a moment to elect its first.
import Base
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import Synchronization

extension ClusterView {
    /// Returns a view that is no older than the call.
    /// - Parameters:
    ///   - names: the topics to describe; none for all.
    ///   - areNew: the request has made the partitions. It then waits longer, and until this node's replicas serve.
    ///   - mayBeOld: the view of known topics may be older, if the controller is slow to confirm it.
    static func current(
        of names: [String], areNew: Bool, mayBeOld: Bool, _ context: KafkaContext
    ) async -> Result<ClusterView, RequestError> {
        guard
            let engine = try? context.services.admission.admit(.describeTopics([]), from: context.caller, rates: .paid)
        else { return .failure(.unavailable("the caller's credentials are no longer valid; connect again")) }
        let start = MonotonicClock.now()
        let mayWait = areNew || context.session.metadataWaits.withLock { $0.allowsWait(at: start) }
        let freshness: RouteFreshness = !mayBeOld ? .confirmed : mayWait ? .preferred : .known
        let routes = await engine.call(.read) { $0.broker.routes(to: names, freshness, completion: $1) }
        if mayWait { context.session.metadataWaits.withLock { $0.noteWait(from: start, to: MonotonicClock.now()) } }
        guard case .success(let describe) = routes else { return routes.map { ClusterView($0(), context) } }
        var cluster = describe()
        if areNew || !names.isEmpty && cluster.topics.contains(where: { $0.partitions.contains(where: \.isOpening) }) {
            let time = areNew ? KafkaLimits.creationWaitMax : KafkaLimits.leaderWaitMax
            await engine.awaitLeaders(of: names, areNew: areNew, for: time) { $0.broker }
            cluster = describe()
        }
        return .success(ClusterView(cluster, context))
    }
}
