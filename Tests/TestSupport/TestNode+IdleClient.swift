// A client that holds its connections to a node and says nothing.

extension TestNode {
    /// Returns when the client has connected to the HTTP and RESP listeners. It stays until it is killed.
    package func connectIdleClient() throws -> Program {
        let client = try Program.startShell(
            "exec 3<>/dev/tcp/127.0.0.1/\(http) 4<>/dev/tcp/127.0.0.1/\(resp) && echo connected && exec sleep 3600",
            folder: folder, name: "idle-\(name)")
        try eventually("the idle client connects: \(client.errors)") { client.output.contains("connected") }
        return client
    }
}
