// The acknowledgements around a fault, as a report draws them.

extension AcknowledgementTimeline {
    /// Counts the acknowledgements from shortly before a fault until shortly after its gap, in at most about 120 steps.
    /// - Parameter observed: the time for which this timeline has all acknowledgements. It includes `fault` and `gap`.
    public func around(_ gap: Gap, faultAt fault: UInt64, observed: ClosedRange<UInt64>) -> FailoverResult.Timeline {
        let (begin, end): (UInt64, UInt64) = (min(fault, gap.start), max(fault, gap.end))
        let margin = max(20_000_000, (end - begin) / 2)
        let from = max(observed.lowerBound, begin - min(begin, margin))
        let until = min(observed.upperBound, end + margin)
        let step = UInt64(max(1, Scale.roundStep(Double(until - from) / 120e6).rounded())) * 1_000_000
        func since(_ time: UInt64) -> Double { Double(Int64(bitPattern: time &- fault)) / 1e9 }
        return FailoverResult.Timeline(
            fromSeconds: since(from), stepSeconds: Double(step) / 1e9, gapFromSeconds: since(gap.start),
            acknowledged: stride(from: from, to: until, by: Int(step)).map { count(in: $0..<$0 + step) })
    }
}
