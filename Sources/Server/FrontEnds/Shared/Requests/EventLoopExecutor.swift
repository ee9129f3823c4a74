// Runs tasks on the group of event loops that serves their connections. On the cooperative pool each message would
// change threads twice. These tasks must not block or compute for long, because all connections of the loop would wait.
package import NIOCore

/// An executor for the tasks that carry messages between connections and the rest of a program.
package final class EventLoopExecutor: TaskExecutor {
    /// The event loops of the connections.
    private let group: any EventLoopGroup

    package init(_ group: any EventLoopGroup) { self.group = group }

    /// Runs the job on the calling loop if that is in `group`; otherwise picks a loop round-robin.
    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        group.any().execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

/// Runs a long computation on the cooperative pool instead of an event loop.
package func besideEventLoops<Value>(_ work: () async throws -> Value) async rethrows -> Value {
    try await withTaskExecutorPreference(globalConcurrentExecutor, operation: work)
}
