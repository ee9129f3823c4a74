// The way out for a call that sends its answers by itself.
import FrontEndKit
import GRPCCore

/// What such a call needs of its connection.
struct CallOutlet {
    let transport: any EtcdTransport
    let leaderless: LeaderlessClock
    let header: (_ revision: UInt64) -> EtcdResponseHeader
    /// Ends the call; nil means success.
    let finish: (RPCError?) -> Void
}
