// A proposal holds the writes of many connections, so the pipelines of one event loop share a ``WriteLane``. Once that
// is broken, the host refuses all later writes in it. It is mended when they are all answered. By then each connection
// that has lost a write knows, and its ``WriteOrder`` refuses the rest of its pipeline.
import Cluster
import KeyValue

/// Numbers the proposals of one event loop that hold writes of pipelines.
struct LoopLane {
    /// Whether the pass that is being collected has such a write.
    var isCollecting: Bool = false
    private let lane: WriteLane = WriteLane()
    private var newestNumber: UInt64 = 0
    /// The numbers of the unanswered runs, ascending.
    private var open: [UInt64] = []

    var isBroken: Bool { lane.isBroken() }

    /// Ends the pass. Returns the number of its first run; nil if it has no such write.
    mutating func place(_ runs: inout [WriteRun]) -> UInt64? {
        guard exchange(&isCollecting, with: false) else { return nil }
        for place in runs.indices {
            newestNumber += 1
            open.append(newestNumber)
            runs[place].place = WriteLane.Place(newestNumber, in: lane)
        }
        return newestNumber + 1 - UInt64(runs.count)
    }

    /// Call it once the run's writes have their answers.
    mutating func end(_ number: UInt64) {
        if let place = open.firstIndex(of: number) { open.remove(at: place) }
        if isBroken, !isCollecting { lane.mend(above: open.last ?? 0) }
    }
}
