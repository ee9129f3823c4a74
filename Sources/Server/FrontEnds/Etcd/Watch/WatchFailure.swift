// How the client learns that a watch did not begin, or has ended. A failure that another attempt or another node may
// avoid ends the whole stream with a status after which clients resume. Anything else concerns the one watch.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue

/// A failure of a `KeyWatch` in etcd's terms.
enum WatchFailure {
    case compacted(oldestRevision: UInt64)
    case refused(reason: String)
    /// The caller's credentials are missing or no longer valid.
    case signedOut(reason: String)
    case endsStream(RPCError)

    /// - Parameter error: a `WatchEnd` or an `AccessRefusal`.
    init(_ error: any Error) {
        if let refusal = error as? AccessRefusal {
            let reason = WatchResponse.reason(EtcdError.status(of: refusal))
            switch refusal.reason {
            case .denied: self = .refused(reason: reason)
            case .unauthenticated: self = .signedOut(reason: reason)
            case .limited, .unavailable: self = .endsStream(RPCError(code: .unavailable, message: refusal.message))
            }
            return
        }
        switch error as? WatchEnd ?? .closed {
        case .refused(.compacted(let oldest)): self = .compacted(oldestRevision: oldest)
        case .refused(.historyIsOff): self = .endsStream(EtcdError.historyIsOff)
        case .refused(let refusal): self = .refused(reason: refusal.description)
        case .failed(let failure):
            // Go's client gives up after etcd's "no leader", which only a stream with `hasleader` has asked for.
            let status = EtcdError.status(of: failure)
            let isLeaderless = status.message == EtcdError.noLeader.message
            self = .endsStream(isLeaderless ? RPCError(code: .unavailable, message: "\(failure)") : status)
        case .closed: self = .endsStream(EtcdError.stopped)
        }
    }
}
