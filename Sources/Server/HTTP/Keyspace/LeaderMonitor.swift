// Ends watches when their node has lost the leader, so that their clients resume at another node. An ordinary election
// must not end them, and an idle watch must not need a timer of its own for this.
import Cluster
import HTTPTypes
import NIOCore

/// The streams of one event loop that need a leader.
final class LeaderMonitor {
    /// The streams end after this many checks in a row, one each second, that find no leader.
    static let leaderlessSecondsMax: Int = 3
    static let noLeader: HTTPProblem = HTTPProblem(
        status: .serviceUnavailable, message: "this node knows no leader; use another")

    private let loop: any EventLoop
    private var streams: [ObjectIdentifier: WatchStream] = [:]
    private var isCheckDue: Bool = false

    init(on loop: any EventLoop) { self.loop = loop }

    func add(_ stream: WatchStream, of node: any NodeStatusService) {
        streams[ObjectIdentifier(stream)] = stream
        if !isCheckDue { scheduleCheck(of: node, leaderlessSeconds: 0) }
    }

    func remove(_ stream: WatchStream) { streams[ObjectIdentifier(stream)] = nil }

    private func scheduleCheck(of node: any NodeStatusService, leaderlessSeconds: Int) {
        isCheckDue = true
        loop.assumeIsolated().scheduleTask(in: .seconds(1)) { [self] () -> Void in
            isCheckDue = false
            let seconds = node.status().leader == nil ? leaderlessSeconds + 1 : 0
            if streams.isEmpty || seconds >= Self.leaderlessSecondsMax {
                for stream in exchange(&streams, with: [:]).values { stream.end(Self.noLeader) }
            } else {
                scheduleCheck(of: node, leaderlessSeconds: seconds)
            }
        }
    }
}
