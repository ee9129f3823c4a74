// Starts tasks so that a test knows, without a sleep, that they are waiting.
import Dispatch

/// Runs the jobs of its tasks one at a time, in order.
final class SerialTasks: TaskExecutor {
    private let queue = DispatchQueue(label: "serial tasks")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Starts a task, and returns when it has suspended or ended.
    func start<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Task<Value, Never> {
        let task = Task(executorPreference: self) { await body() }
        await Task(executorPreference: self) {}.value
        return task
    }
}
