// A proposal holds the writes of many connections, so the pipelines of one event loop share a ``WriteLane``. Once that
// is broken, the host refuses all later writes in it. A new lane begins only when they are all answered. By then each
// connection that has lost a write knows, and its ``WriteOrder`` refuses the rest of its pipeline.
import Cluster
import KeyValue

/// Numbers the proposals of one event loop that hold writes of pipelines.
struct LoopLane {
    private var lane: WriteLane = WriteLane()
    private var newestNumber: UInt64 = 0
    /// The passes with such writes that are not answered, including one that is still being collected.
    private var openPasses: Int = 0

    var isBroken: Bool { lane.isBroken() }

    mutating func beginPass() { openPasses += 1 }

    mutating func place(_ run: inout WriteRun) {
        newestNumber += 1
        run.place = WriteLane.Place(newestNumber, in: lane)
    }

    mutating func endPass() {
        openPasses -= 1
        if openPasses == 0, isBroken { lane = WriteLane() }
    }
}
