// Records a history of a few contended keys during faults, for the linearizability check. Several clients read, write
// and delete the same registers, and increment, read and delete a counter. Each operation has a start, an end and a
// result. The rate is limited, and keys rotate to bound the checker's search. A write with an unknown outcome must
// never be left out.
import Base
import LabKit
import LoadCore
import StrataClient
import Synchronization

final class HistoryRecorder: Sendable {
    private struct State {
        var operations: [KeyOperation] = []
        var writes: UInt64 = 0
        var started = 0
    }

    private let state = Mutex(State())
    private let isStopped = Atomic<Bool>(false)
    private let prefix: String

    private static let clients = 6
    private static let registers = 3
    private static let counters = 1
    private static let keys = registers + counters
    /// Operations on one key before the next one takes its place.
    private static let operationsPerKey = 400
    /// A client's pause between two operations.
    private static let pause = Duration.milliseconds(4)

    /// - Parameter prefix: separates these keys from those of other scenarios.
    init(prefix: String) {
        self.prefix = prefix
    }

    /// Reads and writes until ``stop()``.
    func run(endpoints: [String], seed: UInt64) async throws {
        let client = try ClusterAccess.current.client(endpoints: endpoints)
        await withTaskGroup(of: Void.self) { group in
            for number in 0..<Self.clients {
                group.addTask { await self.work(client, SeededRandom(seed: seed, stream: 9000 + UInt64(number))) }
            }
        }
        await client.close()
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
    }

    /// The recorded operations. Read it after `run(endpoints:seed:)` has returned.
    var history: [KeyOperation] { state.withLock { $0.operations } }

    private func work(_ client: StrataClient, _ random: SeededRandom) async {
        var random = random
        while !isStopped.load(ordering: .relaxed) {
            let number = random.below(Self.keys)
            let key = nextKey(number)
            // One change in eight removes the key.
            switch (random.below(16), number < Self.registers) {
            case (0..<8, let isRegister): await read(client, key, isRegister: isRegister)
            // A deletion is a write of 0 (absent), because the reply does not say whether the key existed.
            case (8, _): await write(client, key, 0)
            case (_, true): await write(client, key, nextValue())
            case (_, false): await increment(client, key, by: Int64(random.below(9)) - 3)
            }
            try? await Task.sleep(for: Self.pause)
        }
    }

    private func nextKey(_ number: Int) -> String {
        let epoch = state.withLock { state in
            state.started += 1
            return state.started / (Self.keys * Self.operationsPerKey)
        }
        return "\(prefix)-\(epoch)-\(number)"
    }

    private func nextValue() -> UInt64 {
        state.withLock { state in
            state.writes += 1
            return state.writes
        }
    }

    private func read(_ client: StrataClient, _ key: String, isRegister: Bool) async {
        let start = MonotonicClock.now()
        do throws(ClientError) {
            let text = try await client.get(Array(key.utf8)).map { String(decoding: $0, as: UTF8.self) }
            // Map a non-numeric value to one that no write and no sum of increments can explain.
            let action: KeyOperation.Action =
                isRegister ? .read(text.map { UInt64($0) ?? .max } ?? 0) : .readNumber(text.map { Int64($0) ?? .min })
            record(key, action, start, end: MonotonicClock.now())
        } catch {
            // A read without an answer tells nothing.
        }
    }

    private func increment(_ client: StrataClient, _ key: String, by amount: Int64) async {
        let start = MonotonicClock.now()
        do throws(ClientError) {
            let result = try await client.increment(Array(key.utf8), by: amount)
            record(key, .increment(by: amount, result: result), start, end: MonotonicClock.now())
        } catch {
            record(key, .increment(by: amount, result: 0), start, end: nil, Self.outcome(of: error))
        }
    }

    /// - Parameter value: 0 deletes the key.
    private func write(_ client: StrataClient, _ key: String, _ value: UInt64) async {
        let start = MonotonicClock.now()
        do throws(ClientError) {
            if value == 0 {
                try await client.delete(Array(key.utf8))
            } else {
                try await client.put(Array(key.utf8), Array(String(value).utf8))
            }
            record(key, .write(value), start, end: MonotonicClock.now())
        } catch {
            record(key, .write(value), start, end: nil, Self.outcome(of: error))
        }
    }

    /// A refused write was certainly not applied, so no read may see it.
    private static func outcome(of error: ClientError) -> KeyOperation.Outcome {
        error.code == .unavailable || error.code == .invalid ? .notApplied : .unknown
    }

    private func record(
        _ key: String, _ action: KeyOperation.Action, _ start: UInt64, end: UInt64?,
        _ outcome: KeyOperation.Outcome? = nil
    ) {
        let operation = KeyOperation(key: key, action: action, start: start, end: end, outcome: outcome)
        state.withLock { $0.operations.append(operation) }
    }
}
