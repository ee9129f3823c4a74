// A large answer that is dropped and made again must continue what was sent.
import Cluster
import NIOCore
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.exclusive) struct RepeatableAnswerTests {
    private static let bytes: [UInt8] = (0..<1_000_000).map { UInt8($0 % 251) }
    private let memory = MemoryBudget(totalBytes: 128 << 20)

    private func droppedAnswer(madeAgainAs bytes: [UInt8]) -> RepeatableAnswer {
        var answer = RepeatableAnswer(ByteBuffer(bytes: Self.bytes), memory: memory) {
            .success(ByteBuffer(bytes: bytes))
        }
        #expect(memory.usedBytes(of: .answers) == Self.bytes.count && !answer.isOverdrawn)
        answer.noteSent(1000)
        answer.dropBytes()
        #expect(memory.usedBytes(of: .answers) == 0 && answer.isMissing)
        return answer
    }

    @Test(arguments: [(999, false), (1000, true)])
    func aNewAnswerMayDifferOnlyInItsUnsentPart(place: Int, continues: Bool) async throws {
        var bytes = Self.bytes
        bytes[place] &+= 1
        var answer = droppedAnswer(madeAgainAs: bytes)
        let found = try await withCheckedThrowingContinuation { done in answer.readAgain { done.resume(with: $0) } }
        #expect(found.grant?.bytes == bytes.count)
        let (takesLonger, takesSame) = (answer.restore((bytes + [0], nil)), answer.restore(found))
        #expect(!takesLonger && takesSame == continues)
        #expect(Array(buffer: answer.chunk(bytesMax: 10)) == (continues ? Array(bytes[1000..<1010]) : []))
    }
}
