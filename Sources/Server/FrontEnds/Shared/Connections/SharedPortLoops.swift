// The event loops of the port that gRPC and Kafka's protocol share. They answer probes, so they never call the disk.
package enum SharedPortLoops {
    /// As many as `--threads`. They start with their first use.
    package static let group: SocketLoopGroup = SocketLoopGroup(name: "strata-rpc")
}
