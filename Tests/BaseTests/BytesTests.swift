// `ByteReader` reads back the output of `ByteWriter` and never follows a length beyond the end of its input.
import Base
import SuiteTraits
import Testing

@Suite(.shared) struct BytesTests {
    private static func message() -> [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(7))
        writer.write(Int32(-2))
        writer.write(counted: [1, 2, 3])
        let start = writer.reserveLength()
        writer.write(UInt64(0x0102_0304_0506_0708))
        writer.fillLength(from: start)
        return writer.bytes
    }

    @Test func whatWasWrittenIsReadBack() {
        // A slice whose indices don't begin at zero.
        var reader = ByteReader(([9, 9] + Self.message())[2...])
        #expect(reader.read(UInt8.self) == 7)
        #expect(reader.read(Int32.self) == -2)
        #expect(reader.readCounted() == [1, 2, 3])
        #expect(reader.readCounted() == [8, 7, 6, 5, 4, 3, 2, 1])
        #expect(reader.isAtEnd && reader.read(UInt8.self) == nil && reader.readCounted() == nil)
    }

    @Test func nothingIsReadBeyondTheEnd() {
        let message = Self.message()
        for end in 0..<message.count {
            var reader = ByteReader(message[..<end])
            let isWhole =
                reader.read(UInt8.self) != nil && reader.read(Int32.self) != nil && reader.readCounted() != nil
                && reader.readCounted() != nil
            #expect(!isWhole, "\(end) bytes")
        }
        var reader = ByteReader([0xff, 0xff, 0xff, 0xff, 1])
        #expect(reader.readCounted() == nil)
    }

    /// The numbers of the reference implementation (https://prng.di.unimi.it/splitmix64.c) for this seed.
    @Test func aSeedGivesTheKnownNumbers() {
        var random = SeededRandom(seed: 1_234_567)
        #expect(
            (0..<3).map { _ in random.next() } == [
                6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423,
            ])
    }
}
