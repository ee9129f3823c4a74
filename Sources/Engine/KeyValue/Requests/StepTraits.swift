// A request is asked what it may do at each stage of its way. A transaction works that out once, when it is made.

/// What some steps may do, at any depth and in any database. The log's format depends on `reads`.
package struct StepTraits: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static var writes: StepTraits { StepTraits(rawValue: 1) }
    /// A write that is no deletion.
    static var stores: StepTraits { StepTraits(rawValue: 2) }
    /// Anything but a blind put without a lease.
    static var reads: StepTraits { StepTraits(rawValue: 4) }
    /// A step may fail, or return fewer records than it asks for.
    static var fallsShort: StepTraits { StepTraits(rawValue: 8) }
    static var deletesAll: StepTraits { StepTraits(rawValue: 16) }
    /// A result may be much larger than its step.
    package static var returnsValues: StepTraits { StepTraits(rawValue: 32) }
    /// A stored value may become much larger than its step.
    package static var inflates: StepTraits { StepTraits(rawValue: 64) }
}

extension KeyStep {
    var traits: StepTraits {
        let edit = StepTraits.writes.union(.stores).union(.reads).union(.fallsShort)
        switch action {
        case .read(let content, let part):
            return content == .records && part != .length ? .reads.union(.returnsValues) : .reads
        case .put(let put):
            var traits = StepTraits.writes.union(.stores)
            if !isBlind || put.lease != 0 { traits.formUnion(.reads) }
            if case .after = put.expiry { traits.formUnion(.fallsShort) }
            return put.returnsPrevious ? traits.union(.returnsValues) : traits
        case .delete(let returnsPrevious): return .deletion(returnsPrevious: returnsPrevious)
        case .increment, .incrementDecimal, .append, .expire: return edit
        case .overwrite, .copy: return edit.union(.inflates)
        }
    }
}

extension StepTraits {
    fileprivate static func deletion(returnsPrevious: Bool) -> StepTraits {
        StepTraits.reads.union(returnsPrevious ? .writes.union(.returnsValues) : .writes)
    }
}

extension TransactionStep {
    package var traits: StepTraits {
        if let traits = withKeyStep({ $0.traits }) { return traits }
        switch self {
        case .range(let query):
            let isList = query.range.isSpan && query.content != .count
            let traits = isList ? StepTraits.reads.union(.fallsShort) : .reads
            return query.part != .length && (isList || query.content == .records)
                ? traits.union(.returnsValues) : traits
        case .delete(_, _, let returnsPrevious): return .deletion(returnsPrevious: returnsPrevious)
        case .deleteAll, .deleteEveryDatabase: return .deletion(returnsPrevious: false).union(.deletesAll)
        case .copyToDatabase: return KeyStep(.copy(replaces: true, deletesSource: true), key: .noBytes).traits
        case .transaction(let nested): return nested.traits
        case .inDatabase(_, let step): return step.traits
        default: return .reads.union(.fallsShort)
        }
    }
}
