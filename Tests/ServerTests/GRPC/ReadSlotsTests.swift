// Which streams of a connection may read.
import Cluster
import SuiteTraits
import Testing

@testable import GRPCFrontEnd

@Suite(.shared) struct ReadSlotsTests {
    private static let batch = 1 << 20

    private var schedule = ReadSchedule(capacityBytes: 4 * ReadSlotsTests.batch)

    /// Returns the turns that begin.
    private mutating func ask(_ ids: ClosedRange<Int32>, window: Int, for bytes: Int = batch) -> [Int32: Int] {
        var begun: [Int32: Int] = [:]
        for id in ids {
            schedule.add(id, window: .init(openBytes: window, initialBytes: window))
            schedule.ask(for: bytes, by: id)
            begun.merge(slots()) { $1 }
        }
        return begun
    }

    private mutating func slots() -> [Int32: Int] {
        var begun: [Int32: Int] = [:]
        while let (id, bytes) = schedule.nextSlot() { begun[id] = bytes }
        return begun
    }

    @Test mutating func aConnectionThatIsNotReadHoldsAFewBatches() {
        #expect(ask(1...600, window: 8 << 20).keys.sorted() == [1, 2, 3, 4])
        schedule.endSlot(of: 1, writtenBytes: Self.batch, lastMessageBytes: Self.batch)
        schedule.ask(for: Self.batch, by: 1)
        schedule.setWindow(.init(sentBytes: Self.batch - 1, openBytes: 7 << 20), of: 1)
        #expect(slots().isEmpty && schedule.uncountedBytes == Self.batch - 1)
        schedule.setWindow(.init(sentBytes: Self.batch, openBytes: 7 << 20), of: 1)
        #expect(slots() == [5: Self.batch] && schedule.uncountedBytes == 0)
        for id in Int32(1)...600 { schedule.remove(id) }
        #expect(!schedule.hasWaiters)
    }

    @Test mutating func aClosedWindowGetsNoSlotAndHoldsNobodyUp() {
        #expect(ask(1...600, window: 0).isEmpty && !schedule.hasWaiters)
        schedule.setWindow(.init(openBytes: 2 << 20), of: 300)
        #expect(slots() == [300: Self.batch])
    }

    @Test mutating func smallReadsPassLargeOnes() {
        _ = ask(1...10, window: 8 << 20)
        #expect(ask(11...12, window: 8 << 20, for: 0) == [11: 0, 12: 0])
        let kept = [schedule.keep(1000, copiedBytes: 0, by: 11), schedule.keep(Self.batch, copiedBytes: 0, by: 12)]
        #expect(kept == [true, false])
    }

    @Test mutating func stuckStreamsLeaveRoomForReadsThatFitTheirWindows() {
        let begun = ask(1...9, window: 1 << 16)
        #expect(begun[8] == Self.batch && begun[9] == 1 << 16)
        // Its first batch is larger than its window.
        let isKept = schedule.keep(Self.batch, copiedBytes: 0, by: 9)
        schedule.endSlot(of: 9, writtenBytes: 0, lastMessageBytes: 0)
        schedule.ask(for: Self.batch, by: 9)
        #expect(!isKept && slots().isEmpty)
        // It counts as blocked only after a whole tick without a turn.
        let blocked = [schedule.checkBlocked(), schedule.checkBlocked()]
        #expect(blocked == [false, true])
        #expect(ask(10...10, window: 8 << 20) == [10: Self.batch])
        schedule.remove(1)
        #expect(slots() == [9: Self.batch])
    }

    @Test mutating func aNodeThatIsShortOfMemoryReadsOneBatchOfAnySize() {
        schedule.isShortOfMemory = true
        #expect(ask(1...3, window: 1 << 30, for: 16 << 20) == [1: 16 << 20])
    }

    @Test func aWaitEndsWithItsCall() async {
        let slot = ReadSlots(in: .unlimited).add(1, window: ReadSchedule.Window(), writes: .oneMessage)
        async let bytes = slot.begin(for: Self.batch)
        slot.cancel()
        #expect(await bytes == nil)
    }
}
