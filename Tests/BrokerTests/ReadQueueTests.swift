// The memory and the turns of reads: small ones never wait, and large ones shrink or wait without holding anything.
import Cluster
import SegmentedLog
import SuiteTraits
import Synchronization
import Testing

@testable import Broker

@Suite(.shared) struct ReadQueueTests {
    private final class Threads: BlockingExecutor {
        let tasks = Mutex<[@Sendable () -> Void]>([])

        var count: Int { tasks.withLock { $0.count } }

        func run(_ work: @escaping @Sendable () -> Void) { tasks.withLock { $0.append(work) } }

        func drain() { while let task = tasks.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { task() } }
    }

    private final class Seen: Sendable {
        let reads = Mutex<[(number: Int, maxBytes: Int?, grant: MemoryGrant?)]>([])

        var numbers: [Int] { reads.withLock { $0.map(\.number) } }
        var limits: [Int?] { reads.withLock { $0.map(\.maxBytes) } }
    }

    private let memory = MemoryBudget(totalBytes: 128 << 20)
    private let threads = Threads()
    private let seen = Seen()
    private let queue: ReadQueue

    init() { queue = ReadQueue(memory: memory, blocking: threads) { 0 } }

    private func read(_ number: Int, first: Int, all: Int) {
        queue.submit(ReadSize(firstBytes: first, allBytes: all), maxBytes: 8 << 20) { [seen] turn in
            let allowance = try? turn.get()
            let grant = allowance.flatMap { $0.keep(bytes: max(first, min(all, $0.maxBytes))) }
            seen.reads.withLock { $0.append((number, allowance?.maxBytes, grant)) }
        }
    }

    private func fill(leaving bytes: Int = 0) -> MemoryGrant {
        MemoryGrant(memory.limitBytes(of: .answers) - bytes, for: .answers, in: memory)
    }

    @Test func aSmallReadIsBehindTwoLargeOnesAtMost() {
        for number in 0..<100 { read(number, first: 100_000, all: 100_000) }
        read(100, first: 10, all: 10)
        threads.drain()
        #expect(seen.numbers == [0, 1, 100] + Array(2..<100))
        #expect(memory.usedBytes(of: .answers) == 100 * 100_000)
        seen.reads.withLock { $0 = [] }
        #expect(memory.usedBytes(of: .answers) == 0)
    }

    @Test func aLargeReadShrinksToWhatIsAvailable() {
        let others = fill(leaving: 1 << 20)
        read(0, first: 0, all: 100 << 20)
        threads.drain()
        #expect(seen.limits == [256 << 10] && memory.usedBytes(of: .answers) == others.bytes + 256 << 10)
    }

    @Test func aLargeBatchWaitsWithoutMemoryOrThread() {
        let others = fill()
        for number in 0..<3 { read(number, first: 1 << 20, all: 1 << 20) }
        #expect(threads.count == 0 && memory.usedBytes(of: .answers) == others.bytes)
        read(3, first: 10, all: 10)
        read(4, first: 0, all: 100 << 20)
        threads.drain()
        #expect(seen.numbers == [3, 4] && seen.limits == [16 << 10, 16 << 10])
        others.resize(to: 0)
        threads.drain()
        #expect(seen.numbers == [3, 4, 0, 1, 2])
    }

    @Test func aWaitHasADeadline() {
        let others = fill()
        for number in 0..<3 { read(number, first: 1 << 20, all: 1 << 20) }
        queue.expire(now: ReadQueue.waitMax - 1)
        #expect(seen.numbers == [])
        queue.expire(now: ReadQueue.waitMax)
        #expect(seen.limits == [nil, nil, nil] && memory.waitingCount(for: .answers) == 0)
        others.resize(to: 0)
        read(3, first: 1 << 20, all: 1 << 20)
        threads.drain()
        #expect(seen.numbers.last == 3)
    }

    @Test func theCleanersMapShrinksWithItsMemory() {
        #expect(KeyMap.capacity(bytes: .max) == (KeyMap.keysMax, KeyMap.offsetsMax))
        let small = KeyMap.capacity(bytes: 7 << 20)
        #expect((250_000..<327_680).contains(small.keys) && small.offsets == 8 << 20)
    }
}
