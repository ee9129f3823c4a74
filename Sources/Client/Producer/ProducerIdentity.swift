// Idempotent producing: each batch carries a producer id, an epoch and a sequence, so the cluster stores a resent batch
// once. After a batch with an unknown outcome the id is replaced, because its next sequence is unknown.
internal import GRPCCore
internal import Records
internal import StrataProtocol

/// The ids of one producer, shared by its partitions.
actor ProducerIdentities {
    struct Identity: Hashable, Sendable {
        var id: Int64
        var epoch: Int16
    }

    private let client: StrataClient
    private var newest: Identity?
    /// The request in flight for a new id.
    private var request: Task<Result<Identity, ClientError>, Never>?
    /// The options say that batches are not numbered.
    private let isOff: Bool

    init(_ client: StrataClient, isOff: Bool) {
        self.client = client
        self.isOff = isOff
    }

    /// Returns the newest id, or fetches a new one if the newest is `spent`.
    /// - Parameter deadline: concurrent callers share the first caller's request and deadline.
    /// - Returns: nil if batches are not numbered.
    func identity(
        insteadOf spent: Identity?, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> Identity? {
        if isOff { return nil }
        if let newest, newest != spent { return newest }
        if let request { return try await request.value.get() }
        let request = Task { await client.newProducerIdentity(until: deadline) }
        self.request = request
        let result = await request.value
        self.request = nil
        newest = try result.get()
        return newest
    }
}

extension StrataClient {
    /// Fetches a producer id.
    fileprivate func newProducerIdentity(
        until deadline: ClientClock.Instant
    ) async -> Result<ProducerIdentities.Identity, ClientError> {
        do throws(ClientError) {
            // An unused id is harmless.
            let identity = try await retryingIdempotent(until: deadline) {
                (address, options) -> Attempt<ProducerIdentities.Identity> in
                let response = try await self.broker(address).initProducer(.init(), options: options)
                if let error = ClientError(response.error, response.errorMessage) {
                    return error.code == .invalid ? .failed(error) : .retry(error, leader: nil)
                }
                let epoch = Int16(truncatingIfNeeded: response.producerEpoch)
                return .done(ProducerIdentities.Identity(id: response.producerID, epoch: epoch))
            }
            return .success(identity)
        } catch {
            return .failure(error)
        }
    }
}

/// Numbers the batches of one partition. The sequence moves on only when a batch is known to be stored.
struct BatchNumbers {
    private var identity: ProducerIdentities.Identity?
    private var sequence: Int32 = 0
    private(set) var isSpent = false

    /// The id, epoch and sequence for the next batch. The sequence advances in `stored(_:)`.
    var producer: RecordBatch.Producer {
        guard let identity else { return RecordBatch.Producer() }
        return RecordBatch.Producer(id: identity.id, epoch: identity.epoch, baseSequence: sequence)
    }

    var isNumbered: Bool { identity != nil }

    /// Gets an id if there is none or the current one is spent.
    mutating func prepare(
        _ identities: ProducerIdentities, until deadline: ClientClock.Instant
    ) async throws(ClientError) {
        guard identity == nil || isSpent else { return }
        let next = try await identities.identity(insteadOf: identity, until: deadline)
        identity = next
        sequence = 0
        isSpent = false
    }

    /// Takes a transaction's id. Sequences go on across transactions, and begin again with each epoch.
    mutating func use(_ next: ProducerIdentities.Identity) {
        if identity != next { (identity, sequence) = (next, 0) }
    }

    /// A batch was stored. Sequences count records modulo 2^31.
    mutating func stored(_ records: Int) {
        sequence = Int32(truncatingIfNeeded: (Int(sequence) + records) & Int(Int32.max))
    }

    /// Retires the id: the last batch's outcome is unknown, or the cluster has forgotten the id.
    mutating func spend() { isSpent = true }
}
