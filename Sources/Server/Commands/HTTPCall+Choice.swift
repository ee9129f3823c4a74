// Chooses the node for a command's HTTP request among several endpoints. The choice comes first, because a change that
// was sent to a silent node can't be sent to another.
import ServerConfig
import StrataClient

extension HTTPCall {
    /// How long the nodes may take to say that they are ready, and then that they are alive.
    private static let choiceTime = Duration.seconds(2)

    private struct AnyAnswer: Decodable {}

    /// Returns a call to a node that is ready, or else to one that answers, or else to the first.
    static func toAny(of list: String, security: SecurityOptions) async throws(CommandError) -> HTTPCall {
        let endpoints = try Endpoints([list])
        let options = try endpoints.clientOptions(security)
        let calls = endpoints.addresses.map { HTTPCall(address: $0, options: options) }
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
