// The sending side of the TCP transport: one connection per lane. The host's thread writes a small batch straight to
// the socket, which saves a thread hop. The event loop writes large batches and the remainder of partial writes
// (LaneWriter.swift). The snapshot lane leaves its event loop after the hello, so it notices a closed connection only
// at the next write; the other lanes notice at once. With TLS the snapshot lane stays on its event loop, which
// encrypts and writes everything.
import Cluster
import Glibc
import NIOCore
import NIOPosix
import StrataClient
import StrataProtocol
import SwiftProtobuf
import Synchronization

final class TCPPeerChannel: PeerChannel {
    private enum SnapshotLane {
        case thread(FrameSender)
        case eventLoop(BulkLane)
    }

    /// The connections of the control and bulk lanes.
    private let lanes: [any Channel]
    private let control: ControlLane
    private let bulk: BulkLane
    private let snapshots: SnapshotLane
    private let snapshotsEnded: EventLoopFuture<Void>
    /// Counts what waits on the control and snapshot lanes.
    private let backlog: PeerBacklog?

    /// Connects all lanes and sends the hello on each.
    init(
        host: String, port: Int, identity: Strata_V1_PeerIdentity, dial: PeerDial, group: any EventLoopGroup,
        liveness: SocketLiveness, backlog: PeerBacklog? = nil
    ) async throws {
        self.backlog = backlog
        var (lanes, writers): ([any Channel], [LaneWriter]) = ([], [])
        do {
            for lane in PeerLane.allCases {
                let (channel, cipher) = try await ClientBootstrap(group: group)
                    .connectTimeout(liveness.connectTimeout)
                    .connect(host: host, port: port) { channel in
                        channel.eventLoop.makeCompletedFuture { () -> (any Channel, LaneCipher?) in
                            liveness.apply(to: channel)
                            if dial.isEncrypted, lane != .snapshot {
                                return (channel, try LaneCipher(securing: channel, for: dial))
                            }
                            try dial.secure(channel, alpn: [])
                            return (channel, nil)
                        }
                    }
                lanes.append(channel)
                try await cipher?.verified.get()
                let hello = try [lane.rawValue] + identity.serializedBytes()
                let frame = PeerFrames.frame(hello, allocator: channel.allocator)
                try await channel.writeAndFlush(cipher?.seal(frame) ?? frame)
                if lane != .snapshot { writers.append(try await LaneWriter(channel, cipher: cipher)) }
            }
            control = ControlLane(writers[Int(PeerLane.control.rawValue)], backlog: backlog)
            bulk = BulkLane(writers[Int(PeerLane.bulk.rawValue)])
            let made = try await Self.snapshotLane(
                over: lanes[Int(PeerLane.snapshot.rawValue)], isEncrypted: dial.isEncrypted)
            snapshots = made.lane
            snapshotsEnded = made.ended
        } catch {
            for channel in lanes { channel.close(promise: nil) }
            throw error
        }
        lanes.remove(at: Int(PeerLane.snapshot.rawValue))
        self.lanes = lanes
    }

    private static func snapshotLane(
        over channel: any Channel, isEncrypted: Bool
    ) async throws -> (lane: SnapshotLane, ended: EventLoopFuture<Void>) {
        let bytesMax = PeerLimits.waitingBytesMax(.snapshot)
        if isEncrypted {
            let writer = try await LaneWriter(channel)
            return (.eventLoop(BulkLane(writer, waitingBytesMax: bytesMax)), channel.closeFuture)
        }
        let socket = try await channel.eventLoop.submit { try FrameSocket.take(from: channel) }.get()
        let ended = channel.eventLoop.makePromise(of: Void.self)
        let sender = FrameSender(socket, name: "strata-send", waitingBytesMax: bytesMax) { ended.succeed() }
        return (.thread(sender), ended.futureResult)
    }

    deinit {
        // The channel may never have run, if another connection to the same node came first.
        close()
    }

    func push(_ batch: PeerBatch, lane: PeerLane) {
        switch lane {
        case .control: control.push(batch)
        case .bulk: bulk.push(batch)
        case .snapshot:
            let batch = batch.counted(in: backlog)
            switch snapshots {
            case .thread(let sender): sender.push(batch.joined, share: batch.beginWaiting())
            case .eventLoop(let sender): sender.push(batch)
            }
        }
    }

    var dropped: UInt64 {
        let others = bulk.dropped + control.dropped
        switch snapshots {
        case .thread(let sender): return others + sender.dropped
        case .eventLoop(let sender): return others + sender.dropped
        }
    }

    func isStuck() async -> Bool {
        for lane in lanes where await lane.isStuck() { return true }
        return false
    }

    func run() async throws {
        let ends = lanes.map(\.closeFuture) + [snapshotsEnded]
        await withTaskCancellationHandler {
            await withTaskGroup(of: Void.self) { group in
                for end in ends { group.addTask { try? await end.get() } }
                await group.next()
                close()
            }
        } onCancel: {
            close()
        }
    }

    private func close() {
        for channel in lanes { channel.close(promise: nil) }
        control.end()
        bulk.end()
        switch snapshots {
        case .thread(let sender): sender.stop()
        case .eventLoop(let sender): sender.end()
        }
    }
}
