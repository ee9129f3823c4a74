// Describes single nodes, for operators.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol

/// A node's version, its settings and its progress in each Raft group.
public struct NodeDetails: Hashable, Sendable {
    /// A node's progress in one group, as indexes of the group's log.
    public struct Position: Hashable, Sendable {
        /// The newest entry that the node knows to be committed.
        public var committed: UInt64
        /// The newest entry in the node's log.
        public var last: UInt64

        /// Creates a position from the commit index and the last index.
        public init(committed: UInt64, last: UInt64) {
            self.committed = committed
            self.last = last
        }
    }

    /// The server's version, as `Server --version` prints it.
    public var version: String
    /// The node's position in each group, by group number.
    public var groups: [UInt64: Position]
    /// The node's clock when it answered, in milliseconds since 1970.
    public var timeMilliseconds: Int64
    /// The commit that the server was built from; empty if unknown.
    public var commit: String
    /// The host:port of each open listener, by names such as `grpc`, `http` and `resp`.
    public var listeners: [String: String] = [:]
    /// The value of each option, such as `backend` and `durability`.
    public var runtimeOptions: [String: String] = [:]
    /// Whether the node leads the key-value group.
    public var leadsKeys: Bool

    /// Creates a description without listeners and options.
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

    func members(until deadline: ClientClock.Instant) async throws(ClientError) -> [String] {
        try await retryingIdempotent(until: deadline) { (address, options) -> Attempt<[String]> in
            let response = try await self.broker(address).fetchMetadata(.init(), options: options)
            return .done(response.nodes.map { Self.address(of: $0, from: address) })
        }
    }

    /// Asks one node for the id of its cluster, once.
    package func clusterID(at address: String, within timeout: Duration) async throws -> String {
        try await cluster(at: address, within: timeout).id
    }

    /// Asks one node for the id of its cluster, and for the addresses that the members advertise.
    package func cluster(at address: String, within timeout: Duration) async throws -> (id: String, members: [String]) {
        let client = try broker(address)
        do {
            let response = try await clock.throwingCall(within: timeout, streamOptions) {
                try await client.fetchMetadata(.init(), options: $0)
            }
            return (response.clusterID, response.nodes.map { Self.address(of: $0, from: address) })
        } catch let error as RPCError {
            throw ClientError.refusal(error) ?? ClientError(.unavailable, "\(address): \(error.message)")
        }
    }

    /// Asks one node about itself, once.
    /// - Throws: when it does not answer in time; a ``ClientError`` when it refuses the caller.
    public func describeNode(at address: String, within timeout: Duration) async throws -> NodeDetails {
        let client = Strata_V1_Admin.Client(wrapping: try pool.connection(to: address))
        let response: Strata_V1_DescribeNodeResponse
        do {
            response = try await clock.throwingCall(within: timeout, streamOptions) {
                try await client.describeNode(.init(), options: $0)
            }
        } catch let error as RPCError {
            if let refusal = ClientError.refusal(error) { throw refusal }
            throw error
        }
        let groups = response.groups.map { ($0.group, NodeDetails.Position(committed: $0.committed, last: $0.last)) }
        var details = NodeDetails(
            version: response.version, groups: Dictionary(groups) { $1 }, timeMilliseconds: response.timeMs,
            commit: response.commit, leadsKeys: response.leadsKeys)
        details.listeners = response.listeners
        details.runtimeOptions = response.switches
        return details
    }
}
