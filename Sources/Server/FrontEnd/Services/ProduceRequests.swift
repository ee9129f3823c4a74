// Hands admitted record batches to the broker, each with its deadline, metrics and span. Small batches that an event
// loop reads in one pass reach the host together, whatever their partitions, so that they share writes and messages.
import Base
package import Broker
package import Cluster
import NIOCore
import NIOPosix

/// The produce requests of one front end.
package struct ProduceRequests: Sendable {
    /// A larger batch is left to the host's thread, so that the event loop can read the next one meanwhile.
    static let heldBytesMax: Int = 8 * 1024

    private let broker: any BrokerService
    private let inbox: HostInbox?
    private let pending: PendingRequests
    private let metrics: OperationMetrics

    /// - Parameter inbox: of the broker's host; with nil each batch goes alone.
    package init(broker: any BrokerService, inbox: HostInbox?, pending: PendingRequests, metrics: OperationMetrics) {
        self.broker = broker
        self.inbox = inbox
        self.pending = pending
        self.metrics = metrics
    }

    /// - Parameters:
    ///   - milliseconds: the client's time limit; nil for the server's.
    ///   - respond: called once, on any thread. `id` names a failed request in the node's log.
    package func submit(
        _ batch: [UInt8], to topic: String, _ partition: UInt32, acks: Acks, milliseconds: UInt32?,
        respond: @escaping @Sendable (Result<ProduceReceipt, RequestError>, _ id: String?) -> Void
    ) {
        let limit: Int64 = milliseconds.map(Int64.init) ?? PendingRequests.defaultMilliseconds
        let (begun, bytes): (UInt64, Int) = (MonotonicClock.now(), batch.count)
        let span: RecordedSpan? = metrics.startSpan()
        span?.name(topic: topic, partition: partition)
        let waiting = pending.begin(.write, within: limit) { [metrics] (result: Result<ProduceReceipt, RequestError>) in
            let outcome: RequestOutcome = RequestOutcome(result)
            metrics.record(since: begun, outcome)
            span?.end(outcome)
            metrics.count(received: bytes, sent: 0)
            guard case .failure(let error) = result else { return respond(result, nil) }
            respond(result, metrics.nameFailure(outcome, why: "\(error)"))
        }
        guard let waiting else { return }
        if bytes <= Self.heldBytesMax { holdTurnUntilEndOfPass() }
        // Stop waiting for a leader before the client's time-out, so that the client gets a definite "not written".
        let patience: Int64 = min(limit - limit / 4, Int64(BrokerLimits.readyWaitMilliseconds))
        broker.produce(topic: topic, partition: partition, batch: batch, acks: acks, waitMilliseconds: UInt32(patience))
        {
            waiting.resolve($0)
        }
    }

    private func holdTurnUntilEndOfPass() {
        guard let inbox, let loop: any EventLoop = MultiThreadedEventLoopGroup.currentEventLoop, inbox.holdTurn() else {
            return
        }
        loop.execute { inbox.releaseTurn() }
    }
}
