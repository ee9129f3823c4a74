// What a comparison holds against each other: the same LoadGen with one switch in another position, or two builds.

/// A switch whose positions can be compared; the raw value is its name on the command lines.
enum ComparedSwitch: String, CaseIterable, Codable, Sendable {
    case io, allocator, engine, transport, security

    /// What the servers run on unless something else is compared.
    var standard: String {
        switch self {
        case .io: "posix"
        case .allocator: "arena"
        case .engine: "lsm"
        case .transport: "tcp"
        case .security: "off"
        }
    }
}

struct ComparisonSide: Hashable, Sendable {
    var name: String
    /// Its LoadGen, with a Server in the same folder.
    var executable: String
    /// Those that are not in their standard position.
    var changed: [ComparedSwitch: String] = [:]

    func position(_ of: ComparedSwitch) -> String { changed[of] ?? of.standard }
}

/// What is compared: all but `peers` by `LoadGen compare`, which has a command of its own.
enum ComparisonKind: String, CaseIterable, Codable, Sendable {
    case backends, allocators, engines, transports, security, matrix, commits, runs, aa, peers

    /// The switches that differ between the sides; measurements that depend on none of them are left out.
    var switches: Set<ComparedSwitch> {
        switch self {
        case .backends: [.io]
        case .allocators: [.allocator]
        case .engines: [.engine]
        case .transports: [.transport]
        case .security: [.security]
        case .matrix: [.io, .allocator]
        case .commits, .aa: Set(ComparedSwitch.allCases)
        case .runs, .peers: []
        }
    }

    /// The sides of a comparison of switches, the baseline first; `aa` compares a thing with itself.
    func sides(executable: String) -> [ComparisonSide] {
        func positions(_ of: ComparedSwitch, _ words: [String]) -> [ComparisonSide] {
            words.map { ComparisonSide(name: $0, executable: executable, changed: [of: $0]) }
        }
        switch self {
        case .backends: return positions(.io, ["posix", "uring"])
        case .allocators: return positions(.allocator, ["system", "arena", "jemalloc"])
        case .engines: return positions(.engine, ["lsm", "hashlog"])
        case .transports: return positions(.transport, ["tcp", "grpc"])
        case .security: return positions(.security, SecurityLevel.allCases.map(\.rawValue))
        case .matrix:
            return ["posix", "uring"].flatMap { io in
                ["arena", "jemalloc", "system"].map { allocator in
                    ComparisonSide(
                        name: "\(io) \(allocator)", executable: executable, changed: [.io: io, .allocator: allocator])
                }
            }
        case .aa: return ["A", "A again"].map { ComparisonSide(name: $0, executable: executable) }
        case .commits, .runs, .peers: return []
        }
    }
}
