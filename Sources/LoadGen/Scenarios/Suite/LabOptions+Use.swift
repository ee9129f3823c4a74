// The shared options that a command has no use for, so that its help can leave them out. Released commands accept some
// of them all the same.

extension LabOptions {
    /// The options that only matter with `--endpoints`.
    package static let endpointNames: Set<String> = [
        "endpoints", "wait", "server-processes", "tls", "ca-file", "cert-file", "key-file", "user",
        "password-file", "token-file",
    ]

    /// The names of the options that this kind of run has no use for. Workloads have a table of their own.
    package func unusedOptions(of kind: SuitePlan.Kind) -> Set<String> {
        let ofSuites: Set<String> = ["trials", "no-failover", "allow-faults", "verbose"]
        let (ofKeys, delays): (Set<String>, Set<String>) = (["clients", "value-size"], ["slow-down", "link-delay"])
        return switch kind {
        case .main, .quick: ["allow-faults"]
        case .run, .search, .sweep: ofSuites.subtracting(["allow-faults"])
        case .kubernetes: ofSuites.union(KubernetesOptions.useless(self).map(\.key))
        case .failover: delays.union(["no-failover", "verbose", "clients", "partitions", "duration"])
        case .chaos: ofSuites.union(delays).union(Self.endpointNames).union(["clients", "partitions", "quick"])
        case .broker: ofSuites.union(ofKeys)
        case .groups: ofSuites.union(ofKeys).union(["partitions", "quick"])
        case .partitions: ofSuites.union(ofKeys).union(Self.endpointNames).union(["quick"])
        case .soak: ofSuites.union(ofKeys).union(Self.endpointNames).union(["partitions", "quick"])
        }
    }
}
