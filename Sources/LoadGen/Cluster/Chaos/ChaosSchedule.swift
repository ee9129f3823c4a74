// The sequence of faults and targets for the nemesis. It depends only on the seed, not on the machine's timing. Roles
// are resolved to nodes when a step begins.
import Base
import LabKit

package struct ChaosStep: Hashable, Sendable {
    package var fault: ChaosFault
    package var target: ChaosTarget
    /// Time without faults before the step.
    var calmSeconds: Double
    /// Duration of the fault.
    package var seconds: Double
    /// Seeds the random choices within the step.
    package var seed: UInt64

    /// Limits the duration to a quarter of the run, but not below the fault's minimum.
    package func seconds(inRunOf runSeconds: Double) -> Double {
        min(seconds, max(fault.seconds(target).lowerBound, runSeconds / 4))
    }
}

/// An endless plan. Each round holds every step of the chosen faults once, in an order of its own.
struct ChaosSchedule: Sendable {
    typealias Kind = (fault: ChaosFault, target: ChaosTarget)

    private var random: SeededRandom
    private var round: [Kind] = []
    private let faults: Set<ChaosFault>

    /// Every kind of step that there is.
    static let kinds: [Kind] = [
        (.kill, .leader), (.kill, .follower), (.kill, .majority), (.kill, .all), (.graceful, .leader),
        (.pause, .leader), (.pause, .follower), (.pause, .majority),
        (.partition, .leader), (.partition, .follower), (.partitionIn, .leader),
        (.partitionOut, .leader), (.partitionClosed, .leader), (.bridge, .leader),
        (.longCut, .leader), (.longCut, .follower), (.slowLinks, .leader), (.lossyLinks, .all), (.resets, .leader),
        (.clockBack, .leader), (.clockBack, .follower), (.clockBack, .all),
        (.clockForth, .leader), (.clockForth, .follower), (.clockForth, .all),
        (.diskStall, .leader), (.diskFull, .leader), (.diskFull, .follower), (.diskLow, .all), (.bitFlip, .follower),
        (.replace, .leader), (.replace, .follower),
    ]

    /// - Parameter faults: the faults to include. A subset gives the same sequence without the other faults.
    init(seed: UInt64, faults: Set<ChaosFault> = Set(ChaosFault.allCases)) {
        precondition(!faults.isEmpty, "a plan needs a fault")
        random = SeededRandom(seed: seed, stream: 600)
        self.faults = faults
    }

    mutating func next() -> ChaosStep {
        var step = draw()
        while !faults.contains(step.fault) { step = draw() }
        return step
    }

    private mutating func draw() -> ChaosStep {
        if round.isEmpty {
            round = Self.kinds
            for index in round.indices.dropFirst() { round.swapAt(index, random.below(index + 1)) }
        }
        let kind = round.removeLast()
        let calm = 0.2 + Double(random.below(800)) / 1000
        let range = kind.fault.seconds(kind.target)
        let seconds = range.lowerBound + (range.upperBound - range.lowerBound) * Double(random.below(1000)) / 1000
        return ChaosStep(
            fault: kind.fault, target: kind.target, calmSeconds: calm, seconds: seconds, seed: random.next())
    }
}
