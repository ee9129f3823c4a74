// Checks fencing tokens during faults. Clients contend for one lock with `withLock`, and each holder writes its token
// to a register on the condition that it still holds the lock. One client stalls beyond its lease before it writes.
import Base
import LabCluster
import LabKit
import LoadCore
import StrataClient
import Synchronization

final class LockWorkload: Sendable {
    private let lock: String
    private let register: String
    private let pause: Duration
    private let holdings: Mutex<[LockHolding]> = Mutex([])
    private let highestToken: Atomic<UInt64> = Atomic(0)
    private let failure: Mutex<String?> = Mutex(nil)
    /// Nil until ``stop(settling:)``; then the time at which the contenders end even if the verdict is inconclusive.
    private let deadline: Mutex<UInt64?> = Mutex(nil)

    /// The number of contenders, not counting the one that stalls.
    private static let contenders: Int = 3
    private static let leaseSeconds: UInt64 = 2
    /// A contender's pause between two holdings. The holdings are for checking, not for load.
    private static let pauseSeconds: Double = 0.1
    private static let stallPause: Duration = .seconds(3)
    private static let pollPause: Duration = .milliseconds(50)

    /// - Parameters:
    ///   - prefix: separates these keys from all others.
    ///   - seconds: the run's length; a long one gets fewer holdings a second.
    init(prefix: String, seconds: Double) {
        lock = prefix + "lock"
        register = prefix + "register"
        pause = .seconds(max(Self.pauseSeconds, seconds * Double(Self.contenders) / Double(LockChecker.holdingsMax)))
    }

    /// Why these nodes can't serve locks; nil if they can. Servers with etcd's API answer `/version`.
    static func obstacle(on nodes: [NodeProbe], hasOrder: Bool) -> String? {
        guard hasOrder else { return "the hash log keeps no order of keys" }
        let isOld = nodes.contains { $0.answer("GET", "/version", json: "", seconds: 2)?.isOK == false }
        return isOld ? "a server is too old to have locks" : nil
    }

    var verdict: LockVerdict {
        LockChecker.check(holdings.withLock { $0 }, leaseNanoseconds: Self.leaseSeconds * 1_000_000_000)
    }

    /// The last error of a contender, which may explain an inconclusive verdict.
    var lastFailure: String? { failure.withLock { $0 } }

    /// The holdings, one a line, for a person who looks into an anomaly.
    var table: String { holdings.withLock { $0.map { "\($0)\n" }.joined() } }

    /// Contends until ``stop(settling:)``.
    func run(endpoints: [String]) async throws {
        let client = try ClusterAccess.current.client(endpoints: endpoints)
        await withDiscardingTaskGroup { group in
            for _ in 0..<Self.contenders {
                group.addTask { await self.keepTrying(pausing: self.pause) { try await self.hold(client) } }
            }
            group.addTask {
                await self.keepTrying(pausing: Self.stallPause) { try await self.stall(client, endpoints: endpoints) }
            }
            while !isOver { try? await Task.sleep(for: Self.pollPause) }
            group.cancelAll()
        }
        await client.close()
    }

    /// - Parameter settling: whether the cluster is healthy, so that a short run can continue until it is conclusive.
    func stop(settling: Bool) {
        deadline.withLock { $0 = MonotonicClock.now() + (settling ? UInt64(Nemesis.recoverySeconds * 1e9) : 0) }
    }

    private var isOver: Bool {
        if Interruption.isRequested || Task.isCancelled { return true }
        guard let end = deadline.withLock({ $0 }) else { return false }
        return MonotonicClock.now() >= end || verdict.isConclusive
    }

    private func keepTrying(pausing pause: Duration, _ attempt: () async throws -> Void) async {
        while !Task.isCancelled {
            do {
                try await attempt()
            } catch {
                if !Task.isCancelled { failure.withLock { $0 = "\(error)" } }
            }
            try? await Task.sleep(for: pause)
        }
    }

    private func hold(_ client: StrataClient) async throws {
        let requested = MonotonicClock.now()
        try await client.withLock(lock, timeToLive: .seconds(Self.leaseSeconds)) { held in
            let index = self.note(held, requested: requested)
            // The holder may have waited for longer than its lease's first term.
            let sent = MonotonicClock.now()
            if (try? await client.renewLease(held.lease.id)) != nil {
                self.holdings.withLock { $0[index].renewed = sent }
            }
            await self.write(as: held, index, with: client)
            self.holdings.withLock { $0[index].released = MonotonicClock.now() }
        }
    }

    /// Takes the lock with a client of its own, and closes that client. To the cluster this looks like a frozen
    /// process: the lease is neither renewed nor revoked. The holder writes once the lock has passed on.
    private func stall(_ client: StrataClient, endpoints: [String]) async throws {
        let own = try ClusterAccess.current.client(endpoints: endpoints)
        let stalled: Mutex<(held: HeldLock, index: Int)?> = Mutex(nil)
        let requested = MonotonicClock.now()
        // The closed client fails to release the lock. The other contenders report all other errors.
        try? await own.withLock(lock, timeToLive: .seconds(Self.leaseSeconds)) { held in
            let index: Int = self.note(held, requested: requested)
            stalled.withLock { $0 = (held, index) }
            await own.close()
        }
        await own.close()
        guard let (held, index) = stalled.withLock({ $0 }) else { return }
        while highestToken.load(ordering: .sequentiallyConsistent) <= held.fencingToken {
            try await Task.sleep(for: Self.pollPause)
        }
        await write(as: held, index, with: client)
    }

    /// - Returns: the index of the new holding.
    private func note(_ held: HeldLock, requested: UInt64) -> Int {
        let holding = LockHolding(
            token: held.fencingToken, requested: requested, acquired: MonotonicClock.now())
        highestToken.max(held.fencingToken, ordering: .sequentiallyConsistent)
        return holdings.withLock { holdings in
            holdings.append(holding)
            return holdings.count - 1
        }
    }

    private func write(as held: HeldLock, _ index: Int, with client: StrataClient) async {
        let start = MonotonicClock.now()
        var outcome: LockHolding.Write.Outcome = .unknown
        if let result = try? await client.transaction(
            if: [held.isHeld], then: [.put(register, "\(held.fencingToken)")])
        {
            outcome = result.succeeded ? .accepted(revision: result.revision) : .refused
        }
        let write = LockHolding.Write(outcome, start: start, end: MonotonicClock.now())
        holdings.withLock { $0[index].write = write }
    }
}
