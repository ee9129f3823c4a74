// A client for as long as a scenario runs.
package import StrataClient

/// Runs `body` with a client of the cluster, and closes the client whatever happens.
package func withStrataClient<Value>(
    _ endpoints: [String], options: ClientOptions = ClientOptions(), _ body: (StrataClient) async throws -> Value
) async throws -> Value {
    let client = try ClusterAccess.current.client(endpoints: endpoints, options: options)
    do {
        let value = try await body(client)
        await client.close()
        return value
    } catch {
        await client.close()
        throw error
    }
}
