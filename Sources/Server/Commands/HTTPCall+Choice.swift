// Chooses the node for a command's HTTP request among several endpoints. The choice comes first, because a change that
// was sent to a silent node can't be sent to another.
import ServerConfig

extension HTTPCall {
    /// How long the nodes may take to say that they are ready, and then that they are alive.
    private static let choiceTime = Duration.seconds(2)

    private struct AnyAnswer: Decodable {}

    /// Splits the value of `--endpoint`.
    static func endpoints(in list: String) -> [String] {
        list.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    /// Returns a call to a node that is ready, or else to one that answers, or else to the first.
    static func toAny(of list: String, security: SecurityOptions) async throws(CommandError) -> HTTPCall {
        var calls: [HTTPCall] = []
        for endpoint in endpoints(in: list) { calls.append(try HTTPCall(endpoint: endpoint, security: security)) }
        guard calls.count > 1 else { return calls[0] }
        if let ready = await first(of: calls, toServe: "/readyz") { return ready }
        return await first(of: calls, toServe: "/healthz") ?? calls[0]
    }

    private static func first(of calls: [HTTPCall], toServe path: String) async -> HTTPCall? {
        let (answers, answer) = AsyncStream<HTTPCall?>.makeStream()
        // The tasks aren't awaited: a silent node must not delay the command.
        for call in calls {
            Task.detached {
                let served: AnyAnswer? = try? await call.send("GET", path, body: nil)
                answer.yield(served == nil ? nil : call)
            }
        }
        Task.detached {
            try? await Task.sleep(for: choiceTime)
            answer.finish()
        }
        for await case let call? in answers.prefix(calls.count) { return call }
        return nil
    }
}
