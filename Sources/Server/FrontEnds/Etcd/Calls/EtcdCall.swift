// One call of etcd's API, from its headers to its end.
import Base
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import Tracing

/// The state of one call. ``EtcdCalls`` moves it from stage to stage.
final class EtcdCall {
    enum Stage {
        /// Its caller is being identified, or it waits for a leader or for history to be turned on.
        case opening
        /// A unary call waits for its message.
        case reading
        /// The node itself is answering.
        case answering
        /// With the request layer, or waiting to be submitted again.
        case submitted(KeyOperation)
        /// The next part of its ``LongRange`` waits for capacity in the transport.
        case sending(LongRange)
        /// Its requests go to the request layer one after another.
        case stepping(CallSteps)
        case renewing(LeaseRenewals)
        case watching(EtcdWatchStream)
    }

    let id: EtcdCallID
    /// Names the call at the request layer. An answer may come when a later call has the same `id`.
    let tag: UInt64
    let method: EtcdMethod
    let headers: EtcdHeaders
    let begun: UInt64 = MonotonicClock.now()
    private(set) var stage: Stage = .opening
    private(set) var caller: Caller = .unauthenticated
    let trace: InstrumentationContext?
    private(set) var receivedBytes: Int = 0
    /// From the headers until the request was whole. The client's deadline includes this time; the node's limits don't.
    private(set) var arrivalNanoseconds: UInt64 = 0
    private(set) var isInputOver: Bool = false
    /// Set for a Range that needs more than one page.
    private(set) var range: LongRange?
    private var leaderlessNanoseconds: Int64 = 0
    /// Counts a large request for as long as the call holds it.
    private var submitted: MemoryGrant?

    init(_ id: EtcdCallID, serial: UInt32, _ method: EtcdMethod, _ headers: EtcdHeaders, tracer: TraceFile?) {
        self.id = id
        self.method = method
        self.headers = headers
        trace = headers.traceParent.flatMap { parent in
            tracer?.caller(["traceparent": .string(parent)] as Metadata, GRPCTraceExtractor())
        }
        tag = UInt64(serial) << 32 | UInt64(UInt32(bitPattern: id))
    }

    static func id(ofTag tag: UInt64) -> EtcdCallID { EtcdCallID(truncatingIfNeeded: tag) }

    func enter(_ next: Stage) { stage = next }

    func identify(as known: Caller) { caller = known }

    func noteRequest(bytes: Int) { (receivedBytes, arrivalNanoseconds) = (bytes, MonotonicClock.now() - begun) }

    /// Notes what the request counts against the budget, and against ``EtcdLimits/submittedBytesMax``.
    func noteSubmitted(_ grant: MemoryGrant) { submitted = grant }

    func drainSubmittedBytes() -> Int { submitted.take()?.bytes ?? 0 }

    func endInput() { isInputOver = true }

    func keep(_ long: LongRange) { range = long }

    /// Whether there is time for a pause and another attempt.
    var mayWait: Bool {
        let limit = min(headers.timeout ?? .max, arrivalNanoseconds + EtcdLimits.holdNanoseconds)
        return MonotonicClock.now() - begun + 2 * UInt64(EtcdLimits.holdPauseNanoseconds) < limit
    }

    /// Counts a pause of a call with `hasleader` that has found no leader; false if it is to be refused instead.
    /// Clients resume their watches the moment that a leader dies, and give them up for good at "no leader". So a new
    /// Watch stream outlasts an election as an open one does.
    func pauseForLeader() -> Bool {
        leaderlessNanoseconds += EtcdLimits.holdPauseNanoseconds
        let limit = Int64(EtcdWatchLimits.leaderlessSecondsMax) * 1_000_000_000
        return method == .watch && leaderlessNanoseconds <= limit
    }
}
