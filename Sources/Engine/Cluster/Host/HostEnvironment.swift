// The I/O that a host needs: writing logs, reading old entries and sending to peers. The server provides threads and
// sockets; the simulator provides a virtual disk and network. The host never waits: results arrive in its inbox.
package import Raft

/// Performs I/O for a ``ClusterHost``. Calls come from the host's thread and must return at once.
package protocol HostEnvironment: AnyObject {
    /// Carries out each group's log writes in the order given, then posts ``HostEvent/stored(_:)``. One receipt may
    /// cover several requests.
    func submit(_ request: StorageRequest)

    /// Submits the requests of one turn, so that a log writer finds them all at once.
    func submit(together requests: [StorageRequest])

    /// Reads old entries, in any order, then posts ``HostEvent/fetched(_:)``.
    func fetch(_ fetch: LogFetch)

    /// Has a worker apply entries, then posts ``HostEvent/applied(_:)``. Tasks of different groups run in any order; a
    /// group has one at a time.
    func submit(_ task: ApplyTask)

    /// Runs a snapshot task concurrently with log writes, then posts ``HostEvent/snapshot(_:_:)``.
    ///
    /// Tasks run in submission order unless ``SnapshotTask/isIndependent`` is set. A task's messages go to the snapshot
    /// lane, as with ``send(_:lane:to:)``.
    func submit(_ task: SnapshotTask)

    /// Sends one batch of encoded messages. May drop it; must not block, must not reorder within a lane.
    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID)

    /// Returns false while there is no connection to the peer, or only one that may lose messages.
    func canReach(_ peer: NodeID) -> Bool

    /// Returns when the oldest running log operation started, on the host's clock; nil if none runs. This tells a
    /// stalled disk from a busy one.
    func storageBusySince() -> UInt64?

    /// Returns since when the store's maintenance has blocked writers without progress, on the host's clock; nil if it
    /// makes progress or is idle.
    func maintenanceStuckSince() -> UInt64?
}

extension HostEnvironment {
    /// By default, submits the requests one by one.
    package func submit(together requests: [StorageRequest]) {
        for request in requests { submit(request) }
    }
    /// By default, every peer is reachable.
    package func canReach(_ peer: NodeID) -> Bool { true }
    /// By default, the disk never stalls.
    package func storageBusySince() -> UInt64? { nil }
    /// By default, maintenance never stalls.
    package func maintenanceStuckSince() -> UInt64? { nil }
}
