// Starts the replica of the controller. One that can't be opened stays closed, and starts later, from its own files or
// empty. Once it has run it is never opened again, because the node would forget its topics and users meanwhile.
import Broker
import Cluster

final class ControllerKeeper: Sendable {
    let view: ControllerView
    let moves: MoveHistory
    private let opener: GroupOpener
    private let initial: GroupMembership
    private let topics: TopicTable
    private let partitions: PartitionKeeper
    private let inbox: HostInbox
    /// Where files are opened.
    private let blocking: any BlockingExecutor

    init(
        cluster: FormedCluster, opener: GroupOpener, topics: TopicTable, partitions: PartitionKeeper, inbox: HostInbox,
        blocking: any BlockingExecutor
    ) {
        (view, initial) = (ControllerView(founders: cluster.founders), cluster.founding)
        (self.opener, self.topics, self.partitions) = (opener, topics, partitions)
        (self.inbox, self.blocking, moves) = (inbox, blocking, MoveHistory(clock: opener.clock))
    }

    /// Makes the first attempt, before the host runs. Blocks.
    /// - Throws: unless the replica runs, or peers may rebuild it.
    func start(on host: ClusterHost) throws(NodeError) {
        do throws(NodeError) {
            let opened = try opener.openController(into: view, initial: initial, repair: nil)
            // Only the host's thread uses the machine once the host runs, and this comes before anything is applied.
            nonisolated(unsafe) let machine = run(opened, on: host)
            if machine.appliedAtStart > 0 { inbox.post(.run { _ in machine.announce() }, lane: .control) }
        } catch {
            guard case .damaged = error else { throw error }
            keepClosed(after: error, on: host)
        }
    }

    private func keepClosed(after error: NodeError, on host: ClusterHost) {
        host.keepClosed(.controller, named: "controller", after: error) { [self] in open(repair: $0) }
    }

    private func open(repair: ReplicaRepair?) {
        blocking.run { [self] in
            let result = Result { () throws(NodeError) in
                try opener.openController(into: view, initial: initial, repair: repair)
            }
            inbox.post(
                .run { [self] host in
                    switch result {
                    case .success(let opened): run(opened, on: host).announce()
                    case .failure(let error): keepClosed(after: error, on: host)
                    }
                }, lane: .control)
        }
    }

    /// Starts the group with a machine that tells the host and the keeper of the partitions what changes.
    private func run(_ opened: GroupOpener.OpenedController, on host: ClusterHost) -> ControllerMachine {
        let machine = ControllerMachine(
            view: view, topics: topics, partitionsMax: opener.options.partitionsMax, diagnostics: inbox.diagnostics,
            snapshots: opened.snapshots,
            observer: ControllerObserver(
                declared: { [unowned host] in host.declare($0) },
                raised: { [unowned host] in host.adoptFeatureLevel($0) },
                replaced: { [partitions] in partitions.findLeftovers(beside: $0) },
                changed: { [unowned host, partitions, moves] in
                    moves.note($0)
                    partitions.take($0, on: host)
                },
                throttled: { [unowned host, moves] in
                    moves.restart()
                    host.adoptCopyRate($0)
                }))
        opened.group.start(.controller, on: host, machine: machine, durability: opener.options.durability)
        return machine
    }
}
