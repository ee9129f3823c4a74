// The conditions that a user sets for a run, as text: `p99<10ms,errors<0.1%`. The same language serves --slo and
// --threshold.
import UserInput

/// Conditions that must all hold.
public struct Objective: Hashable, Sendable, CustomStringConvertible {
    /// What a condition is about.
    enum Quantity: Hashable, Sendable {
        /// A quantile of the response time; 1 is the maximum.
        case response(quantile: Double)
        /// The mean of the response time.
        case mean
        /// Operations without success, as a share of all.
        case errors
        /// Operations done in a second.
        case rate

        /// The share of operations that may fail if no condition limits it.
        var failedShareMax: Double {
            if case .response(let quantile) = self { 1 - quantile } else { 0.01 }
        }
    }

    struct Condition: Hashable, Sendable {
        var text: String
        var quantity: Quantity
        /// Seconds, a share, or operations per second.
        var limit: Double

        /// Whether a response time may equal the limit. Errors and rates always may.
        var allowsEqual: Bool { text.contains("=") }

        /// Describes how a statistic of `response` misses the limit; nil if it keeps it.
        func miss(seconds: Double, of response: LatencySummary) -> String? {
            guard response.count > 0 else { return "\(text): no latency was measured" }
            return seconds < limit || (allowsEqual && seconds == limit)
                ? nil : "\(text): found \(NumberText.milliseconds(seconds)) ms"
        }
    }

    let conditions: [Condition]
    /// The original text, without white space.
    public let description: String

    private static let timeUnits: [(name: String, seconds: Double)] = [
        ("µs", 1e-6), ("us", 1e-6), ("ms", 1e-3), ("s", 1),
    ]

    /// Parses an objective such as `p99<10ms,errors<0.1%`.
    /// - Parameter text: conditions separated by commas: a percentile such as `p95` or `p99.5`, `avg`, `med` or `max`
    ///   below a time with its unit, `errors` below a percentage, `rate` above operations per second, with `k` or `m`.
    /// - Throws: ``LabError`` naming the condition that can't be parsed.
    public init(parsing text: String) throws(LabError) {
        let text = String(text.filter { !$0.isWhitespace })
        description = text
        var conditions: [Condition] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let condition = Self.condition(part.lowercased()) else {
                throw LabError(
                    "'\(part)' is not a condition; write for example p99.5<10ms, avg<2ms, max<1s, errors<0.1% or "
                        + "rate>20k, and separate several by commas")
            }
            conditions.append(condition)
        }
        self.conditions = conditions
    }

    private static func condition(_ text: String) -> Condition? {
        guard let sign = text.firstIndex(where: { $0 == "<" || $0 == ">" }) else { return nil }
        var value = text[text.index(after: sign)...]
        if value.first == "=" { value = value.dropFirst() }
        let name = String(text[..<sign])
        let quantity: Quantity
        let limit: Double?
        if name == "rate" {
            guard text[sign] == ">" else { return nil }
            quantity = .rate
            limit = rate(value)
        } else {
            guard text[sign] == "<" else { return nil }
            if name == "errors" {
                quantity = .errors
                guard value.last == "%" else { return nil }
                limit = Double(value.dropLast()).map { $0 / 100 }
            } else {
                guard let statistic = statistic(name) else { return nil }
                quantity = statistic
                // The histogram can't distinguish longer times.
                limit = seconds(value).flatMap { $0 * 1e9 <= Double(LatencyHistogram.trackedNanosecondsMax) ? $0 : nil }
            }
        }
        guard let limit, limit.isFinite, limit >= 0 else { return nil }
        return Condition(text: text, quantity: quantity, limit: limit)
    }

    /// Parses the name of a statistic of the response time. k6 writes a percentile as `p(95)`.
    private static func statistic(_ name: String) -> Quantity? {
        switch name {
        case "avg", "mean": return .mean
        case "med", "median": return .response(quantile: 0.5)
        case "max": return .response(quantile: 1)
        default:
            // The exponent gives exactly 0.999 for p99.9, which a division by 100 does not.
            guard let percent = name.wholeMatch(of: /p([0-9.]+)|p\(([0-9.]+)\)/).flatMap({ $0.1 ?? $0.2 }),
                let quantile = Double(percent + "e-2"), quantile > 0, quantile <= 1
            else { return nil }
            return .response(quantile: quantile)
        }
    }

    private static func seconds(_ text: Substring) -> Double? {
        for unit in timeUnits where text.hasSuffix(unit.name) {
            return Double(text.dropLast(unit.name.count)).map { $0 * unit.seconds }
        }
        return nil
    }

    /// Parses a rate such as `500`, `20_000`, `20k` or `1.5m`, with or without `/s`. It must be above zero.
    public static func rate(_ text: some StringProtocol) -> Double? {
        guard let value = try? TypedOption.rate(String(text)), value.isFinite, value > 0 else { return nil }
        return value
    }

    /// The longest response time that any condition allows, in seconds.
    public var responseSecondsMax: Double? {
        conditions.filter { $0.quantity != .errors && $0.quantity != .rate }.map(\.limit).max()
    }

    /// Whether a condition limits the share of failed operations.
    package var limitsErrors: Bool { conditions.contains { $0.quantity == .errors } }

    /// Returns a limit of a percentile or of the errors that so many operations have broken between two moments that no
    /// later ones can make up for it.
    /// - Parameter planned: the operations of the whole window.
    package func lost(from before: LiveLoad, to now: LiveLoad, planned: Double, allowingErrors: Bool) -> String? {
        func growth(_ count: (LiveLoad) -> UInt64) -> Double { Double(count(now)) - Double(count(before)) }
        let (done, failed) = (growth(\.counts.ok), growth { $0.counts.error + $0.counts.unknown })
        let all = max(planned, done + failed)
        return conditions.first { condition in
            if condition.quantity == .errors { return failed > condition.limit * all }
            guard case .response(let quantile) = condition.quantity else { return false }
            // The live histograms round by 1 %. One latency may stand for a batch of operations.
            let bound = [UInt64(condition.limit * 1.02e9)]
            let slow = growth { $0.latencies.count - $0.latencies.cumulativeCounts(at: bound)[0] }
            return slow * done / max(1, growth(\.latencies.count)) + (allowingErrors ? 0 : failed) > (1 - quantile)
                * all
        }?.text
    }

    /// Describes each condition that the point misses.
    ///
    /// A quantile with fewer than ten values beyond it is replaced by the maximum, which is never lower. A condition
    /// on the response time is missed if no time was measured, and every condition if nothing succeeded. Unless the
    /// objective limits errors, a failed operation is slower than any limit of a quantile, and a mean or a rate allows
    /// 1 % of them. Quick refusals never lower a response time.
    public func misses(of point: RatePoint) -> [String] { misses(of: point, allowingErrors: limitsErrors) }

    /// - Parameter allowingErrors: this or another objective limits the failed operations.
    package func misses(of point: RatePoint, allowingErrors: Bool) -> [String] {
        let failed = Double(point.counts.error) + Double(point.counts.unknown)
        let all = max(1, Double(point.counts.ok) + failed)
        let (share, refused) = (failed / all, Double(point.counts.error) / all)
        return conditions.compactMap { condition in
            if condition.quantity != .errors, !allowingErrors, share > condition.quantity.failedShareMax {
                return "\(condition.text): \(NumberText.fixed(share * 100, 2)) % of the operations failed; to allow "
                    + "that, write \(condition.text),errors<N%"
            }
            guard point.counts.ok > 0 else { return "\(condition.text): no operation succeeded" }
            switch condition.quantity {
            case .response(let quantile):
                // The refusals may be the fastest of all, so the quantile moves up past them.
                let moved = min(1, quantile + refused * (allowingErrors ? 1 - quantile : 1))
                let values = refused > 0 ? point.response.histogram.flatMap { try? LatencyHistogram(encoded: $0) } : nil
                let past = values.map { min(Double($0.value(at: moved)) / 1e9, point.response.maximum) }
                let seconds = max(point.response.upperBound(at: quantile), past ?? point.response.upperBound(at: moved))
                let (miss, count) = (condition.miss(seconds: seconds, of: point.response), point.response.count)
                // Ten latencies must lie beyond a percentile.
                guard count > 0, quantile < 1, Double(count) < (10 / (1 - quantile)).rounded() else { return miss }
                return miss.map { $0 + ", but \(count) latencies are too few for it; use a longer --duration" }
            case .mean: return condition.miss(seconds: point.response.mean / (1 - refused), of: point.response)
            case .errors:
                return share <= condition.limit
                    ? nil : "\(condition.text): found \(NumberText.fixed(share * 100, 2)) %"
            case .rate:
                return point.achievedPerSecond >= condition.limit
                    ? nil : "\(condition.text): found \(NumberText.rate(point.achievedPerSecond))/s"
            }
        }
    }
}
