// What a front end may tell about its node, besides the node's status. Nothing here may block, because event loops ask.
package import NIOCore
package import ServerConfig

/// The defaults describe a node that is alone, and that does not measure its memory.
package struct NodeOutlook: Sendable {
    /// A node's memory at one moment.
    package struct Memory: Sendable {
        /// What the node has allocated and touched.
        package let usedBytes: Int
        /// The process's pages in memory, now and at their peak.
        package let residentBytes, peakBytes: Int

        package init(usedBytes: Int, residentBytes: Int, peakBytes: Int) {
            (self.usedBytes, self.residentBytes, self.peakBytes) = (usedBytes, residentBytes, peakBytes)
        }
    }

    /// Where clients reach the front end; nil if the node knows only a wildcard.
    package var address: ListenAddress?
    package var electionTimeout: TimeAmount = .milliseconds(Int64(PeerTiming().electionMilliseconds))
    /// The memory that the node may use; 0 for no limit.
    package var budgetBytes: Int = 0
    package var memory: @Sendable () -> Memory? = { nil }
    /// Whether the node has been told to stop.
    package var isStopping: @Sendable () -> Bool = { false }
    /// The other members by their names, each with a number that grows while messages come from it.
    package var peers: @Sendable () -> [String: UInt64] = { [:] }

    package init() {}
}
