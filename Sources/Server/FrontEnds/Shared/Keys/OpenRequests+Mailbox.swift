// The way from the engine's threads back to an event loop.
import Cluster
import NIOCore
import Synchronization

extension OpenRequests {
    /// Carries the engine's answers to the event loop. Those that arrive before the loop runs share one wake-up.
    ///
    /// It holds at most one entry for each open request and each watch.
    final class Mailbox: Sendable {
        enum Letter: Sendable {
            case work(@Sendable () -> Void)
            /// The answer to a run of writes. Every write ends with one, so it has its own case, which needs no
            /// allocation.
            case run(WritePass, WritePass.Answer)
        }

        private struct State {
            var letters: [Letter] = []
            /// Empty. It takes the place of `letters` while those are delivered.
            var spare: [Letter] = []
            /// The loop will deliver the letters without a further task.
            var isDue: Bool = false
        }

        private let open: NIOLoopBound<OpenRequests>
        private let state: Mutex<State> = Mutex(State())

        init(of open: OpenRequests, on loop: any EventLoop) { self.open = NIOLoopBound(open, eventLoop: loop) }

        /// A function for any thread, which makes `body` run on the event loop.
        func callback<Value: Sendable>(_ body: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
            let body = NIOLoopBound(body, eventLoop: open.eventLoop)
            return { [self] value in post(.work { body.value(value) }) }
        }

        func post(_ letter: Letter) {
            let wasDue = state.withLock { state in
                state.letters.append(letter)
                return exchange(&state.isDue, with: true)
            }
            if !wasDue { open.eventLoop.execute { [self] in deliver() } }
        }

        /// Runs `body`, and then delivers what has arrived meanwhile, which spares that a task. Call it from a task of
        /// the loop, outside any connection's call.
        func deliver(after body: () -> Void) {
            let wasDue = state.withLock { exchange(&$0.isDue, with: true) }
            body()
            if !wasDue { deliver() }
        }

        private func deliver() {
            var letters: [Letter] = state.withLock { state in
                state.isDue = false
                guard !state.letters.isEmpty else { return [] }
                swap(&state.letters, &state.spare)
                return exchange(&state.spare, with: [])
            }
            guard !letters.isEmpty else { return }
            open.value.deliver {
                for letter in letters {
                    switch letter {
                    case .work(let work): work()
                    case .run(let pass, let answer): pass.deliver(answer)
                    }
                }
            }
            letters.removeAllForReuse()
            state.withLock { swap(&$0.spare, &letters) }
        }
    }
}
