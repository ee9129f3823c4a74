// One watch over as many streams as it takes: when a member fails or loses its leader, another one continues.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

final class ResumingWatch: Sendable {
    /// Takes changes or progress, and returns whether the watch goes on.
    typealias Receiver = @Sendable (KeyChanges) async -> Bool

    /// How often the client requests a progress report. The reports advance a quiet watch's position, so that it can
    /// resume on another member that has compacted older revisions.
    static let progressPeriod: Duration = .seconds(5)

    private let client: StrataClient
    private let keys: KeySelection
    private let includesPrevious: Bool
    private let position: Mutex<WatchPosition>

    init(_ client: StrataClient, _ keys: KeySelection, from revision: UInt64?, includesPrevious: Bool = false) {
        self.client = client
        self.keys = keys
        self.includesPrevious = includesPrevious
        position = Mutex(WatchPosition(from: revision))
    }

    /// Watches until `receive` returns false.
    func run(_ receive: @escaping Receiver) async throws {
        var address = client.servers.next()
        var deadline = client.newDeadline
        // A refusal that another member may not share, and the members that were asked since.
        var refusal: ClientError?
        var asked: Set<String> = []
        while true {
            let (begun, before): (ClientClock.Instant, UInt64?) = (client.clock.now, position.withLock { $0.next })
            guard let failure = await attempt(at: address, until: deadline, receive) else { return }
            try Task.checkCancellation()
            let reached = position.withLock { $0 }
            if reached.next != before { (refusal, asked) = (nil, []) }
            if reached.isAccepted { deadline = client.newDeadline }
            // Without history, a member that has restarted lacks changes that the others have.
            if failure.reason == .compacted || failure.reason == .unsupported || failure.code == .tlsRefused {
                refusal = refusal ?? failure
            } else if failure.code != .unavailable {
                throw failure
            }
            if let refusal {
                asked.insert(address)
                guard let other = client.endpoints.first(where: { !asked.contains($0) }) else { throw refusal }
                address = other
                continue
            }
            client.servers.avoid(address, afterAttemptSince: reached.isAccepted ? client.clock.now : begun)
            guard client.clock.now + client.options.retryPause < deadline else { throw failure }
            try await client.clock.sleep(for: client.options.retryPause)
            address = client.servers.next()
        }
    }

    /// Runs one stream. Returns nil if `receive` ended it, and `unavailable` if another stream may succeed.
    private func attempt(
        at address: String, until deadline: ClientClock.Instant, _ receive: @escaping Receiver
    ) async -> ClientError? {
        position.withLock { $0.beginStream() }
        let timeout = client.attemptTime(until: deadline, isRepeatable: true)
        do {
            try await withThrowingTaskGroup(of: Bool.self) { group in
                group.addTask {
                    try await self.stream(from: address, receive)
                    return true
                }
                group.addTask {
                    try await self.client.clock.sleep(for: timeout)
                    if self.position.withLock({ $0.isAccepted }) { return false }
                    throw ClientError(.unavailable, "\(address) did not accept the watch in time")
                }
                while try await group.next() == false {}
                group.cancelAll()
            }
            return nil
        } catch {
            if let error = error as? RPCError, let refusal = ClientError(etcd: error, from: address) { return refusal }
            switch client.judge(error, from: address, wasSent: false, isIdempotent: true) as Attempt<Void> {
            case .done: return nil
            case .retry(let failure, _): return ClientError(.unavailable, failure.description)
            case .failed(let failure): return failure
            }
        }
    }

    private func stream(from address: String, _ receive: @escaping Receiver) async throws {
        var metadata = StrataClient.etcdMetadata
        // A member that is cut off ends the stream, instead of reporting nothing.
        metadata.addString("true", forKey: "hasleader")
        let requests = StreamingClientRequest<Etcdserverpb_WatchRequest>(metadata: metadata) { writer in
            try await writer.write(self.creation)
            var progress = Etcdserverpb_WatchRequest()
            progress.progressRequest = Etcdserverpb_WatchProgressRequest()
            while (try? await self.client.clock.sleep(for: Self.progressPeriod)) != nil {
                try await writer.write(progress)
            }
        }
        let service = Etcdserverpb_Watch.Client(wrapping: try client.pool.connection(to: address))
        try await service.watch(request: requests, options: client.streamOptions) { responses in
            for try await response in responses.messages {
                let batch = try self.position.withLock { try $0.receive(response) }
                if let batch, await !receive(batch) { return }
            }
            throw ClientError(.unavailable, "\(address) ended the watch")
        }
    }

    private var creation: Etcdserverpb_WatchRequest {
        var request = Etcdserverpb_WatchRequest()
        request.createRequest.key = keys.start
        request.createRequest.rangeEnd = keys.end
        request.createRequest.startRevision = Int64(clamping: position.withLock { $0.next } ?? 0)
        request.createRequest.prevKv = includesPrevious
        request.createRequest.fragment = true
        return request
    }
}
