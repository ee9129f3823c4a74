// The resources that the scripts of one listener share: the cache, the interpreters and the threads. The threads start
// with the first script that needs them.
import Base
import Cluster
import FrontEndKit
import NIOCore
import Synchronization

final class ScriptEngine: Sendable {
    private struct Threads {
        var pools: [ScriptStage: BlockingPool] = [:]
        var isStopped: Bool = false
    }

    let memory: MemoryBudget
    let cache: ScriptCache
    let cursors: RESPCursors
    private let executor: (any BlockingExecutor)?
    /// At most one for each thread that runs scripts.
    private let idle: Mutex<[LuaInterpreter]> = Mutex([])
    private let threads: Mutex<Threads> = Mutex(Threads())
    private let schedulers: Mutex<[ObjectIdentifier: NIOLoopBound<ScriptScheduler>]> = Mutex([:])
    private let killCount: Atomic<UInt64> = Atomic(0)
    /// The long scripts that run or wait.
    private let longCount: Atomic<Int> = Atomic(0)

    /// - Parameter executor: runs the later stages in place of the engine's threads, for tests that have none.
    init(
        cursors: RESPCursors = RESPCursors(), executor: (any BlockingExecutor)? = nil, memory: MemoryBudget = .unlimited
    ) {
        (self.cursors, self.executor, self.memory) = (cursors, executor, memory)
        cache = ScriptCache(memory: memory)
    }

    /// Call it on `loop`.
    func scheduler(on loop: any EventLoop, requests: KeyDispatcher, metrics: OperationMetrics) -> ScriptScheduler {
        schedulers.withLock { schedulers in
            if let known = schedulers[ObjectIdentifier(loop)] { return known }
            let new = ScriptScheduler(self, on: loop, requests: requests, metrics: metrics)
            schedulers[ObjectIdentifier(loop)] = NIOLoopBound(new, eventLoop: loop)
            return NIOLoopBound(new, eventLoop: loop)
        }.value
    }

    /// Nil if there is no memory for an interpreter.
    func withInterpreter<Value>(_ body: (LuaInterpreter) -> Value) -> Value? {
        guard let interpreter = idle.withLock({ $0.popLast() }) ?? LuaInterpreter(memory: memory) else { return nil }
        let value = body(interpreter)
        // An idle interpreter keeps its garbage and the scripts that it has compiled.
        let keptBytesMax = max(2 * ScriptStage.inline.bytes, memory.shareBytes(of: .scripts) / 16)
        if interpreter.isReusable, interpreter.countedBytes <= keptBytesMax { idle.withLock { $0.append(interpreter) } }
        return value
    }

    /// Runs a task on a thread of a later stage, or returns false if too many wait.
    /// - Parameter done: gets the result once the task no longer counts as running, so that a client who has the answer
    ///   finds nothing to kill.
    func offer<Value>(
        to stage: ScriptStage, _ task: @escaping @Sendable () -> Value, done: @escaping @Sendable (Value) -> Void
    ) -> Bool {
        guard stage == .long else { return enqueue({ done(task()) }, at: stage) }
        longCount.add(1, ordering: .relaxed)
        let counted: @Sendable () -> Void = { [self] in
            let value = task()
            longCount.subtract(1, ordering: .relaxed)
            done(value)
        }
        if enqueue(counted, at: stage) { return true }
        longCount.subtract(1, ordering: .relaxed)
        return false
    }

    private func enqueue(_ task: @escaping @Sendable () -> Void, at stage: ScriptStage) -> Bool {
        if let executor { return executor.offer(task) }
        let pool = threads.withLock { threads -> BlockingPool? in
            if threads.pools[stage] == nil, !threads.isStopped {
                threads.pools[stage] = BlockingPool(
                    name: stage == .long ? "strata-long" : "strata-lua",
                    threads: ScriptAllowance(of: stage, within: memory).threads,
                    niceness: stage == .long ? 10 : 0)
            }
            return threads.pools[stage]
        }
        return pool?.offer(task) ?? false
    }

    /// A long script ends when this changes.
    var kills: UInt64 { killCount.load(ordering: .relaxed) }

    /// Ends the long scripts that run or wait, and returns whether there are any.
    func kill() -> Bool {
        guard longCount.load(ordering: .relaxed) > 0 else { return false }
        killCount.wrappingAdd(1, ordering: .relaxed)
        return true
    }

    /// Ends the scripts and the threads. It does not wait for them.
    func stop() {
        let pools = threads.withLock { Array(exchange(&$0, with: Threads(isStopped: true)).pools.values) }
        _ = kill()
        // A scheduler refers to this engine.
        schedulers.withLock { $0 = [:] }
        for pool in pools { pool.stopWithoutWaiting() }
    }
}
