// What a simulated node has in the place of threads, clocks and a log for its operator.
import Cluster
import Synchronization

/// Queues the tasks that a node would run on its own threads, until the world runs them.
final class SimulatedExecutor: BlockingExecutor {
    private let queue = Mutex<[@Sendable () -> Void]>([])

    func run(_ work: @escaping @Sendable () -> Void) {
        queue.withLock { $0.append(work) }
    }

    func takeAll() -> [@Sendable () -> Void] {
        queue.withLock { queue in
            let all = queue
            queue = []
            return all
        }
    }
}

/// What a node reported.
final class ReportBox: Sendable {
    private let content = Mutex<[(kind: Diagnostics.Kind, text: String)]>([])
    func add(_ kind: Diagnostics.Kind, _ text: String) { content.withLock { $0.append((kind, text)) } }
    func texts(of kind: Diagnostics.Kind) -> [String] {
        content.withLock { $0.filter { $0.kind == kind }.map(\.text) }
    }
    func removeAll() { content.withLock { $0.removeAll() } }
    func drain() -> [(kind: Diagnostics.Kind, text: String)] { content.withLock { exchange(&$0, with: []) } }
}

/// Set when an event is posted to a sleeping host.
final class WakeFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    func set() { flag.store(true, ordering: .relaxed) }
    func take() -> Bool { flag.exchange(false, ordering: .relaxed) }
}

final class WorldClock: Sendable {
    let now = Atomic<UInt64>(0)
}

/// A node's Unix time, which may be wrong.
final class SimulatedWallClock: Sendable {
    /// The true Unix time when the world began.
    static let trueOffset: Int64 = 1_800_000_000_000

    let offsetMilliseconds = Atomic<Int64>(0)

    func milliseconds(at world: WorldClock) -> Int64 {
        Self.trueOffset + Int64(world.now.load(ordering: .relaxed) / 1_000_000)
            + offsetMilliseconds.load(ordering: .relaxed)
    }
}
