// One connection of the TCP transport between two nodes. The bytes arrive at the handler that a server has there.
import Cluster
import Logging
import NIOCore
import Raft
import StrataProtocol
import SwiftProtobuf

@testable import PeerNetworking

final class VirtualLane {
    let lane: PeerLane
    let peer: NodeID
    private let socket: VirtualSocket

    init(
        _ lane: PeerLane, from sender: Member, to receiver: VirtualNode, in cluster: FormedCluster, on loop: VirtualLoop
    ) throws {
        func directory(of member: Member) -> PeerDirectory {
            PeerDirectory(member: member, expected: cluster.members.count, formed: cluster)
        }
        (self.lane, peer) = (lane, receiver.member.id)
        let (inbox, logger) = (receiver.inbox, Logger(label: "peers"))
        socket = try VirtualSocket(on: loop) { channel in
            try channel.pipeline.syncOperations.addHandler(
                PeerFrameReceiver(
                    directory: directory(of: receiver.member), inbox: inbox,
                    snapshots: SnapshotReceivers(inbox: inbox, logger: logger), logger: logger))
        }
        let identity: [UInt8] = try Strata_V1_PeerIdentity(directory(of: sender), .itself).serializedBytes()
        send(PeerBatch([lane.rawValue] + identity))
    }

    func send(_ batch: PeerBatch) {
        socket.input.writeInteger(UInt32(batch.byteCount), endianness: .little)
        socket.input.writeBytes(batch.joined)
    }

    func deliver() { socket.deliver() }
}
