// The rule by which claims wait for memory: their order, their lanes, their ranks and their deadlines.
import Base
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) final class WaitQueueTests: Sendable {
    private let memory = MemoryBudget(totalBytes: 1 << 30)
    private let served = Mutex<[Int]>([])
    private let expired = Mutex<[Int]>([])
    private let grants = Mutex<[Int: MemoryGrant]>([:])
    private let limit = MemoryBudget.batchesBytesMax

    private var order: [Int] { served.withLock { $0 } }

    private func claim(
        _ number: Int, _ bytes: Int, of use: MemoryBudget.Use, by claimant: Claimant,
        then: @escaping @Sendable () -> Void = {}
    ) {
        var claimant = claimant
        claimant.arrival = UInt64(max(0, number))
        claimant.expired = { [self] in expired.withLock { $0.append(number) } }
        memory.wait(for: bytes, of: use, by: claimant) { [self] grant in
            grants.withLock { $0[number] = grant }
            then()
            served.withLock { $0.append(number) }
        }
    }

    private func batch(
        _ number: Int, _ bytes: Int, from client: UInt64 = 0, deadline: UInt64 = .max,
        then: @escaping @Sendable () -> Void = {}
    ) {
        let lane = Claimant.Lane(client: client, group: .controller)
        var claimant = Claimant(bytes <= MemoryBudget.smallBytesMax ? .brief : .reading, lane: lane, heldBytes: bytes)
        claimant.deadline = deadline
        claim(number, bytes, of: .batches, by: claimant, then: then)
    }

    private func end(_ number: Int) { #expect(grants.withLock { $0.removeValue(forKey: number) } != nil) }

    /// Takes all memory for answers.
    private func fillAnswers() -> MemoryGrant {
        MemoryGrant(memory.limitBytes(of: .answers), for: .answers, in: memory)
    }

    private func read(_ number: Int, _ rank: Claimant.Rank, atMillisecond time: UInt64 = 0) {
        memory.advance(.answers, to: time * 1_000_000)
        claim(number, 1 << 20, of: .answers, by: Claimant(rank))
        memory.advance(.answers, to: time * 1_000_000)
    }

    @Test func whatExceedsTheLimitWaitsInOrder() {
        for number in 0..<5 { batch(number, limit / 2) }
        batch(5, 1)
        #expect(order == [0, 1], "a small one must not pass those of its lane")
        for count in 3...6 {
            end(count - 3)
            #expect(order == Array(0..<count))
        }
        for number in 4...5 { end(number) }
        #expect(memory.usedBytes(of: .batches) == 0 && memory.waitingBytes(for: .batches) == 0)
    }

    @Test func aBatchLargerThanTheLimitBeginsAlone() {
        batch(0, limit / 2)
        batch(1, limit + 1)
        batch(2, 1, from: 7)
        #expect(order == [0, 2])
        end(0)
        #expect(order == [0, 2, 1], "small batches of others can't keep it out")
    }

    @Test func aSmallBatchPassesTheLargeOnesOfOtherClients() {
        for number in 0..<3 { batch(number, limit) }
        batch(3, 100, from: 7)
        batch(4, 1 << 20, from: 7)
        batch(5, 100, from: 7)
        #expect(order == [0, 3])
        for number in 0..<3 { end(number) }
        #expect(order == [0, 3, 1, 2, 4, 5])
    }

    @Test func aWaitEndsAtItsDeadline() {
        batch(0, limit)
        batch(1, limit, deadline: 500)
        batch(2, 1, deadline: 600)
        memory.advance(.batches, to: 499)
        #expect(expired.withLock { $0.isEmpty } && memory.waitingBytes(for: .batches) == limit + 1)
        memory.advance(.batches, to: 500)
        #expect(expired.withLock { $0 } == [1] && memory.waitingCount(for: .batches) == 1)
        end(0)
        #expect(order == [0, 2] && memory.waitingBytes(for: .batches) == 0)
    }

    /// On a stopping node each batch ends as soon as it begins. Serving the next one must not recurse.
    @Test func tensOfThousandsThatEndAsTheyBeginNeedNoStack() {
        batch(-1, limit)
        batch(0, 1 << 20)
        for number in 1..<60_000 { batch(number, 61) { [self] in end(number) } }
        end(-1)
        #expect(order == Array(-1..<60_000) && memory.usedBytes(of: .batches) == 1 << 20)
    }

    @Test func nobodyPassesAClaimOfItsLaneThatIsBeingServed() {
        batch(0, limit)
        batch(1, 1 << 20) { [self] in batch(2, 1) }
        end(0)
        #expect(order == [0, 1, 2])
    }

    @Test(arguments: UInt64(1)...20) func eachLaneKeepsItsOrderAndEveryClaimIsServed(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let clients = (0..<300).map { _ in UInt64.random(in: 0..<5, using: &random) }
        func endAny() {
            if let number = grants.withLock({ $0.keys.sorted() }).randomElement(using: &random) { end(number) }
        }
        for (number, client) in clients.enumerated() {
            batch(number, [100, 16_000, 1 << 20, 20 << 20].randomElement(using: &random) ?? 1, from: client)
            #expect(memory.usedBytes(of: .batches) <= limit + limit / 8 + 20 << 20)
            if Bool.random(using: &random) { endAny() }
        }
        for _ in clients { endAny() }
        #expect(order.count == clients.count && memory.usedBytes(of: .batches) == 0)
        for client in Set(clients) {
            #expect(order.filter { clients[$0] == client } == clients.indices.filter { clients[$0] == client })
        }
    }

    @Test func ranksTakeTurnsAndDoubtfulClaimsComeFromBothEnds() {
        let others = fillAnswers()
        for number in 0..<4 { read(number, .unknown) }
        for number in 4..<6 { read(number, .reading) }
        others.resize(to: 0)
        #expect(order == [4, 0, 5, 3, 1, 2])
    }

    @Test(arguments: [Claimant.Rank.reading, .responsive]) func aClientThatReadsPassesACrowd(rank: Claimant.Rank) {
        let others = fillAnswers()
        for number in 0..<1500 where number != 700 { read(number, .unknown) }
        // It is neither the oldest nor the newest, and not late.
        read(700, rank)
        others.resize(to: others.bytes - 1 << 20)
        #expect(order == [700])
        read(701, rank)
        memory.advance(.answers, to: 300_000_000)
        #expect(order == [700, 701])
    }

    @Test func theReserveSurvivesALimitThatShrinks() {
        let others = fillAnswers()
        let connections = MemoryGrant(memory.totalBytes / 4, for: .connections, in: memory)
        read(0, .unknown)
        read(1, .reading, atMillisecond: 300)
        #expect(order == [1] && memory.limitBytes(of: .answers) < others.bytes / 2)
        withExtendedLifetime(connections) {}
    }

    @Test func theReserveOpensOnlyForLateClaimsAndClosesAgain() {
        let others = fillAnswers()
        for number in 0..<3 { read(number, .unknown) }
        memory.advance(.answers, to: 3_000_000_000)
        #expect(order.isEmpty)
        read(3, .unknown, atMillisecond: 3000)
        read(4, .unknown, atMillisecond: 7000)
        #expect(order == [3])
        withExtendedLifetime(others) {}
    }

    @Test func oneClaimAtATimeOverdrawsTheIntake() {
        let held = MemoryGrant(memory.limitBytes(of: .intake), for: .intake, in: memory)
        var claims = (0..<3).map { _ in PendingGrant(1 << 20, of: .intake, in: memory) {} }
        #expect(claims.map(\.grant?.isOverdraft) == [true, nil, nil])
        claims.remove(at: 1)
        claims.removeFirst()
        #expect(claims.map(\.grant?.isOverdraft) == [true] && memory.waitingCount(for: .intake) == 0)
        withExtendedLifetime(held) {}
    }
}
