// Comparisons, with etcd's meaning: every key of a range must satisfy one, and a range without keys is compared like a
// missing key, which has 0 for every number and fails every comparison of its value, even "not equal".

extension LiveKeys {
    mutating func holds(_ comparison: KeyComparison) throws(KeyspaceError) -> Bool {
        guard stored.hasHistory || !comparison.needsHistory else { throw .refused(.historyIsOff) }
        let former = select(comparison.database == .zero ? database : comparison.database)
        defer { select(former) }
        switch comparison.range {
        case .key(let key):
            let found = try key.lend { (key) throws(KeyspaceError) in
                try record(of: key, withValue: comparison.comparesValue)
            }
            if let record = found { return comparison.holds(for: record) }
            guard case .lastChange = comparison.target else { return comparison.holdsForMissingKey }
            return comparison.holds(for: HeldRecord(ValueHeader(modRevision: try lastDeletion(of: key)), .empty))
        case .span(let from, let to):
            if case .names(let pattern, let expected) = comparison.target {
                var digest = NameDigest(matching: pattern)
                try walk(from: from, to: to, withValues: false) { digest.add($0.key) }
                try writer?.charge(rows: 0, bytes: digest.steps)
                return digest.value.map { ($0 == expected) == (comparison.relation == .equal) } ?? false
            }
            var isEmpty = true
            let failed = try walk(from: from, to: to, withValues: comparison.comparesValue) { record in
                isEmpty = false
                return comparison.holds(for: HeldRecord(record))
            }
            return isEmpty ? comparison.holdsForMissingKey : failed == nil
        }
    }
}

extension KeyComparison {
    fileprivate var comparesValue: Bool {
        if case .value = target { true } else { false }
    }

    fileprivate var holdsForMissingKey: Bool {
        !comparesValue && holds(for: HeldRecord(ValueHeader(modRevision: 0), .empty))
    }

    fileprivate func holds(for held: HeldRecord) -> Bool {
        let record = held.header
        if KeyspaceMutant.isOn(.staleCompare), relation == .equal, case .modRevision(let given) = target,
            given > 0, given < record.modRevision
        {
            return true
        }
        let found: Relation =
            switch target {
            case .value(let value): .between(held.value.array, value)
            case .modRevision(let revision), .lastChange(let revision): .between(record.modRevision, revision)
            case .createRevision(let revision): .between(record.createRevision, revision)
            case .version(let version): .between(record.version, version)
            case .lease(let id): .between(record.lease, id)
            case .names: .notEqual
            }
        return relation == .notEqual ? found != .equal : found == relation
    }
}

extension KeyComparison.Relation {
    /// Whether `left` is less than, equal to or greater than `right`.
    static func between<Number: BinaryInteger>(_ left: Number, _ right: Number) -> KeyComparison.Relation {
        left == right ? .equal : left < right ? .less : .greater
    }

    static func between(_ left: [UInt8], _ right: [UInt8]) -> KeyComparison.Relation {
        left == right ? .equal : left.lexicographicallyPrecedes(right) ? .less : .greater
    }
}
