// The network between the nodes of the embedded cluster, and its partitions.
import LabKit
import LoadCore

/// How nodes reach each other.
package enum NetworkKind: String, Hashable, Sendable, CaseIterable {
    /// Directly, over loopback: nothing can be cut.
    case loopback
    /// Through a ``FaultProxy``.
    case proxy
    /// Each in a network namespace.
    case namespaces
}

package enum ClusterNetwork {
    case loopback
    case proxy(FaultProxy)
    case namespaces(NamespaceNetwork)

    /// Cuts one direction of a link. Namespaces ignore `cut` and always drop packets.
    func cut(from: Int, to: Int, _ cut: LinkCut = .held) throws(LoadGenError) {
        switch self {
        case .loopback:
            throw LoadGenError.failed("nodes that talk over loopback can't be cut off: use --network proxy")
        case .proxy(let proxy): proxy.cut(from: from, to: to, cut)
        case .namespaces(let namespaces): try namespaces.cut(from: from, to: to)
        }
    }

    /// Cuts a node off from all others, in one or both directions.
    func isolate(
        _ node: Int, of nodes: Int, incoming: Bool = true, outgoing: Bool = true, _ cut: LinkCut = .held
    ) throws(LoadGenError) {
        for other in 0..<nodes where other != node {
            if outgoing { try self.cut(from: node, to: other, cut) }
            if incoming { try self.cut(from: other, to: node, cut) }
        }
    }

    func heal() throws(LoadGenError) {
        switch self {
        case .loopback: break
        case .proxy(let proxy): proxy.heal()
        case .namespaces(let namespaces): try namespaces.heal()
        }
    }

    func close() {
        switch self {
        case .loopback: break
        case .proxy(let proxy): proxy.stop()
        case .namespaces(let namespaces): namespaces.close()
        }
    }
}
