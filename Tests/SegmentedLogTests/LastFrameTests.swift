// A bad last frame that no sync marker covers. It is damage if no interrupted write can have left it.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import SegmentedLog

@Suite(.shared) struct LastFrameTests {
    private static let path = "log/00000000000000000000.log"

    /// A segment with one frame, which begins at byte 48. Like a record batch, its payload begins and ends with zeros.
    private func segment(payloadBytes: Int) throws -> [UInt8] {
        let disk = SimulatedFileSystem(seed: 1)
        var batch = FrameBatch()
        let filler = (0..<payloadBytes - 9).map { UInt8(truncatingIfNeeded: 1 + $0 % 200) }
        batch.append(
            kind: .records, index: 1, term: 1, baseOffset: 0, recordCount: 1,
            payload: [UInt8](repeating: 0, count: 8) + filler + [0])
        try SegmentedLog.open(directory: "log", fileSystem: disk).append(batch, durability: .power)
        return Array(try #require(try disk.readFile(Self.path)).prefix(96 + payloadBytes))
    }

    /// Opens a segment. The verifier must agree, damage must change nothing, and a cut must be reported.
    private func isDamage(_ bytes: [UInt8], options: SegmentedLog.Options = SegmentedLog.Options()) throws -> Bool {
        let disk = SimulatedFileSystem(seed: 2)
        try disk.createDirectory("log")
        try disk.open(Self.path, .create).write(bytes: bytes, at: 0)
        let findings = try SegmentedLog.verify(directory: "log", fileSystem: disk, options: options)
        do throws(SegmentedLogError) {
            let log = try SegmentedLog.open(directory: "log", fileSystem: disk, options: options)
            #expect(findings.allSatisfy { $0.severity == .tornTail })
            #expect(log.lastIndex == 1 || log.recovery.tornTail != nil || bytes[48...].allSatisfy { $0 == 0 })
            return false
        } catch {
            #expect(error.code == .corruption && findings.map(\.severity) == [.corruption])
        }
        #expect(try disk.readFile(Self.path) == bytes)
        return true
    }

    @Test func aFlipIsDamageUnlessItMakesAZeroAtASectorsEdge() throws {
        let whole = try segment(payloadBytes: 700)
        for byte in 48..<whole.count {
            var bytes = whole
            bytes[byte] ^= 1 << UInt8(byte % 8)
            #expect(try isDamage(bytes) || bytes[byte] == 0 && [511, 512].contains(byte), "byte \(byte)")
        }
    }

    @Test func otherBytesInThePayloadAreDamage() throws {
        var bytes = try segment(payloadBytes: 700)
        bytes.replaceSubrange(300..<600, with: repeatElement(0x5A, count: 300))
        #expect(try isDamage(bytes))
    }

    @Test func noTearIsDamage() throws {
        let whole = try segment(payloadBytes: 1000)
        for cut in 48..<whole.count {
            let (start, end) = (max(48, cut - cut % 512), min(whole.count, cut - cut % 512 + 512))
            for blank in [start..<cut + 1, cut..<end] {
                var bytes = whole
                bytes.replaceSubrange(blank, with: repeatElement(0, count: blank.count))
                #expect(try !isDamage(bytes), "\(blank)")
            }
        }
    }

    /// A process that is killed while it copies to a mapped file can leave a hole anywhere.
    @Test func aHoleInAMappedFileIsNoDamage() throws {
        var (bytes, options) = (try segment(payloadBytes: 300), SegmentedLog.Options())
        (options.reservesSegments, options.segmentBytes, bytes[200]) = (true, 4096, 0)
        #expect(try isDamage(bytes) && !isDamage(bytes, options: options))
    }

    @Test func aFlipInTheLastMarkerCostsNoEntry() throws {
        var bytes = try segment(payloadBytes: 100)
        let end = LogEnd(lastIndex: 1, lastTerm: 1, nextOffset: 1)
        bytes += SegmentedLog.marker(end: end, durableIndex: 1, position: UInt64(bytes.count)).encoded
        bytes[bytes.count - 20] ^= 4
        #expect(try !isDamage(bytes))
    }
}
