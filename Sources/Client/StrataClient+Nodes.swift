// What single nodes say of themselves, for whoever looks after a cluster.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol

/// What one node is, and how far it is in each of its groups.
public struct NodeDetails: Hashable, Sendable {
    /// How far a node is in one group, as indexes of the group's log.
    public struct Position: Hashable, Sendable {
        /// The newest entry that the node knows to be committed.
        public var committed: UInt64
        /// The newest entry that it has.
        public var last: UInt64

        /// A position as a node would tell it.
        public init(committed: UInt64, last: UInt64) {
            self.committed = committed
            self.last = last
        }
    }

    /// Of the program, as `Server --version` has it.
    public var version: String
    /// By the group's number.
    public var groups: [UInt64: Position]
    /// The node's clock when it answered, in milliseconds since 1970.
    public var timeMilliseconds: Int64
    /// What the program was built from; empty when unknown.
    public var commit: String
    /// host:port of its listeners, by `grpc`, `http` and `resp`; without those that are closed.
    public var listeners: [String: String] = [:]
    /// The position of each switch, such as `backend` and `durability`.
    public var switches: [String: String] = [:]
    /// Writes of keys go to it.
    public var leadsKeys: Bool

    /// A node as it would answer, without listeners and switches.
    public init(
        version: String, groups: [UInt64: Position], timeMilliseconds: Int64, commit: String = "",
        leadsKeys: Bool = false
    ) {
        self.version = version
        self.groups = groups
        self.timeMilliseconds = timeMilliseconds
        self.commit = commit
        self.leadsKeys = leadsKeys
    }
}

extension StrataClient {
    /// The gRPC addresses of all members, as one of them knows them.
    public func members() async throws(ClientError) -> [String] { try await members(until: newDeadline) }

    func members(until deadline: ContinuousClock.Instant) async throws(ClientError) -> [String] {
        try await retrying(first: nil, until: deadline) { (address, options) async -> Attempt<[String]> in
            do {
                let response = try await self.broker(address).fetchMetadata(.init(), options: options)
                return .done(response.nodes.map { Self.address(of: $0, from: address) })
            } catch {
                return self.judge(error, from: address, wasSent: true, isIdempotent: true)
            }
        }
    }

    /// Asks one node about itself, once.
    /// - Throws: when it does not answer in time; a ``ClientError`` when it refuses the caller.
    public func describeNode(at address: String, within timeout: Duration) async throws -> NodeDetails {
        var callOptions = streamOptions
        callOptions.timeout = timeout
        let client = Strata_V1_Admin.Client(wrapping: try pool.connection(to: address))
        let response: Strata_V1_DescribeNodeResponse
        do {
            response = try await client.describeNode(.init(), options: callOptions)
        } catch let error as RPCError {
            if let refusal = ClientError.refusal(error) { throw refusal }
            throw error
        }
        let groups = response.groups.map { ($0.group, NodeDetails.Position(committed: $0.committed, last: $0.last)) }
        var details = NodeDetails(
            version: response.version, groups: Dictionary(groups) { $1 }, timeMilliseconds: response.timeMs,
            commit: response.commit, leadsKeys: response.leadsKeys)
        details.listeners = response.listeners
        details.switches = response.switches
        return details
    }
}
