// Runs tasks on the group of event loops that serves their connections. On the cooperative pool each message would
// change threads twice. These tasks must not block or compute for long, because all connections of the loop would wait.
import NIOCore
package import NIOPosix
import Synchronization

/// An executor for the tasks that carry messages between connections and the rest of a program.
package final class EventLoopExecutor: TaskExecutor {
    /// The event loops of the connections.
    package let group: MultiThreadedEventLoopGroup
    private let loops: [any EventLoop]
    private let own: Set<ObjectIdentifier>
    private let nextLoop = Atomic<UInt>(0)

    package init(_ group: MultiThreadedEventLoopGroup) {
        self.group = group
        loops = Array(group.makeIterator())
        own = Set(loops.map { ObjectIdentifier($0) })
    }

    /// Runs the job on the calling loop if that is in `group`; otherwise picks a loop round-robin.
    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let loop: any EventLoop
        if let current = MultiThreadedEventLoopGroup.currentEventLoop, own.contains(ObjectIdentifier(current)) {
            loop = current
        } else {
            loop = loops[Int(nextLoop.wrappingAdd(1, ordering: .relaxed).newValue % UInt(loops.count))]
        }
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

/// Runs a long computation on the cooperative pool instead of an event loop.
package func besideEventLoops<Value>(_ work: () async throws -> Value) async rethrows -> Value {
    try await withTaskExecutorPreference(globalConcurrentExecutor, operation: work)
}
