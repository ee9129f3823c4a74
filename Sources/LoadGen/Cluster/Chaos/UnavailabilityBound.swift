// How long a fault may keep writes from being acknowledged. The bounds include a margin for a small machine that runs
// three nodes, the clients and the proxy. This file does no I/O.
import Base
package import LabKit

/// The bound of one kind of fault.
struct UnavailabilityBound: Hashable, Sendable {
    var seconds: Double
    /// Whether the fault takes the majority away. The bound then counts from the fault's end. The report shows both
    /// times.
    var afterFault = false

    /// The leader is lost suddenly. Followers notice within two election timeouts, 0.3 s by default. The rest is a
    /// margin for split votes and a loaded machine.
    static let electionSeconds = 1.5
    /// The leader is alive but cut off or stuck. It must step down before another node can take over: after a full
    /// round of missing replies, or after its disk has stalled for 0.5 s.
    static let stepDownSeconds = 2.5
    /// The leader keeps its majority. The bound only allows for a busy machine, e.g. while a node starts or catches up.
    static let undisturbedSeconds = 1.0
    /// Processes start, open their stores, replay their logs and elect.
    static let restartSeconds = 5.0
    /// Paused processes resume and elect a leader.
    static let resumeSeconds = 2.5
    /// A link that has healed is used again within this, however long it was cut.
    static let healedLinkSeconds = 1.0
    /// The round-trip time jumps from almost 0 to 200 ms. Heartbeat and election timeouts must adapt before a leader is
    /// stable, and each election takes several round trips.
    static let adaptSeconds = 6.0

    static func of(_ fault: ChaosFault, _ target: ChaosTarget) -> UnavailabilityBound {
        switch (fault, target) {
        case (.kill, .majority), (.kill, .all), (.graceful, .majority), (.graceful, .all):
            UnavailabilityBound(seconds: restartSeconds, afterFault: true)
        case (.lossyLinks, _): UnavailabilityBound(seconds: adaptSeconds)
        case (.clockBack, _), (.clockForth, _), (.diskLow, _): UnavailabilityBound(seconds: undisturbedSeconds)
        case (.longCut, _): UnavailabilityBound(seconds: healedLinkSeconds + electionSeconds)
        case (_, .majority), (_, .all): UnavailabilityBound(seconds: resumeSeconds, afterFault: true)
        case (_, .follower): UnavailabilityBound(seconds: undisturbedSeconds)
        case (.kill, .leader), (.graceful, .leader), (.pause, .leader), (.partition, .leader),
            (.partitionClosed, .leader), (.partitionOut, .leader):
            UnavailabilityBound(seconds: electionSeconds)
        case (.partitionIn, .leader), (.bridge, .leader), (.slowLinks, .leader), (.resets, .leader),
            (.diskStall, .leader), (.diskFull, .leader), (.bitFlip, .leader), (.replace, .leader):
            UnavailabilityBound(seconds: stepDownSeconds)
        }
    }
}

/// One injected fault. Times are nanoseconds of MonotonicClock.
package struct FaultSpan: Hashable, Sendable {
    package var fault: ChaosFault
    package var target: ChaosTarget
    package var nodes: [String]
    package var from: UInt64
    package var until: UInt64
    /// When every node had caught up, or when the nemesis stopped waiting for that.
    package var recovered: UInt64
    package var note: String?
    var catchUp: ChaosResult.CatchUp?

    /// Returns the report's entry for this fault.
    /// - Parameters:
    ///   - next: when the next fault began, or the load ended.
    ///   - started: when the load began.
    func event(_ acknowledged: AcknowledgementTimeline, next: UInt64, started: UInt64) -> ChaosResult.Event {
        let bound = UnavailabilityBound.of(fault, target)
        let whole = acknowledged.silence(from: min(next, from), until: next)
        let gap = bound.afterFault ? acknowledged.silence(from: min(next, until), until: next) : whole
        func seconds(_ moment: UInt64) -> Double { MonotonicClock.seconds(from: started, to: moment) }
        var event = ChaosResult.Event(
            fault: fault.rawValue, target: target.rawValue, nodes: nodes, fromSeconds: seconds(from),
            untilSeconds: seconds(until), recoveredSeconds: seconds(recovered), note: note)
        event.unavailable = ChaosResult.Unavailable(
            seconds: gap.seconds, boundSeconds: bound.seconds, afterFault: bound.afterFault,
            withFaultSeconds: whole.seconds)
        event.catchUp = catchUp
        return event
    }

    /// All faults of a run, each observed until the next one began.
    package static func events(
        _ spans: [FaultSpan], acknowledged: [UInt64], started: UInt64, observedUntil: UInt64
    ) -> [ChaosResult.Event] {
        let timeline = AcknowledgementTimeline(acknowledged)
        return spans.indices.map { index in
            let next = index + 1 < spans.count ? spans[index + 1].from : max(observedUntil, spans[index].recovered)
            return spans[index].event(timeline, next: next, started: started)
        }
    }
}
