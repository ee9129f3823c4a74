// One call of `LogBroker.ProduceStream`, and the producers that use it. Batches that are ready together leave in one
// write, whatever their partitions. Each producer gets its answers in its own task, and decides what is sent again.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

final class ProduceStream: Sendable {
    /// The server's window for one stream. All producers of a stream share it, each with a fixed part. So a partition
    /// that gets no answers blocks no other. A producer that does not fit uses another stream.
    static let batchesMax: Int = 1024

    /// An event that the stream sends to a producer.
    enum Event: Sendable {
        case answer(Strata_V1_ProduceResponse)
        /// The stream may be stuck. The producer should wait for its answers, and then use another stream.
        case retired
        /// The producer's own state has changed, so that it may be done with the stream.
        case changed
        /// Nil if the server ended the call with OK.
        case ended(Failure?)
    }

    struct Failure: Sendable {
        let error: any Error
        let wasAccepted: Bool
        /// Some batch, of any producer, had an answer.
        let wasAnswered: Bool
    }

    /// A producer's use of a stream, until ``leave()``.
    final class Seat: Sendable {
        /// The producer's events. It buffers at most one answer for each batch in flight, and a few other events.
        let events: AsyncStream<Event>
        fileprivate let signal: AsyncStream<Event>.Continuation
        fileprivate let producer: PartitionProducer
        private let stream: ProduceStream

        fileprivate init(_ producer: PartitionProducer, on stream: ProduceStream) {
            (events, signal) = AsyncStream<Event>.makeStream()
            self.producer = producer
            self.stream = stream
        }

        /// Makes the stream ask the producer for its next batches.
        func announce() { stream.announce(self) }

        func noteChange() { signal.yield(.changed) }

        func leave() { stream.remove(self) }
    }

    private struct State {
        var seats: [ObjectIdentifier: Seat] = [:]
        /// The sum of the producers' limits on batches in flight.
        var batches: Int = 0
        /// The seats that have announced batches.
        var ready: [Seat] = []
        /// The requests without an answer, each with the id that its producer gave it.
        var open: [UInt64: (seat: Seat, id: UInt64)] = [:]
        var nextID: UInt64 = 0
        /// The writer, while it waits for batches.
        var writer: CheckedContinuation<Void, Never>?
        var task: Task<Void, Never>?
        var hasWriter: Bool = false
        /// No producer may join any more.
        var isRetired: Bool = false
    }

    private let state: Mutex<State> = Mutex(State())

    var isRetired: Bool { state.withLock { $0.isRetired } }

    /// Begins a call, which ends when its last producer has left.
    static func open(to address: String, for producer: PartitionProducer, of client: StrataClient) -> (
        stream: ProduceStream, seat: Seat
    ) {
        let stream = ProduceStream()
        let seat = stream.state.withLock { state in
            state.task = Task { await stream.call(address, client) }
            return stream.seat(producer, &state)
        }
        return (stream, seat)
    }

    /// Nil if the stream is full or retired.
    func join(_ producer: PartitionProducer) -> Seat? {
        state.withLock { state in
            guard !state.isRetired, producer.batchesMax <= Self.batchesMax - state.batches else { return nil }
            return seat(producer, &state)
        }
    }

    private func seat(_ producer: PartitionProducer, _ state: inout State) -> Seat {
        let seat = Seat(producer, on: self)
        state.seats[ObjectIdentifier(seat)] = seat
        state.batches += producer.batchesMax
        return seat
    }

    private func announce(_ seat: Seat) {
        state.withLock { (state: inout State) -> CheckedContinuation<Void, Never>? in
            guard state.seats[ObjectIdentifier(seat)] != nil else { return nil }
            state.ready.append(seat)
            return state.writer.take()
        }?.resume()
    }

    /// A producer that leaves without all its answers retires the stream.
    private func remove(_ seat: Seat) {
        seat.signal.finish()
        var others: [Seat] = []
        var abandoned: Task<Void, Never>?
        let writer: CheckedContinuation<Void, Never>? = state.withLock { state in
            guard state.seats.removeValue(forKey: ObjectIdentifier(seat)) != nil else { return nil }
            state.batches -= seat.producer.batchesMax
            guard state.seats.isEmpty || !state.isRetired && state.open.values.contains(where: { $0.seat === seat })
            else { return nil }
            state.isRetired = true
            others = Array(state.seats.values)
            if others.isEmpty, !state.open.isEmpty || !state.hasWriter { abandoned = state.task }
            return state.writer.take()
        }
        for other in others { other.signal.yield(.retired) }
        abandoned?.cancel()
        writer?.resume()
    }
}

// MARK: - The call

extension ProduceStream {
    private func call(_ address: String, _ client: StrataClient) async {
        let outgoing = StreamingClientRequest<Strata_V1_ProduceRequest> { writer in
            self.state.withLock { $0.hasWriter = true }
            while let messages = await self.nextMessages() {
                if !messages.isEmpty { try await writer.write(contentsOf: messages) }
            }
        }
        let (accepted, answered) = (SentFlag(), SentFlag())
        var failure: Failure?
        do {
            try await client.broker(address).produceStream(request: outgoing, options: client.streamOptions) {
                response in
                if case .success = response.accepted { accepted.set() }
                for try await message in response.messages {
                    answered.set()
                    self.deliver(message)
                }
            }
        } catch {
            failure = Failure(error: error, wasAccepted: accepted.isSet, wasAnswered: answered.isSet)
        }
        let seats = state.withLock { exchange(&$0, with: State(isRetired: true)).seats }
        for seat in seats.values { seat.signal.yield(.ended(failure)) }
    }

    /// Waits for the next write. Nil when there will be no more.
    private func nextMessages() async -> [Strata_V1_ProduceRequest]? {
        await waitForBatches()
        let ready = state.withLock { $0.seats.isEmpty ? nil : exchange(&$0.ready, with: []) }
        guard let ready, !Task.isCancelled else { return nil }
        var messages: [Strata_V1_ProduceRequest] = []
        for seat in ready {
            let start = messages.count
            messages += seat.producer.beginMessages(at: seat)
            state.withLock { state in
                for place in start..<messages.count {
                    state.open[state.nextID] = (seat, exchange(&messages[place].requestID, with: state.nextID))
                    state.nextID += 1
                }
            }
        }
        return messages
    }

    /// The batches are taken only after the wait, so that those which come while this task wakes share its write.
    private func waitForBatches() async {
        await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                let goesOn = state.withLock { state in
                    if !state.ready.isEmpty || state.seats.isEmpty || Task.isCancelled { return true }
                    state.writer = continuation
                    return false
                }
                if goesOn { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.writer.take() }?.resume()
        }
    }

    private func deliver(_ message: consuming Strata_V1_ProduceResponse) {
        let id = message.requestID
        guard let request = state.withLock({ $0.open.removeValue(forKey: id) }) else { return }
        message.requestID = request.id
        request.seat.signal.yield(.answer(message))
    }
}

/// The streams that a client's producers share. Only producers of the same topic share a stream, because a refused
/// permission ends a stream.
final class ProduceStreams: Sendable {
    private struct Destination: Hashable {
        let address: String
        let topic: [UInt8]
    }

    private let streams: Mutex<[Destination: [ProduceStream]]> = Mutex([:])

    func join(
        _ producer: PartitionProducer, of topic: String, at address: String, _ client: StrataClient
    ) -> ProduceStream.Seat {
        let destination = Destination(address: address, topic: Array(topic.utf8))
        return streams.withLock { streams in
            for stream in streams[destination] ?? [] {
                if let seat = stream.join(producer) { return seat }
            }
            streams = streams.mapValues { $0.filter { !$0.isRetired } }.filter { !$0.value.isEmpty }
            let (stream, seat) = ProduceStream.open(to: address, for: producer, of: client)
            streams[destination, default: []].append(stream)
            return seat
        }
    }
}
