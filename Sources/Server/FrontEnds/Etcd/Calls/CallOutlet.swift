// Lets a call send its answers by itself.
import FrontEndKit
import GRPCCore

/// The parts of its connection that such a call needs.
struct CallOutlet {
    let transport: any EtcdTransport
    let leaderless: LeaderlessClock
    let header: (_ revision: UInt64) -> EtcdResponseHeader
    /// Ends the call; nil means success.
    let finish: (RPCError?) -> Void
}
