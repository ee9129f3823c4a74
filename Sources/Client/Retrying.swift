// One request, tried until it succeeds, fails for good, or its deadline comes.
internal import GRPCCore
internal import StrataProtocol

/// How one attempt ended. A value and not a thrown error: async closures with typed throws and a generic result crash
/// the 6.3.1 compiler.
enum Attempt<Value: Sendable>: Sendable {
    case done(Value)
    /// A retry is safe. The error is `unknown` if the attempt may have been carried out, and `leader` is the response's
    /// leader hint.
    case retry(ClientError, leader: String?)
    /// The failure is final.
    case failed(ClientError)
}

/// The effect of a request. It decides the error after an attempt that may have been carried out.
enum RequestEffect {
    /// It changes nothing that the caller cares about, so it is never `unknown`.
    case none
    /// Every failure becomes `unknown`.
    case write
    /// Every failure except `invalid` becomes `unknown`, because a session gives every attempt the answer of the first.
    case sessionWrite
}

/// Whether a request may have been sent. Set once the call has a stream on a live connection, and cleared when the
/// server has said that it did nothing.
typealias SentFlag = SharedFlag

extension StrataClient {
    /// The metadata key of a server's error code. A failure without it is judged by its gRPC status.
    static let errorKey = "strata-error"
    static let leaderKey = "strata-leader-address"

    /// The least time that is worth another attempt.
    private static let attemptMin = Duration.milliseconds(250)

    /// The deadline of a request that begins now.
    var newDeadline: ClientClock.Instant { clock.now + options.requestTimeout }

    /// The extra time of a request that makes partitions. The server answers when they have leaders, and each needs
    /// files and an election.
    static func openingTime(of partitions: UInt32) -> Duration { .milliseconds(20) * (max(partitions, 100) - 100) }

    /// The time limit of an attempt that begins now, which must end by the request's deadline.
    /// - Parameter isRepeatable: limits the attempt to `attemptTimeout`, so that one server can't use up all the time.
    func attemptTime(until deadline: ClientClock.Instant, isRepeatable: Bool) -> Duration {
        let left = max(deadline - clock.now, .zero)
        return isRepeatable ? min(left, options.attemptTimeout) : left
    }

    /// Runs `attempt` against one endpoint after another, until one succeeds or fails for good, or the deadline comes.
    /// - Parameters:
    ///   - first: where to begin; nil takes the endpoints in turn.
    ///   - deadline: limits all attempts and pauses together.
    ///   - isRepeatable: an attempt whose answer is late may be sent to another server.
    ///   - effect: decides the error after an attempt that may have been carried out.
    ///   - extraTime: an attempt that a server works on may take this much longer.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func retrying<Value: Sendable>(
        first: String?, until deadline: ClientClock.Instant, isRepeatable: Bool = true, effect: RequestEffect = .none,
        extraTime: Duration = .zero,
        _ attempt: @escaping @Sendable (_ address: String, _ options: CallOptions) async -> Attempt<Value>
    ) async throws(ClientError) -> Value {
        var address = first ?? servers.next()
        var refusing: Set<String> = []
        var isInDoubt = false
        func last(_ error: ClientError) -> ClientError {
            // A server that lacks the call knows nothing of the first attempt's answer.
            let isFirstAnswer = effect == .sessionWrite && error.code == .invalid && error.reason != .unsupported
            return isInDoubt && !isFirstAnswer ? error.afterDoubt : error
        }
        while true {
            var failure: ClientError
            let timeout = attemptTime(until: deadline, isRepeatable: isRepeatable) + extraTime
            let begun = clock.now
            switch await clock.call(within: timeout, streamOptions, { [address] in await attempt(address, $0) }) {
            case .done(let value): return value
            case .failed(let error):
                if error.code == .unknown { servers.avoid(address, afterAttemptSince: begun) }
                // One node with a bad certificate must not fail a request that another node can serve.
                guard error.code == .tlsRefused, refusing.insert(address).inserted,
                    let other = endpoints.first(where: { !refusing.contains($0) })
                else { throw last(error) }
                failure = error
                address = other
            case .retry(let error, let leader):
                failure = error
                if error.code == .unknown, effect == .none { failure.code = .unavailable }
                if failure.code == .unknown { isInDoubt = true }
                if leader == nil, !Task.isCancelled { servers.avoid(address, afterAttemptSince: begun) }
                address = leader ?? servers.next()
            }
            // An attempt with hardly any time left would turn `unavailable` into `unknown`.
            let shortest = options.retryPause + min(options.requestTimeout / 4, Self.attemptMin)
            guard clock.now + shortest < deadline, !Task.isCancelled else { throw last(failure) }
            // A cancelled sleep ends the wait early; the next round then gives up.
            try? await clock.sleep(for: options.retryPause)
        }
    }

    /// Like `retrying`, for a call that does no harm if it runs twice. An error that `attempt` throws is judged here.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func retryingIdempotent<Value: Sendable>(
        first: String? = nil, until deadline: ClientClock.Instant,
        _ attempt: @escaping @Sendable (_ address: String, _ options: CallOptions) async throws -> Attempt<Value>
    ) async throws(ClientError) -> Value {
        try await retrying(first: first, until: deadline) { (address, options) async -> Attempt<Value> in
            do {
                return try await attempt(address, options)
            } catch {
                return self.judge(error, from: address, wasSent: true, isIdempotent: true)
            }
        }
    }

    /// Decides whether a failed call can be retried.
    /// - Parameters:
    ///   - wasSent: the request may have reached a server.
    ///   - isIdempotent: doing it twice does no harm.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func judge<Value: Sendable>(
        _ error: any Error, from address: String, wasSent: Bool, isIdempotent: Bool
    ) -> Attempt<Value> {
        if let error = error as? ClientError {
            return error.code == .unavailable ? .retry(error, leader: nil) : .failed(error)
        }
        guard let error = error as? RPCError else {
            let failure = ClientError(wasSent ? .unknown : .unavailable, "\(address): \(error)")
            return wasSent && !isIdempotent ? .failed(failure) : .retry(failure, leader: nil)
        }
        if let refusal = ClientError.refusal(error) { return .failed(refusal) }
        if let decided = decided(error, from: address, isIdempotent: isIdempotent) as Attempt<Value>? { return decided }
        let text = "\(address): \(error.message) (\(error.code))"
        if error.code == .unimplemented {
            let text =
                "the server at \(address) does not know this call: it runs another version, or is no Strata server"
            return .failed(ClientError(.invalid, text))
        }
        if [.invalidArgument, .resourceExhausted].contains(error.code) {
            return .failed(ClientError(.invalid, text))
        }
        if !wasSent || isIdempotent {
            return .retry(ClientError(wasSent ? .unknown : .unavailable, text), leader: nil)
        }
        return .failed(ClientError(.unknown, "\(text); the request may have been carried out"))
    }

    /// Classifies a failure by the server's error code. Returns nil if there is no such code.
    private func decided<Value: Sendable>(
        _ error: RPCError, from address: String, isIdempotent: Bool
    ) -> Attempt<Value>? {
        guard let number = error.metadata[stringValues: StrataClient.errorKey].first(where: { _ in true }),
            let code = Strata_V1_ErrorCode(rawValue: Int(number) ?? -1),
            var failure = ClientError(code, error.message)
        else { return nil }
        let isRetryable = failure.code == .unavailable || failure.code == .unknown && isIdempotent
        // Name the server only if another server may answer differently.
        if isRetryable || failure.code == .storage { failure.description = "\(address): \(error.message)" }
        let leader = error.metadata[stringValues: StrataClient.leaderKey].first { _ in true }
        return isRetryable ? .retry(failure, leader: leader) : .failed(failure)
    }
}
