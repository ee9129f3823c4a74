// A LeaseKeepAlive stream. Its renewals go through the log side by side, and are answered in the order of their
// arrival. A client that does not read its answers is not read from.
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore
import StrataProtocol

/// The open renewals of one stream, on its connection's event loop.
final class LeaseRenewals: KeyClient {
    private let call: EtcdCallID
    private let caller: Caller
    private let requests: KeyDispatcher
    private let metrics: OperationMetrics
    /// Nil once the call has ended.
    private var outlet: CallOutlet?
    /// Outlives `outlet`, because the end of the call must be flushed too.
    private weak var transport: (any EtcdTransport)?
    /// Oldest first. The first has the tag `answered`.
    private var open: CircularBuffer<(lease: Int64, response: [UInt8]?)> = CircularBuffer(initialCapacity: 1)
    private var answered: UInt64 = 0
    private var isBackedUp: Bool = false
    private var isInputOver: Bool = false

    /// - Parameter requiresLeader: the stream ends without a leader even if no renewal waits.
    init(
        _ call: EtcdCallID, requiresLeader: Bool, caller: Caller, requests: KeyDispatcher, metrics: OperationMetrics,
        outlet: CallOutlet
    ) {
        self.call = call
        self.caller = caller
        self.requests = requests
        self.metrics = metrics
        self.outlet = outlet
        transport = outlet.transport
        outlet.leaderless.add(self, seconds: EtcdLimits.leaderlessRenewalSecondsMax) { [self] in
            guard let outlet = self.outlet, requiresLeader || !open.isEmpty else { return }
            // A renewal that waits may still be applied.
            outlet.finish(EtcdError.noLeader.coded(.errorRequestTimedOut))
            sendAnswers()
        }
    }

    var wantsMessage: Bool { !isBackedUp && open.count < EtcdLimits.openRenewalsMax }

    func receive(_ message: [UInt8]) throws(RPCError) {
        let lease = try EtcdMethod.numbers(in: RequestFields(message)).first
        let request = KeyTicket(
            from: self, tag: answered + UInt64(open.count), caller: caller, counting: .request(metrics),
            receivedBytes: message.count)
        open.append((lease, nil))
        requests.submit(.keyspace(.renewLease(id: lease), session: nil, consistency: .linearizable), request)
    }

    func endInput() {
        isInputOver = true
        sendInOrder()
    }

    /// The transport may have capacity again.
    func resume() { sendInOrder() }

    func close() { outlet.take()?.leaderless.remove(self) }

    func capacity(for tag: UInt64) -> AnswerCapacity { outlet == nil ? .gone : .free }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        guard let outlet else { return 0 }
        let place = Int(tag - answered)
        do throws(RPCError) {
            guard case .keyspace(let renewed) = answer else { throw EtcdError.status(of: answer) }
            let response = try EtcdMethod.leaseKeepAlive.response(
                to: .renewLease(id: open[offset: place].lease), renewed.outcome, header: outlet.header(renewed.revision)
            )
            open[offset: place].response = response
            sendInOrder()
            return response.count
        } catch {
            // The client opens a new stream, and renews all its leases there.
            outlet.finish(error)
            return 0
        }
    }

    func sendAnswers() { transport?.flush() }

    private func sendInOrder() {
        guard let outlet else { return }
        let wanted = wantsMessage
        while let response = open.first?.response {
            open.removeFirst()
            answered += 1
            outlet.transport.send(response, [], on: call)
        }
        if isInputOver, open.isEmpty { return outlet.finish(nil) }
        isBackedUp = outlet.transport.capacity(forCall: call) == .full
        if wantsMessage, !wanted { outlet.transport.resumeInput(of: call) }
    }
}
