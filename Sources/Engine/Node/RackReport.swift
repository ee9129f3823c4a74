// Reports this node's rack to the controller after startup. Commands can be lost, so the node repeats the report until
// the controller's state shows the rack.
import Broker
import Cluster
import Raft

struct RackReport: Sendable {
    /// Nil if the node has no rack.
    let rack: String?
    let node: NodeID
    let controller: ControllerView
    let inbox: HostInbox

    /// Nanoseconds between checks.
    private static let interval: UInt64 = 2_000_000_000

    /// Catches up with the controller and compares the racks. If they differ, proposes this one and checks again.
    func check() {
        let read = ReadRequest { result in
            if case .success = result, controller.current.rack(of: node) == rack { return }
            // Wait for the feature level here. In the proposal queue, the command would block others.
            if case .success = result, inbox.allows(FeatureLevel.oldest) { propose() }
            inbox.post(.run { host in host.after(Self.interval) { check() } }, lane: .control)
        }
        inbox.post(.read(.controller, read))
    }

    private func propose() {
        let command = ControllerCommand.topics(.rack(node, rack ?? ""))
        inbox.post(
            .propose(.controller, Proposal(payload: command.encoded, requiredLevel: command.requiredLevel) { _ in }))
    }
}
