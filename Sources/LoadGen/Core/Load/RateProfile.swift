// A rate that changes over the window: ramps, steps and bursts, as `--rate` describes them.
package import LabKit
import UserInput

package struct RateProfile: Hashable, Sendable {
    /// At least one, and not all are pauses.
    package let phases: [RatePhase]

    /// The most phases, with their repetitions; more are refused. Each phase is a row of the results.
    package static let phasesMax: Int = 64
    /// A shorter phase is refused.
    package static let phaseSecondsMin: Double = 0.01
    /// The longest time of all phases together. A longer profile is refused.
    package static let secondsMax: Double = 3600
    private static let perSecondMax: Double = 50e6
    private static let example: String = "write 1k..20k:30s for a ramp, or 1k:5s,20k:1s,1k:10s for a burst"

    package init(phases: [RatePhase]) { self.phases = phases }

    /// Whether the value of `--rate` is meant as a profile, not as one rate.
    package static func isMeant(by text: String) -> Bool { text.contains(":") || text.contains("..") }

    /// Parses phases such as `1k:5s,1k..20k:30s`.
    /// - Parameters:
    ///   - duration: the user's `--duration`. The phases are repeated or cut to fit it; nil runs them once.
    ///   - usualSeconds: the length of a lone ramp that has no time, if there is no `duration`.
    package init(parsing text: String, duration: Double?, usualSeconds: Double) throws(LoadGenError) {
        let words = text.split(separator: ",").map { TypedValue.trimmed(String($0)) }
        var given: [RatePhase] = []
        for word in words {
            given.append(try Self.phase(word, seconds: words.count == 1 ? duration ?? usualSeconds : nil))
        }
        var phases = duration == nil ? given : []
        var left = duration ?? 0
        while left >= Self.phaseSecondsMin, !given.isEmpty, phases.count <= Self.phasesMax {
            var phase = given[phases.count % given.count]
            if left < phase.seconds {
                phase.toPerSecond += (phase.fromPerSecond - phase.toPerSecond) * (1 - left / phase.seconds)
                phase.seconds = left
            }
            phases.append(phase)
            left -= phase.seconds
        }
        self.phases = phases
        guard phases.count <= Self.phasesMax else {
            throw .usage("--rate may have \(Self.phasesMax) phases, also when --duration repeats them; use fewer")
        }
        guard (0.1...Self.secondsMax).contains(seconds) else {
            throw .usage("the phases of --rate must last between 0.1 and 3600 seconds together")
        }
        guard meanPerSecond * seconds >= 1 else { throw .usage("--rate sends no operation; \(Self.example)") }
    }

    private static func phase(_ text: String, seconds usual: Double?) throws(LoadGenError) -> RatePhase {
        func wrong(_ reason: String) -> LoadGenError {
            .usage("--rate: \(TypedValue.quoted(text)) \(reason); \(example)")
        }
        let halves = text.split(separator: ":", omittingEmptySubsequences: false).map { TypedValue.trimmed(String($0)) }
        guard halves.count <= 2 else { throw wrong("is not one phase") }
        let ends = halves[0].replacing("...", with: "..").split(separator: "..", omittingEmptySubsequences: false)
        let rates = ends.compactMap { try? TypedOption.rate(String($0)) }.filter { (0...perSecondMax).contains($0) }
        guard rates.count == ends.count, rates.count <= 2, let from = rates.first, let to = rates.last else {
            throw wrong("needs one rate or two, from 0 to 50m per second")
        }
        guard let seconds = halves.count == 2 ? try? TypedOption.seconds(halves[1]) : usual,
            (phaseSecondsMin...secondsMax).contains(seconds)
        else { throw wrong("needs a time from 10ms to 1h after a colon") }
        return RatePhase(seconds: seconds, from: from, to: to)
    }

    /// Rounded to nanoseconds, so that the sum of phases that fill an hour is not more than an hour.
    package var seconds: Double { (phases.reduce(0) { $0 + $1.seconds } * 1e9).rounded() / 1e9 }
    package var meanPerSecond: Double { phases.reduce(0) { $0 + $1.operations } / seconds }
    /// The rate of the warm-up.
    package var firstPerSecond: Double { phases[0].fromPerSecond }

    /// The same phases with all rates multiplied by `factor`.
    package func scaled(by factor: Double) -> RateProfile {
        RateProfile(
            phases: phases.map {
                RatePhase(seconds: $0.seconds, from: $0.fromPerSecond * factor, to: $0.toPerSecond * factor)
            })
    }

    /// The profile in the syntax of `--rate`.
    package var argument: String {
        func number(_ value: Double) -> String { Int(exactly: value).map(String.init) ?? "\(value)" }
        return phases.map { phase in
            let rates = phase.isSteady ? [phase.fromPerSecond] : [phase.fromPerSecond, phase.toPerSecond]
            return rates.map(number).joined(separator: "..") + ":\(number(phase.seconds))s"
        }.joined(separator: ",")
    }

    /// For the title of a result.
    package var text: String {
        let rates = phases.flatMap { [$0.fromPerSecond, $0.toPerSecond] }
        let ends = phases.count == 1 ? rates : [rates.min() ?? 0, rates.max() ?? 0]
        return (phases.count == 1 ? "a rate" : "\(phases.count) phases with rates")
            + " from \(ends[0] > 0 ? NumberText.rate(ends[0]) : "0") to \(NumberText.rate(ends[1]))/s"
    }
}
