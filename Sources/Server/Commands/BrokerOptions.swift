// Shared by the commands that talk to a broker: endpoints, time-outs and error messages.
import ArgumentParser
import ServerConfig
package import StrataClient
import UserInput

/// The broker to talk to.
struct BrokerOptions: ParsableArguments {
    /// How long one request is tried while there is no leader, or no server.
    static let timeout = Duration.seconds(5)

    @Option(
        name: [.long, .customLong("broker")], parsing: .singleValue,
        help: """
            Any address of any node: host:port, or :port for loopback. For several, repeat the option or separate them \
            with commas. STRATA_ENDPOINT sets the default.
            """)
    var endpoint: [String] = [Endpoints.standard("127.0.0.1:9092")]
    @OptionGroup(title: "Security") var security: SecurityOptions

    /// How long a finished command waits for the client to close. The system's resolver can take much longer to fail on
    /// an unknown host name.
    static let closing = Duration.seconds(1)

    /// Returns the gRPC addresses for the addresses that the user gave, and how long the lookup of a name took.
    private static func reach(
        _ typed: [ListenAddress], _ options: ClientOptions
    ) async throws(CommandError) -> (addresses: [ListenAddress], lookupTime: Duration) {
        let lookupTime = try await EndpointProbe.check(typed, tls: options.tls)
        // With TLS, the probe can't tell whether the listener speaks gRPC.
        if let lookupTime, options.tls == nil { return (typed, lookupTime) }
        let found = try await NodeListener.grpcAddresses(behind: typed, options: options)
        if found == nil, let lookupTime { return (typed, lookupTime) }
        guard let addresses = found, let time = try await EndpointProbe.check(addresses, tls: options.tls) else {
            throw CommandError.notServed(by: (found ?? typed).map(\.description), EndpointProbe.notGRPC)
        }
        return (addresses, time)
    }

    /// Runs `body` with a client, and closes the client whatever happens.
    /// - Throws: `CommandError`. Its message names the endpoints if they are unavailable.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func withClient<Value: Sendable>(_ body: @Sendable (StrataClient) async throws -> Value) async throws -> Value {
        let endpoints = try Endpoints(endpoint)
        var options = try endpoints.clientOptions(security)
        let (addresses, lookupTime) = try await Self.reach(endpoints.addresses, options)
        let names = addresses.map(\.description)
        // The names of the leaders may be as slow to look up as the endpoint's.
        options.requestTimeout = Self.timeout + lookupTime
        do {
            let client = try StrataClient(endpoints: names, options: options)
            let result: Result<Value, any Error>
            do {
                result = .success(try await body(client))
            } catch {
                result = .failure(error)
            }
            await Self.close(client)
            return try result.get()
        } catch let error as ClientError {
            throw CommandError(error, endpoints: names)
        } catch let error as CommandError {
            throw error
        } catch is CancellationError {
            throw CommandError.failed("the command was interrupted")
        } catch {
            throw CommandError.failed("the command failed: \(error)")
        }
    }

    /// Closes a client, and waits at most ``closing`` for it.
    static func close(_ client: StrataClient) async {
        let (ends, end) = AsyncStream<Void>.makeStream()
        // Wait only for the first task to finish: a task that hangs in the resolver can't be cancelled.
        Task.detached {
            await client.close()
            end.finish()
        }
        Task.detached {
            try? await Task.sleep(for: closing)
            end.finish()
        }
        for await _ in ends {}
    }
}

extension CommandError {
    /// Converts a client's error and adds advice for the user.
    package init(_ error: ClientError, endpoints: [String]) {
        switch error.code {
        case .unavailable: self = .notServed(by: endpoints, "\(error)", hasAnswered: error.isServersAnswer)
        case .unknown:
            let doubt = error.description.hasSuffix("carried out") ? "" : "; the request may have been carried out"
            self = .failed("\(error)\(doubt), so check before you repeat it")
        case .unauthenticated: self = .failed("\(error); \(SecurityOptions.credentialsAdvice)")
        case .corruptBatch:
            let next = error.nextOffset.map { "; continue with --offset \($0)" } ?? ""
            self = .failed(error.description + next)
        case .invalid, .unknownTopic, .topicExists, .offsetOutOfRange, .sessionExpired, .unknownGroup, .groupInUse,
            .storage, .closed, .permissionDenied, .tlsRefused:
            self = .failed(error.description)
        }
    }
}

extension CommandError {
    /// The command spoke plain text to a listener that speaks only TLS.
    static func needsTLS(_ address: ListenAddress) -> CommandError {
        .failed("\(address) accepts only TLS; give --ca-file with the cluster's authority, or --tls")
    }

    /// No endpoint can serve the request now.
    static func notServed(by endpoints: [String], _ reason: String, hasAnswered: Bool = false) -> CommandError {
        let advice = hasAnswered ? "" : "; check that a server runs there, or give another with --endpoint"
        return .failed("the broker at \(endpoints.joined(separator: ", ")) can't serve this now (\(reason))\(advice)")
    }
}

/// The `--acks` argument: the acknowledgement that a producer waits for.
enum AcksArgument: String, ExpressibleByArgument, CaseIterable {
    case none, leader, quorum

    var acknowledgement: Acknowledgement {
        switch self {
        case .none: .none
        case .leader: .leader
        case .quorum: .quorum
        }
    }

    init?(argument: String) { self.init(typed: argument) }
}

/// The `--partition` argument. As with other brokers, -1 means no particular partition: the partitioner's choice when
/// producing, otherwise all.
struct PartitionArgument: ExpressibleByArgument, Hashable {
    /// Nil: none in particular.
    let number: UInt32?

    init?(argument: String) {
        number = UInt32(argument)
        guard number != nil || argument == "-1" else { return nil }
    }

    /// Returns the selected partitions; empty means all.
    static func numbers(_ arguments: [Self]) -> [UInt32] {
        let numbers = arguments.compactMap(\.number)
        return numbers.count == arguments.count ? numbers : []
    }
}
