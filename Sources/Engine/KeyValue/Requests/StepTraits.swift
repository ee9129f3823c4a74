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

extension TransactionStep {
    package var traits: StepTraits {
        let edit = StepTraits.writes.union(.stores).union(.reads).union(.fallsShort)
        var traits = StepTraits.reads
        switch self {
        case .range(let query):
            let isList = query.range.isSpan && query.content != .count
            if isList { traits.formUnion(.fallsShort) }
            if query.part != .length, isList || query.content == .records { traits.formUnion(.returnsValues) }
        case .put(let put):
            if put.isBlind, put.lease == 0 { traits = StepTraits(rawValue: 0) }
            traits.formUnion(.writes.union(.stores))
            if case .after = put.expiry { traits.formUnion(.fallsShort) }
            if put.returnsPrevious { traits.formUnion(.returnsValues) }
        case .delete(_, _, let returnsPrevious):
            traits.formUnion(returnsPrevious ? .writes.union(.returnsValues) : .writes)
        case .deleteAll, .deleteEveryDatabase: traits.formUnion(.writes.union(.deletesAll))
        case .increment, .incrementDecimal, .append, .expire: traits = edit
        case .overwrite, .copy, .copyToDatabase: traits = edit.union(.inflates)
        case .anyKey: traits.formUnion(.fallsShort)
        case .transaction(let nested): traits = nested.traits
        case .inDatabase(_, let step): traits = step.traits
        }
        return traits
    }
}
