// Maps values to coordinates: linear and logarithmic axes with ticks at round numbers.
internal import Foundation

/// One axis of a figure.
public struct Scale: Hashable, Sendable {
    /// How an axis spaces its values.
    public enum Kind: Hashable, Sendable {
        /// Equal distances mean equal differences (linear) or equal ratios (logarithmic).
        case linear, logarithmic
    }

    /// The format of tick labels.
    public enum Unit: Hashable, Sendable {
        /// A count, such as 2 k or 1.5 M.
        case count
        /// Seconds as µs, ms or s, whichever reads best.
        case duration
        /// A plain number, such as 0.5 or 2.
        case ratio
    }

    /// Whether the axis is linear or logarithmic.
    public let kind: Kind
    /// The smallest value of the domain.
    public let low: Double
    /// The largest value of the domain.
    public let high: Double
    /// The coordinate of `low`, in the figure's units.
    public let from: Double
    /// The coordinate of `high`. It may be less than `from`.
    public let to: Double

    /// Creates an axis for the domain `values`. A domain that is empty, not finite, or has no logarithm is adjusted.
    public init(_ kind: Kind, _ values: ClosedRange<Double>, from: Double, to: Double) {
        self.kind = kind
        self.from = from
        self.to = to
        var (low, high) = (values.lowerBound, values.upperBound)
        if !low.isFinite { low = 0 }
        if !high.isFinite { high = low }
        if kind == .logarithmic {
            low = min(max(low, 1e-12), 1e30)
            high = min(max(high, low * 1.01), 1e32)
        } else if high <= low {
            high = low + 1
        }
        self.low = low
        self.high = high
    }

    /// A linear axis from 0 to a round number at or above `highest`.
    public static func fromZero(to highest: Double, from: Double, to: Double) -> Scale {
        // The step of a smaller domain would round to zero.
        let top = highest.isFinite && highest > 1e-300 ? highest : 1
        let step = roundStep(top / 4)
        return Scale(.linear, 0...((top / step).rounded(.up) * step), from: from, to: to)
    }

    /// Returns the coordinate of a value, clamped to the domain.
    public func place(_ value: Double) -> Double {
        guard value.isFinite else { return value > 0 ? to : from }
        let inside = min(max(value, low), high)
        let share =
            kind == .linear ? (inside - low) / (high - low) : log(inside / low) / log(high / low)
        return from + share * (to - from)
    }

    /// Round values inside the domain, about `count` of them.
    public func ticks(_ count: Int = 5) -> [Double] {
        kind == .linear ? linearTicks(count) : logarithmicTicks(count)
    }

    private func linearTicks(_ count: Int) -> [Double] {
        let step = Scale.roundStep((high - low) / Double(max(count, 1)))
        let first = (low / step - 1e-9).rounded(.up)
        let last = (high / step + 1e-9).rounded(.down)
        guard first.isFinite, last.isFinite, last >= first, last - first < 1000 else { return [] }
        return (0...Int(last - first)).map { (first + Double($0)) * step }
    }

    /// Powers of ten; with 2 and 5 between them if the labels fit.
    private func logarithmicTicks(_ count: Int) -> [Double] {
        let decades = log10(high / low)
        let factors: [Double] = decades * 3 <= Double(count) + 1 ? [1, 2, 5] : [1]
        let every = max(1, Int((decades / Double(max(count, 1))).rounded(.up)))
        var ticks: [Double] = []
        for exponent in Int(log10(low).rounded(.down))...Int(log10(high).rounded(.up)) where exponent % every == 0 {
            ticks += factors.map { $0 * pow(10, Double(exponent)) }
        }
        return ticks.filter { $0 >= low * (1 - 1e-9) && $0 <= high * (1 + 1e-9) }
    }

    /// 1, 2 or 5 times a power of ten, at or above `step`.
    static func roundStep(_ step: Double) -> Double {
        guard step > 0, step.isFinite else { return 1 }
        let power = pow(10, log10(step).rounded(.down))
        return power * ([1, 2, 5].first { $0 * power >= step * (1 - 1e-9) } ?? 10)
    }

    /// Formats the label of a tick.
    public static func label(_ value: Double, _ unit: Unit) -> String {
        switch unit {
        case .ratio: return short(value)
        case .count:
            let size = abs(value)
            if size >= 0.999e6 { return short(value / 1e6) + " M" }
            return size >= 999.9 ? short(value / 1e3) + " k" : short(value)
        case .duration:
            if value == 0 { return "0" }
            if value < 0.999e-3 { return short(value * 1e6) + " µs" }
            return value < 0.999 ? short(value * 1e3) + " ms" : short(value) + " s"
        }
    }

    /// Formats a value with up to four decimals, fewer for larger values, and without trailing zeros.
    private static func short(_ value: Double) -> String {
        let size = abs(value)
        let text = NumberText.fixed(value, size >= 100 ? 0 : size >= 10 ? 1 : size >= 1 ? 2 : size >= 0.1 ? 3 : 4)
        guard text.contains(".") else { return text }
        let trimmed = text.reversed().drop { $0 == "0" }
        return String((trimmed.first == "." ? trimmed.dropFirst() : trimmed).reversed())
    }
}
