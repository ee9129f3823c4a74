// Batches the offset commits of a client's consumers. Commits that arrive while calls to the same server are in flight
// share the next call. A single consumer is not delayed. Each commit gets its own response, which its caller
// interprets. A call times out at the earliest deadline of its commits.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

final class CommitQueue: Sendable {
    private struct Item {
        let request: Strata_V1_CommitOffsetsRequest
        let deadline: ClientClock.Instant
        let sent: SentFlag
        let answer: CheckedContinuation<Result<Strata_V1_CommitOffsetsResponse, any Error>, Never>
    }

    private struct Lane {
        var waiting: [Item] = []
        var callsUnderWay = 0
        /// The last call carried several commits, so more are likely to follow.
        var hasCompany = false
    }

    /// The most concurrent calls to one server: one is answered while the next is on its way.
    private static let callsMax = 2
    /// The most commits in one call. The others go with the next call.
    private static let commitsMax = 1_000
    /// A call takes no further commit once it carries this many offsets. A server limits the elements of a request.
    private static let offsetsMax: Int = 100_000
    /// How long a call lingers if the last call carried several commits. Otherwise the first member to get its response
    /// would send its next commit alone, and all others would wait for that call.
    private static let linger = Duration.milliseconds(1)

    private let clock: ClientClock
    /// The queue of each server, by its address.
    private let lanes = Mutex<[String: Lane]>([:])

    init(clock: ClientClock) { self.clock = clock }

    /// Sends a commit as part of a batch.
    /// - Parameter sent: set if the call fails after it may have been sent.
    /// - Throws: the error of the shared call.
    func commit(
        _ request: Strata_V1_CommitOffsetsRequest, over connection: ConnectionPool.Connection, to address: String,
        within timeout: Duration, _ options: CallOptions, sent: SentFlag
    ) async throws -> Strata_V1_CommitOffsetsResponse {
        let result = await withCheckedContinuation { continuation in
            let item = Item(request: request, deadline: clock.now + timeout, sent: sent, answer: continuation)
            let begins = lanes.withLock { lanes in
                lanes[address, default: Lane()].waiting.append(item)
                guard lanes[address, default: Lane()].callsUnderWay < Self.callsMax else { return false }
                lanes[address]?.callsUnderWay += 1
                return true
            }
            if begins { Task { await send(over: connection, to: address, options) } }
        }
        return try result.get()
    }

    /// Calls the server until the queue is empty.
    private func send(over connection: ConnectionPool.Connection, to address: String, _ options: CallOptions) async {
        while true {
            if lanes.withLock({ $0[address]?.hasCompany == true }) { try? await clock.sleep(for: Self.linger) }
            guard let items = next(address) else { return }
            var request = Strata_V1_CommitManyRequest()
            request.commits = items.map(\.request)
            let timeout = max((items.map(\.deadline).min() ?? clock.now) - clock.now, .zero)
            let sent = SentFlag()
            do {
                let response: Strata_V1_CommitManyResponse = try await clock.throwingCall(within: timeout, options) {
                    [request] in
                    try await connection.once(
                        request, Strata_V1_ConsumerGroups.Method.CommitMany.descriptor, options: $0, sent: sent)
                }
                guard response.commits.count == items.count else {
                    throw RPCError(code: .internalError, message: "the server has not answered every commit")
                }
                for (item, answer) in zip(items, response.commits) { item.answer.resume(returning: .success(answer)) }
            } catch {
                for item in items {
                    if sent.isSet { item.sent.set() }
                    item.answer.resume(returning: .failure(error))
                }
            }
        }
    }

    /// Dequeues the commits for the next call. After nil, the calling task must end.
    private func next(_ address: String) -> [Item]? {
        lanes.withLock { lanes in
            guard var lane = lanes.removeValue(forKey: address) else { return nil }
            var offsets = 0
            let items = Array(
                lane.waiting.prefix(Self.commitsMax).prefix { item in
                    defer { offsets += item.request.offsets.count }
                    return offsets < Self.offsetsMax
                })
            lane.waiting.removeFirst(items.count)
            lane.hasCompany = items.count > 1
            if items.isEmpty { lane.callsUnderWay -= 1 }
            if lane.callsUnderWay > 0 { lanes[address] = lane }
            return items.isEmpty ? nil : items
        }
    }
}
