// Paces the large writes of keys that arrive over gRPC. The host refuses a proposal that does not fit the budget for
// writes, and the budget for requests may let more than that arrive. So such a message needs a slot, from before it
// arrives until its answer. This counts no memory. ``ReadAhead`` has its own instance, with one slot.
import Synchronization

/// Admits writes up to a total size, and always one. The others wait in the order of asking. All connections share it,
/// and any thread may use it.
package final class WriteSlots: Sendable {
    /// A slot, or a place in the queue for one. It is held for as long as this object lives.
    package final class Slot: Sendable {
        private let slots: WriteSlots
        private let number: UInt64
        private let bytes: Int

        fileprivate init(_ number: UInt64, bytes: Int, in slots: WriteSlots) {
            (self.number, self.bytes, self.slots) = (number, bytes, slots)
        }

        deinit { slots.end(number, bytes: bytes) }
    }

    private struct Waiter {
        let number: UInt64
        let bytes: Int
        let wake: @Sendable () -> Void
    }

    private struct State {
        var bytes: Int = 0
        /// At most one for each connection.
        var waiters: [Waiter] = []
        var newestNumber: UInt64 = 0
    }

    private let bytesMax: Int
    private let state: Mutex<State> = Mutex(State())

    /// - Parameter bytesMax: one write of any size may always run.
    init(bytesMax: Int) { self.bytesMax = bytesMax }

    package var hasWaiters: Bool { state.withLock { !$0.waiters.isEmpty } }

    /// - Parameter wake: called on any thread when the slot is granted, unless that happens at once.
    package func ask(for bytes: Int, wake: @escaping @Sendable () -> Void) -> (slot: Slot, hasBegun: Bool) {
        state.withLock { state in
            state.newestNumber += 1
            let hasBegun = state.waiters.isEmpty && fits(bytes, in: state)
            if hasBegun {
                state.bytes += bytes
            } else {
                state.waiters.append(Waiter(number: state.newestNumber, bytes: bytes, wake: wake))
            }
            return (Slot(state.newestNumber, bytes: bytes, in: self), hasBegun)
        }
    }

    private func fits(_ bytes: Int, in state: State) -> Bool { state.bytes == 0 || state.bytes + bytes <= bytesMax }

    private func end(_ number: UInt64, bytes: Int) {
        // A waiter is released outside the lock, because its closure may hold another slot.
        var (ended, woken): (Waiter?, [Waiter]) = (nil, [])
        state.withLock { state in
            ended = state.waiters.firstIndex { $0.number == number }.map { state.waiters.remove(at: $0) }
            if ended == nil { state.bytes -= bytes }
            while let next = state.waiters.first, fits(next.bytes, in: state) {
                state.bytes += next.bytes
                woken.append(state.waiters.removeFirst())
            }
        }
        withExtendedLifetime(ended) { for waiter in woken { waiter.wake() } }
    }
}
