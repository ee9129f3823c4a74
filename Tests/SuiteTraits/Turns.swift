// Decides which suites run at one time. The wait for a turn ends because each running suite has a time limit.
import Synchronization

/// A few places. A shared suite needs one of them, and an exclusive suite needs all.
package final class Turns: Sendable {
    private struct State {
        var freeCount: Int
        var waiting: [(placeCount: Int, turn: CheckedContinuation<Void, Never>)] = []

        /// Gives the free places to the earliest suites that fit into them.
        mutating func admit() {
            while let index = waiting.firstIndex(where: { $0.placeCount <= freeCount }) {
                let (placeCount, turn) = waiting.remove(at: index)
                freeCount -= placeCount
                turn.resume()
            }
        }
    }

    private let placeCount: Int
    private let state: Mutex<State>

    package init(placeCount: Int) {
        self.placeCount = placeCount
        state = Mutex(State(freeCount: placeCount))
    }

    package func begin(isExclusive: Bool) async {
        await withCheckedContinuation { turn in
            state.withLock { state in
                state.waiting.append((isExclusive ? placeCount : 1, turn))
                state.admit()
            }
        }
    }

    package func end(isExclusive: Bool) {
        state.withLock { state in
            state.freeCount += isExclusive ? placeCount : 1
            state.admit()
        }
    }
}
