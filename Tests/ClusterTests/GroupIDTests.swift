// Groups are numbered in a row, and a table takes the low bits of their hashes.
import Cluster
import SuiteTraits
import Testing

@Suite(.shared) struct GroupIDTests {
    @Test(arguments: [0, 1, -1, 0x7f3a_5c10_2040])
    func neighbouringNumbersSpreadOverATable(seed: Int) {
        let places = (0..<1024).map { GroupID(rawValue: $0)._rawHashValue(seed: seed) & 2047 }
        // Random hashes would fill about 800 places.
        #expect(Set(places).count > 700)
    }
}
