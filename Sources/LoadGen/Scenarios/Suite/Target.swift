// Where the load goes: the embedded cluster, or one that is already there.
package import LabCluster
package import LoadCore
import StrataClient

/// A cluster under load.
package enum Target {
    case embedded(EmbeddedCluster)
    case running(RunningCluster)
    /// The self-test's server, which supports only SET and GET.
    case scripted(SocketAddress)
    /// Servers of another system, which LoadGen reaches through one protocol only.
    case foreign(ForeignSystem, [SocketAddress])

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
        case .scripted, .foreign: []
        }
    }

    /// Where etcd's API is served; empty for targets that `LoadGen kubernetes` never has.
    package var etcdEndpoints: [SocketAddress] {
        if case .foreign(.etcd, let endpoints) = self { endpoints } else { cluster?.grpcEndpoints ?? [] }
    }

    package var respEndpoints: [SocketAddress] {
        switch self {
        case .embedded(let cluster): cluster.respEndpoints
        case .running(let cluster): cluster.respEndpoints
        case .scripted(let address): [address]
        case .foreign(let system, let endpoints): system == .redis ? endpoints : []
        }
    }

    package var foreign: ForeignSystem? {
        if case .foreign(let system, _) = self { system } else { nil }
    }

    package var foreignEndpoints: [SocketAddress] {
        if case .foreign(_, let endpoints) = self { endpoints } else { [] }
    }

    /// Strata serves gRPC and Kafka's protocol on one port.
    var topicEndpoints: [String] { foreign == .kafka ? foreignEndpoints.map(\.description) : grpcEndpoints }

    /// Refuses a plan that this target can't run.
    package func check(_ plan: SuitePlan) throws(LoadGenError) {
        if let requests = plan.workload?.requests { return try requests.check(on: foreign) }
        guard let foreign, plan.kubernetes == nil else { return }
        guard foreign != .nats else { throw .usage("nats:// takes only the workload append") }
        guard let workload = plan.workload else {
            throw .usage("a system other than Strata takes only run, search and sweep")
        }
        guard workload.meeting == nil || workload.meeting?.place != nil else {
            throw .usage("generators can't meet in another system: give --meet-at a folder or a node of Strata")
        }
        guard workload.receivers != .followers else {
            throw .usage("LoadGen knows only Strata's followers: give the others as --endpoints, without --send-to")
        }
        let protocols: [WireProtocol] = foreign == .redis ? [.resp] : foreign == .etcd ? [.etcd, .http] : [.kafka]
        guard workload.workload.isAboutTopics == (foreign == .kafka) else {
            throw .usage("\(foreign.rawValue):// takes workloads on \(foreign == .kafka ? "topics" : "keys") only")
        }
        guard protocols.contains(workload.wireProtocol ?? protocols[0]),
            workload.expirySeconds == 0 || foreign == .redis
        else {
            let names = protocols.map(\.rawValue).joined(separator: " or ")
            throw .usage("\(foreign.rawValue):// speaks --protocol \(names), and this workload needs another")
        }
    }

    /// Returns the route for key requests to all nodes.
    /// - Parameter wire: nil for the default: RESP, the Swift client in a cluster without RESP, or another system's own
    ///   protocol.
    func keyRoute(_ wire: WireProtocol? = nil) throws(LoadGenError) -> Route {
        switch self {
        case .embedded(let cluster): return Self.route(wire, cluster.nodes.map { ($0.resp, $0.http, $0.grpc) })
        case .running(let cluster):
            if wire ?? .resp == .resp, !respEndpoints.isEmpty { return Route(.resp, respEndpoints) }
            guard let wire else { return Route(.swiftClient, try grpcEndpoints.map(SocketAddress.init(parsing:))) }
            let route = Self.route(wire, cluster.members.map(Self.addresses))
            guard !route.endpoints.isEmpty else {
                throw .cluster(
                    "no member has an address for --protocol \(wire.rawValue); start them with --\(wire.rawValue)")
            }
            return route
        case .foreign(.etcd, let endpoints): return Route(wire == .http ? .etcdHTTP : .etcd, endpoints)
        case .scripted, .foreign: return Route(.resp, respEndpoints)
        }
    }

    /// Returns the route to the leader of the keys, to which the other nodes forward; nil if the leader is unknown.
    /// In a running cluster, and under faults, the route follows a new leader.
    func leaderRoute(_ wire: WireProtocol?, expectsFaults: Bool = false) throws(LoadGenError) -> Route? {
        switch self {
        case .embedded(let cluster):
            let leader = try cluster.waitForLeader()
            let nodes = expectsFaults ? cluster.nodes : [cluster.nodes[leader]]
            var route = Self.route(wire, nodes.map { ($0.resp, $0.http, $0.grpc) })
            if nodes.count > 1 { route.watch = LeaderWatch(nodes.map(\.grpc), leader: leader) }
            return route
        case .running(let cluster):
            let members = cluster.members.map(Self.addresses).filter { !Self.route(wire, [$0]).endpoints.isEmpty }
            guard let leader = try cluster.leadingMember().map(Self.addresses) else { return nil }
            let addresses = members.compactMap(\.grpc)
            guard addresses.count == members.count, members.count > 1,
                let place = addresses.firstIndex(where: { $0 == leader.grpc })
            else {
                let route = Self.route(wire, [leader])
                return route.endpoints.isEmpty ? nil : route
            }
            var route = Self.route(wire, members)
            route.watch = LeaderWatch(addresses, leader: place)
            return route
        case .scripted(let address): return Route(.resp, [address])
        case .foreign: return nil
        }
    }

    typealias Addresses = (resp: SocketAddress?, http: SocketAddress?, grpc: SocketAddress?)

    static func addresses(of member: RunningCluster.Member) -> Addresses {
        let http = member.details.listeners["http"].flatMap { try? SocketAddress(parsing: $0) }
        return (member.resp, http, try? SocketAddress(parsing: member.grpc))
    }

    private static func route(_ wire: WireProtocol?, _ nodes: [Addresses]) -> Route {
        switch wire {
        case .http: Route(.http, nodes.compactMap(\.http))
        case .grpc: Route(.grpc, nodes.compactMap(\.grpc))
        case .etcd: Route(.etcd, nodes.compactMap(\.grpc))
        case .resp, .kafka, nil: Route(.resp, nodes.compactMap(\.resp))
        }
    }
}
