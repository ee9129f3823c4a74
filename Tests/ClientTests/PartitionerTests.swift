// Keys land where Kafka's clients put them, and records without one are spread.
import SuiteTraits
import Testing

@testable import StrataClient

@Suite(.shared) struct PartitionerTests {
    /// From `UtilsTest.testMurmur2` of Apache Kafka.
    @Test(
        arguments: [
            ("21", -973_932_308), ("foobar", -790_332_482), ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971), ("abc", 479_470_107),
        ] as [(String, Int32)])
    func murmur2IsKafkas(key: String, hash: Int32) {
        #expect(Partitioner.murmur2(Array(key.utf8)) == hash)
        #expect(Partitioner.partition(ofKey: Array(key.utf8), among: 100) == UInt32(hash & .max) % 100)
    }

    @Test func aKeyStaysInItsPartition() {
        var chooser = PartitionChooser(.keyHash)
        for number in 0..<100 as Range<UInt8> {
            let expected = Partitioner.partition(ofKey: [number], among: 12)
            #expect(chooser.choose(key: [number], byteCount: 100_000, among: 12) == expected)
        }
    }

    @Test func roundRobinTakesTurns() {
        var chooser = PartitionChooser(.roundRobin, first: 0)
        #expect((0..<6).map { _ in chooser.choose(key: [7], byteCount: 1, among: 3) } == [1, 2, 0, 1, 2, 0])
    }

    @Test(arguments: [Partitioner.sticky, .keyHash])
    func withoutAKeyAPartitionIsFilledFirst(partitioner: Partitioner) {
        var chooser = PartitionChooser(partitioner, first: 0)
        let bytes = PartitionChooser.stickyBytes / 2
        #expect((0..<6).map { _ in chooser.choose(key: nil, byteCount: bytes, among: 2) } == [0, 0, 1, 1, 0, 0])
    }
}
