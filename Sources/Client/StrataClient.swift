// The Swift client of a Strata cluster: topics, records and keys over gRPC. It finds the leaders and retries requests
// that certainly were not carried out. It retries a write with an unknown outcome only if the cluster drops duplicates
// or the caller allows it.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol

/// A client of one cluster. Create one and share it; close it at the end.
///
/// ```swift
/// let client = try StrataClient(endpoints: ["127.0.0.1:7001", "127.0.0.1:7002"])
/// try await client.createTopic("events", partitions: 6)
/// let receipt = try await client.produce(topic: "events", partition: 0, records: [OutgoingRecord(value: bytes)])
/// await client.close()
/// ```
public final class StrataClient: Sendable {
    /// Addresses to begin with, host:port of gRPC listeners; any member will do.
    public let endpoints: [String]
    /// The options that the client was created with.
    public let options: ClientOptions

    let clock: ClientClock
    let pool: ConnectionPool
    let pipelines: KeyPipelines
    let produceStreams: ProduceStreams = ProduceStreams()
    let transactionStreams: TransactionStreams
    let routing = PartitionRouting()
    /// Caches each consumer group's coordinator, under the group's name and partition 0.
    let coordinators = PartitionRouting()
    let commits: CommitQueue
    let sessions: WriteSessions
    let servers: ServerChoice

    /// Creates a client, which connects on first use.
    /// - Throws: ``ClientError/Code/invalid`` if `endpoints` is empty or has a malformed address, or if credentials
    ///   would cross a network without TLS.
    public convenience init(endpoints: [String], options: ClientOptions = ClientOptions()) throws(ClientError) {
        try self.init(endpoints: endpoints, options: options, clock: ContinuousClock())
    }

    /// Creates a client whose deadlines, pauses, lingers and heartbeats follow `clock`.
    package init(
        endpoints: [String], options: ClientOptions, clock: some Clock<Duration>, names: HostNames = .shared
    ) throws(ClientError) {
        guard !endpoints.isEmpty else {
            throw ClientError(.invalid, "a client needs the address of at least one server")
        }
        for endpoint in endpoints {
            let host = try ConnectionPool.parse(endpoint).host
            try options.credentials?.checkSending(to: host, isEncrypted: options.tls != nil)
        }
        self.endpoints = endpoints
        self.options = options
        self.clock = ClientClock(clock)
        commits = CommitQueue(clock: self.clock)
        sessions = WriteSessions(clock: self.clock)
        servers = ServerChoice(endpoints: endpoints, clock: self.clock)
        transactionStreams = TransactionStreams(idleMax: options.requestTimeout)
        pool = ConnectionPool(options, names: names)
        pipelines = KeyPipelines(pool)
    }

    /// Closes the client's sessions and then all connections, waiting at most one second for each step. Requests that
    /// are still unfinished then fail.
    public func close() async {
        await closeSessions()
        transactionStreams.close()
        await pool.close()
    }

    func broker(_ address: String) throws(ClientError) -> Strata_V1_LogBroker.Client<CallTransport> {
        Strata_V1_LogBroker.Client(wrapping: try pool.connection(to: address))
    }

    func keyValue(_ address: String) throws(ClientError) -> Strata_V1_KeyValue.Client<CallTransport> {
        Strata_V1_KeyValue.Client(wrapping: try pool.connection(to: address))
    }

    /// Call options without a time-out, for streams.
    var streamOptions: CallOptions {
        var callOptions = CallOptions.defaults
        callOptions.maxResponseMessageBytes = options.responseBytesMax
        // grpc-swift's transport bounds answers by this option, not by `maxResponseMessageBytes`, and by 4 MiB without
        // it.
        callOptions.maxRequestMessageBytes = max(options.responseBytesMax, 4 << 20)
        return callOptions
    }
}
