// Runs tasks that may block on a disk, so that the host's thread and the cooperative pool never block.

/// Runs closures on threads that may block. Bounded in threads; the order between closures is not kept.
package protocol BlockingExecutor: AnyObject, Sendable {
    /// Schedules a closure on a thread that may block.
    func run(_ work: @escaping @Sendable () -> Void)

    /// Schedules a closure like ``run(_:)``, or returns false without running it if the queue is full.
    func offer(_ work: @escaping @Sendable () -> Void) -> Bool

    /// Calls `body` with each number below `count` and waits for all calls.
    ///
    /// Calls may run concurrently, so that their disk waits overlap. Use it inside a closure passed to ``run(_:)``.
    func forEach(_ count: Int, _ body: @escaping @Sendable (Int) -> Void)
}

extension BlockingExecutor {
    /// By default, makes the calls one after another on the calling thread.
    package func forEach(_ count: Int, _ body: @escaping @Sendable (Int) -> Void) {
        for number in 0..<count { body(number) }
    }

    /// By default, accepts every closure.
    package func offer(_ work: @escaping @Sendable () -> Void) -> Bool {
        run(work)
        return true
    }
}

extension RequestError {
    /// The error for a request that ``BlockingExecutor/offer(_:)`` refused.
    package static let tooManyReads = RequestError.unavailable("too many reads are waiting on this node; slow down")
}
