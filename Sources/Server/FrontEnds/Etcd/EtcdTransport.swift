// The transport of the calls of etcd's API: a gRPC connection, or a request of the JSON gateway. Both exchange protobuf
// messages with ``EtcdCalls``, on the connection's event loop.
package import FrontEndKit
package import GRPCCore

/// Names a call among those of one transport.
package typealias EtcdCallID = Int32

/// A part of a `RangeResponse` that is made while it is sent. Each part has whole fields.
package enum AnswerPart {
    /// The header.
    case first(messageBytes: Int)
    /// At least one record.
    case records
    /// The fields after the records, which may be none.
    case last
}

/// The way out for a connection's calls. No method may call back into ``EtcdCalls``; each ignores an ended call.
package protocol EtcdTransport: AnyObject {
    /// Whether the call's client reads what it is sent. After `.full`, the transport calls ``EtcdCalls/resume()`` when
    /// it has capacity again, or when the call has gone.
    func capacity(forCall call: EtcdCallID) -> AnswerCapacity

    /// Queues one message, which is `head` followed by `body`. Many watches can share one `body`.
    func send(_ head: [UInt8], _ body: [UInt8], on call: EtcdCallID)

    /// Queues a part of a call's only message. From the first part on, the call has its own limit of unsent bytes, as a
    /// stream has. A failure before the last part leaves the message unfinished.
    func send(_ bytes: [UInt8], as part: AnswerPart, on call: EtcdCallID)

    /// Ends a call after its queued messages; nil means success. A failure may drop what a full stream still holds.
    func finish(_ call: EtcdCallID, with failure: RPCError?)

    /// Says that ``EtcdCalls/wantsMessage(on:)`` has become true. The transport delivers in a later task of the event
    /// loop.
    func resumeInput(of call: EtcdCallID)

    /// Writes what is queued to the socket. Inside a call from the transport it is not needed.
    func flush()
}

/// The metadata of a call.
package struct EtcdHeaders: Sendable {
    /// `authorization`, or else etcd's `token`, as the client sent it.
    package var credentials: String?
    /// Nanoseconds until the client gives up.
    package var timeout: UInt64?
    package var requestID: String?
    /// etcd's `hasleader: true`: the call fails, or the stream ends, when the node knows no leader.
    package var requiresLeader: Bool = false
    /// `strata-session: CLIENT,SEQUENCE,ACKNOWLEDGED`, unparsed: the write applies at most once.
    package var session: String?
    /// `strata-history: optional`: the client knows that without history a record's creation and version are 0.
    package var acceptsNoHistory: Bool = false
    /// `traceparent`.
    package var traceParent: String?

    package init() {}

    /// Nil for a call without credentials. etcd's `token` has no scheme.
    var authorization: String? {
        guard let field = credentials, !field.isEmpty else { return nil }
        return field.utf8.contains(UInt8(ascii: " ")) ? field : "Bearer " + field
    }

    /// Takes note of a header, whose name is in lower case. Those of gRPC itself are the transport's to read.
    package mutating func note(_ name: String, _ value: String) {
        switch name {
        case "authorization": credentials = value
        case "token": credentials = credentials ?? value
        case "hasleader": requiresLeader = value == "true"
        case "strata-session": session = value
        case "strata-history": acceptsNoHistory = value == "optional"
        case "traceparent": traceParent = value
        default: break
        }
    }
}
