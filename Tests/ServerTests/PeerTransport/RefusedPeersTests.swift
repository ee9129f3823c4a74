import SuiteTraits
import Testing

@testable import PeerNetworking

@Suite(.shared) struct RefusedPeersTests {
    @Test func aRefusalThatRepeatsIsWrittenMoreAndMoreSeldom() {
        let refused = RefusedPeers()
        let second: UInt64 = 1_000_000_000
        let lines = (0..<3600).filter { refused.isWorthALine("node4", "it waits to be added", now: $0 * second) }
        #expect(lines == [0, 10, 30, 70, 150, 310, 610, 910, 1210, 1510, 1810, 2110, 2410, 2710, 3010, 3310])
        #expect(refused.isWorthALine("node4", "it is of another cluster", now: 3600 * second))
        #expect(refused.isWorthALine("node5", "it is of another cluster", now: 3600 * second))
        #expect(!refused.isWorthALine("node5", "it is of another cluster", now: 3601 * second))
    }
}
