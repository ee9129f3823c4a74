// What the commands that talk to a broker share: where it is, how long they try, and what they say when it fails.
import ArgumentParser
import StrataClient

/// The broker to talk to.
struct BrokerOptions: ParsableArguments {
    /// How long one request is tried while there is no leader, or no server.
    static let patience = Duration.seconds(5)

    @Option(
        name: [.long, .customLong("broker")], parsing: .singleValue,
        help: "gRPC address of any member: host:port, or :port for loopback. Several: repeat it, or write commas.")
    var endpoint = ["127.0.0.1:9092"]
    @OptionGroup(title: "Security") var security: SecurityOptions

    /// How long the client's orderly end is waited for; the command is over anyway, and looking up a host name that
    /// nobody knows can take the system's resolver much longer.
    static let closing = Duration.seconds(1)

    private func addresses() throws(CommandError) -> [ListenAddress] {
        var addresses: [ListenAddress] = []
        for text in endpoint.flatMap({ $0.split(separator: ",", omittingEmptySubsequences: false) }) {
            let address = try ListenAddress(parsing: String(text))
            guard address.port != 0 else {
                throw .usage("'\(text)' has no port to connect to; write host:port with the server's port")
            }
            addresses.append(address)
        }
        return addresses
    }

    /// Runs `body` with a client, and closes the client whatever happens.
    /// - Throws: `CommandError`, one sentence that names the endpoints where that is what is wrong.
    func withClient<Value: Sendable>(_ body: @Sendable (StrataClient) async throws -> Value) async throws -> Value {
        let addresses = try addresses()
        let names = addresses.map(\.description)
        var options = try security.clientOptions()
        try await EndpointProbe.check(addresses, tls: options.tls)
        options.requestTimeout = Self.patience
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

    private static func close(_ client: StrataClient) async {
        let (ends, end) = AsyncStream<Void>.makeStream()
        // Neither task is waited for, only the first end: a task that hangs in the resolver can't be cancelled.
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
    /// A client's failure, with what the person at the terminal can do about it.
    init(_ error: ClientError, endpoints: [String]) {
        switch error.code {
        case .unavailable: self = .notServed(by: endpoints, "\(error)")
        case .unknown:
            self = .failed("\(error); the request may have been carried out, so look before you repeat it")
        case .unauthenticated: self = .failed("\(error); \(SecurityOptions.credentialsAdvice)")
        case .corruptBatch:
            let next = error.nextOffset.map { "; read on with --offset \($0)" } ?? ""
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

    /// Nobody does the work now.
    static func notServed(by endpoints: [String], _ reason: String) -> CommandError {
        .failed(
            "the broker at \(endpoints.joined(separator: ", ")) can't serve this now (\(reason)); check that a server "
                + "runs there, or give another with --endpoint")
    }
}

/// What a producer waits for, as it is typed.
enum AcksArgument: String, ExpressibleByArgument, CaseIterable {
    case none, leader, quorum

    var acknowledgement: Acknowledgement {
        switch self {
        case .none: .none
        case .leader: .leader
        case .quorum: .quorum
        }
    }
}

/// A partition as it is typed. -1 is none in particular, as users of other brokers write it: the one that the
/// partitioner chooses, or all.
struct PartitionArgument: ExpressibleByArgument, Hashable {
    /// Nil: none in particular.
    let number: UInt32?

    init?(argument: String) {
        number = UInt32(argument)
        guard number != nil || argument == "-1" else { return nil }
    }

    /// The partitions that are meant; empty: all.
    static func numbers(_ arguments: [Self]) -> [UInt32] {
        let numbers = arguments.compactMap(\.number)
        return numbers.count == arguments.count ? numbers : []
    }
}
