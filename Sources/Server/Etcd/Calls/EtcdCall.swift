// One call of etcd's API, from its headers to its end.
import Base
import FrontEndKit
import Tracing

/// The state of one call. ``EtcdCalls`` moves it from stage to stage.
final class EtcdCall {
    enum Stage {
        /// Its caller is being identified, or it waits for history to be turned on.
        case opening
        /// A unary call waits for its message.
        case reading
        /// The node itself is answering.
        case answering
        /// With the request layer, or waiting to be submitted again.
        case submitted(KeyOperation)
        case renewing(LeaseRenewals)
        case watching(EtcdWatchStream)
    }

    let id: EtcdCallID
    /// Names the call at the request layer. An answer may come when a later call has the same `id`.
    let tag: UInt64
    let method: EtcdMethod
    let headers: EtcdHeaders
    let begun: UInt64 = MonotonicClock.now()
    var stage: Stage = .opening
    var caller: Caller = .stranger
    var trace: InstrumentationContext?
    var receivedBytes: Int = 0
    var isInputOver: Bool = false
    /// Set for a Range that needs more than one page.
    var gathered: GatheredRange?

    init(_ id: EtcdCallID, serial: UInt32, _ method: EtcdMethod, _ headers: EtcdHeaders) {
        self.id = id
        self.method = method
        self.headers = headers
        tag = UInt64(serial) << 32 | UInt64(UInt32(bitPattern: id))
    }

    static func id(ofTag tag: UInt64) -> EtcdCallID { EtcdCallID(truncatingIfNeeded: tag) }

    /// Whether there is time for a pause and another attempt.
    var mayWait: Bool {
        let limit: UInt64 = min(headers.timeout ?? .max, EtcdLimits.holdNanoseconds)
        return MonotonicClock.now() - begun + 2 * UInt64(EtcdLimits.holdPauseNanoseconds) < limit
    }

    /// Nil for a call without credentials. etcd's `token` has no scheme.
    var authorization: String? {
        guard let field = headers.credentials, !field.isEmpty else { return nil }
        return field.utf8.contains(UInt8(ascii: " ")) ? field : "Bearer " + field
    }
}
