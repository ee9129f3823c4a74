// Where the load goes: the embedded cluster, or one that is already there.
package import LabCluster
package import LoadCore

/// A cluster under load.
package enum Target {
    case embedded(EmbeddedCluster)
    case running(RunningCluster)
    /// The self-test's server, which supports only SET and GET.
    case scripted(SocketAddress)
    /// Servers of which only etcd's API is known.
    case etcd([SocketAddress])

    /// The embedded cluster, whose nodes LoadGen starts and stops; nil for other targets.
    package var cluster: EmbeddedCluster? {
        if case .embedded(let cluster) = self { cluster } else { nil }
    }

    /// The external cluster, whose data outlives the run; nil for other targets.
    package var running: RunningCluster? {
        if case .running(let cluster) = self { cluster } else { nil }
    }

    package var grpcEndpoints: [String] {
        switch self {
        case .embedded(let cluster): cluster.grpcEndpoints.map(\.description)
        case .running(let cluster): cluster.grpcEndpoints
        case .scripted, .etcd: []
        }
    }

    /// Where etcd's API is served; empty for targets that `LoadGen kubernetes` never has.
    package var etcdEndpoints: [SocketAddress] {
        if case .etcd(let endpoints) = self { endpoints } else { cluster?.grpcEndpoints ?? [] }
    }

    package var respEndpoints: [SocketAddress] {
        switch self {
        case .embedded(let cluster): cluster.respEndpoints
        case .running(let cluster): cluster.respEndpoints
        case .scripted(let address): [address]
        case .etcd: []
        }
    }

    /// The RESP listener of the node that leads the keys, which the others forward to; nil when nobody can tell.
    func keyLeader() throws(LoadGenError) -> SocketAddress? {
        switch self {
        case .embedded(let cluster): cluster.nodes[try cluster.waitForLeader()].resp
        case .running(let cluster): try cluster.keyLeader()
        case .scripted(let address): address
        case .etcd: nil
        }
    }
}
