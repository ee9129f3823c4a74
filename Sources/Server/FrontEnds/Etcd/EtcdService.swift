// etcd's v3 API on Strata's keys. This file has what a node's connections share; ``EtcdCalls`` serves one connection.
// Docs/Use/Etcd.md says what works.
import Cluster
package import FrontEndKit
import GRPCCore
package import ServerConfig

/// The etcd front end of one node.
package final class EtcdService: Sendable {
    package let node: any EtcdNodeSource
    package let authenticator: Authenticator
    let settings: EtcdSettings
    let layer: RequestLayer
    let admission: ServiceAdmission<Void> = ServiceAdmission()
    let watches: LoopLocal<EtcdWatches>
    let operations: KeyMetrics
    let tracer: TraceFile?
    /// The node's metrics as Prometheus reads them.
    let exposition: @Sendable () -> String
    private let status: OperationMetrics
    private let signIn: OperationMetrics

    /// - Parameter exposition: the answer to `GET /metrics`.
    package init(
        node: any EtcdNodeSource, layer: RequestLayer, authenticator: Authenticator, metrics: RequestMetrics,
        settings: EtcdSettings = EtcdSettings(), exposition: @escaping @Sendable () -> String = { "" }
    ) {
        self.exposition = exposition
        self.settings = settings
        self.node = node
        self.layer = layer
        self.authenticator = authenticator
        operations = KeyMetrics(metrics, of: .etcd)
        status = metrics.operation("Status", of: .etcd)
        signIn = metrics.operation("Authenticate", of: .etcd)
        tracer = metrics.tracer
        watches = LoopLocal { loop in
            EtcdWatches(on: loop, keys: layer.requests(on: loop), output: authenticator.connections.output) {
                let state = node.etcdState()
                return WatchedNode(
                    clusterID: state.clusterID, memberID: state.memberID, term: state.term,
                    hasLeader: state.leader != 0,
                    historyFailure: state.historyFailure)
            }
        }
    }

    package var output: OutputBudget { authenticator.connections.output }

    /// The size of the pages in which long ranges are read. The store has its own bound.
    var pageBytesMax: Int {
        max(output.memory.shareBytes(of: .answers) / EtcdLimits.pagesPerShare, EtcdLimits.pageBytesMin)
    }

    /// The bound of a connection's large unanswered requests. Reads wait for a client that does not read, so one
    /// connection's reads must leave memory for the requests of others.
    func submittedBytesMax(canWrite: Bool) -> Int {
        canWrite
            ? min(EtcdLimits.submittedBytesMax / 2, output.memory.ceilingBytes(of: .requests)) * 2
            : min(EtcdLimits.submittedBytesMaxForReads, output.memory.shareBytes(of: .requests) / 2)
    }

    /// The size of the largest request. Unauthenticated callers may call `Authenticate`, so its request is small.
    package func requestBytesMax(of method: EtcdMethod) -> Int {
        method == .authenticate ? EtcdLimits.signInBytesMax : settings.messageBytesMax
    }

    /// The metrics for a call that the request layer does not see.
    func metrics(of method: EtcdMethod) -> OperationMetrics {
        switch method {
        case .range, .leader: operations.range
        case .put: operations.put
        case .deleteRange: operations.delete
        case .txn, .lock, .unlock, .campaign, .proclaim, .resign: operations.transaction
        case .compact: operations.history
        case .watch, .observe: operations.watch
        case .leaseGrant, .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases: operations.lease
        case .memberList, .alarm, .status, .defragment, .hashKV, .moveLeader: status
        case .authenticate: signIn
        }
    }
}

extension EtcdNodeState {
    /// Why calls that need history can't be served; nil if they can.
    var historyFailure: RPCError? {
        switch history {
        case .on: nil
        case .starting: EtcdError.historyIsStarting
        case .off: EtcdError.historyIsOff
        }
    }

    func header(revision: UInt64) -> EtcdResponseHeader {
        EtcdResponseHeader(clusterID: clusterID, memberID: memberID, revision: revision, term: term)
    }
}
