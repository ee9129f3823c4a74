// Counts unexpected elections: polls every group's term on every node and adds up the increases since each group was
// first seen. Load alone should cause no election after a group's first.
import Base
import LabKit
import LoadCore
import Synchronization

package final class ElectionWatch: Sendable {
    private struct State {
        var first: [String: UInt64] = [:]
        var newest: [String: UInt64] = [:]
    }

    private let state = Mutex(State())
    private let stopRequest = Occurrence()
    private let end = Occurrence()
    private let probes: [NodeProbe]
    private static let pauseSeconds = 1.0

    /// Watches from a thread of its own until ``stop()``.
    package init(_ probes: [NodeProbe]) {
        self.probes = probes
        WorkerThread(name: "elections") { [self] in
            repeat { readTerms() } while !stopRequest.wait(seconds: Self.pauseSeconds)
            end.happen()
        }
    }

    /// Ends the watch.
    /// - Returns: groups seen, and terms that began since each was first seen.
    package func stop() -> (groups: Int, elections: UInt64) {
        stopRequest.happen()
        while !end.wait(seconds: Self.pauseSeconds) {}
        readTerms()
        return state.withLock { state in
            (state.newest.count, state.newest.reduce(0) { $0 + $1.value - (state.first[$1.key] ?? $1.value) })
        }
    }

    private func readTerms() {
        for probe in probes {
            guard let terms = probe.metrics().map(Self.terms) else { continue }
            state.withLock { state in
                for (group, term) in terms where term > 0 {
                    if state.first[group] == nil { state.first[group] = term }
                    state.newest[group] = max(state.newest[group] ?? 0, term)
                }
            }
        }
    }

    /// Parses each group's term from a node's metrics.
    static func terms(_ metrics: MetricsPage) -> [(group: String, term: UInt64)] {
        metrics.samples("strata_raft_term").map { ($0.labels, UInt64($0.value)) }
    }
}
