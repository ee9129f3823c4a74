// State that exists once for each event loop, so that the loop's connections share it without a lock.
package import NIOCore
import Synchronization

/// Makes a value for each event loop, when that loop first asks for it.
package final class LoopLocal<Value>: Sendable {
    private let make: @Sendable (any EventLoop) -> Value
    private let values: Mutex<[ObjectIdentifier: NIOLoopBound<Value>]> = Mutex([:])

    package init(_ make: @escaping @Sendable (any EventLoop) -> Value) { self.make = make }

    /// Call it on `loop`. It takes a lock, so a connection keeps the result.
    package func part(on loop: any EventLoop) -> Value {
        if let known = values.withLock({ $0[ObjectIdentifier(loop)] }) { return known.value }
        let new = NIOLoopBound(make(loop), eventLoop: loop)
        values.withLock { $0[ObjectIdentifier(loop)] = new }
        return new.value
    }
}
