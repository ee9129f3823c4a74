// The way from a Watch stream to its transport. Messages leave in their order, and wait here while the client's window
// is full. The stream adds nothing new of its own accord meanwhile, so at most one batch of each watch waits.
import FrontEndKit
import GRPCCore
import NIOCore

/// The unsent responses of one stream.
final class WatchOutbox {
    private struct Message {
        let head: [UInt8]
        let body: [UInt8]
        let events: EncodedEvents?
    }

    private let call: EtcdCallID
    private let feed: WatchFeed
    private let shared: EtcdWatches
    /// Nil once the stream is over.
    private var transport: (any EtcdTransport)?
    private var waiting: CircularBuffer<Message> = CircularBuffer(initialCapacity: 1)
    private var needsFlush: Bool = false

    init(_ call: EtcdCallID, transport: any EtcdTransport, feed: WatchFeed, in shared: EtcdWatches) {
        self.feed = feed
        self.call = call
        self.transport = transport
        self.shared = shared
    }

    /// Whether a message would leave at once.
    func isFree() -> Bool { waiting.isEmpty && hasCapacity() }

    func send(_ response: WatchResponse) { send(response, [], of: nil) }

    /// Sends events as one response, or as fragments that nothing comes between.
    func send(_ events: EncodedEvents, to id: Int64, through revision: UInt64) {
        for (place, part) in events.parts.enumerated() {
            send(
                WatchResponse(id: id, revision: revision, isFragment: place < events.parts.count - 1), part, of: events)
        }
    }

    /// Sends what waits, as far as there is capacity.
    func drain() {
        while !waiting.isEmpty, hasCapacity() {
            let message = waiting.removeFirst()
            if let events = message.events { shared.pump.changeHeldBytes(by: -events.release()) }
            transmit(message.head, message.body)
        }
    }

    func flush() {
        if exchange(&needsFlush, with: false) { transport?.flush() }
    }

    func resumeInput() { transport?.resumeInput(of: call) }

    /// Ends the call. What waits is dropped: the client resumes after the last whole response that it has read.
    func finish(with failure: RPCError) {
        transport?.finish(call, with: failure)
        transport?.flush()
    }

    func close() {
        transport = nil
        while let message = waiting.popFirst() {
            if let events = message.events { shared.pump.changeHeldBytes(by: -events.release()) }
        }
    }

    private func hasCapacity() -> Bool {
        let isFree = transport?.capacity(forCall: call) == .free
        feed.isStalled = !isFree
        return isFree
    }

    private func send(_ response: WatchResponse, _ body: [UInt8], of events: EncodedEvents?) {
        let head = response.encoded(under: shared.header(revision: response.revision))
        if isFree() { return transmit(head, body) }
        if let events { shared.pump.changeHeldBytes(by: events.hold()) }
        waiting.append(Message(head: head, body: body, events: events))
    }

    private func transmit(_ head: [UInt8], _ body: [UInt8]) {
        transport?.send(head, body, on: call)
        needsFlush = true
    }
}
