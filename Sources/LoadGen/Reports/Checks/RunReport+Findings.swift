// How the findings of the checks enter a run.

extension RunReport {
    /// Adds what the rules found. A run has each check once.
    package mutating func add(_ findings: [CheckFinding]) {
        for finding in findings {
            switch finding {
            case .judged(let check):
                guard let known = checks.firstIndex(where: { $0.check == check.check }) else {
                    checks.append(check)
                    continue
                }
                checks[known] = checks[known].joined(with: check)
            case .skipped(let check):
                if unchecked?.contains(check) != true { unchecked = (unchecked ?? []) + [check] }
            }
        }
    }
}
