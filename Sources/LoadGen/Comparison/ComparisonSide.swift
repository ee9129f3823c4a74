// The sides of a comparison: one build with different option values, or two builds.
import LoadCore

/// An option whose values can be compared. The raw value is its name on the command line.
package enum ComparedOption: String, CaseIterable, Codable, Sendable {
    case io, allocator, engine, transport, security

    /// The value that is used when this option is not being compared.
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

package struct ComparisonSide: Hashable, Sendable {
    package var name: String
    /// Its LoadGen, with a Server in the same folder.
    package var executable: String
    /// The options that this side sets explicitly.
    var changed: [ComparedOption: String] = [:]

    package func position(_ of: ComparedOption) -> String { changed[of] ?? of.standard }
}

/// The subject of a comparison. `peers` has its own command; `LoadGen compare` runs all others.
package enum ComparisonKind: String, CaseIterable, Codable, Sendable {
    case backends, allocators, engines, transports, security, matrix, commits, runs, aa, peers

    /// The options that differ between the sides. Measurements that depend on none of them are skipped.
    package var runtimeOptions: Set<ComparedOption> {
        switch self {
        case .backends: [.io]
        case .allocators: [.allocator]
        case .engines: [.engine]
        case .transports: [.transport]
        case .security: [.security]
        case .matrix: [.io, .allocator]
        case .commits, .aa: Set(ComparedOption.allCases)
        case .runs, .peers: []
        }
    }

    /// The sides of a comparison of option values, the baseline first. `aa` has two identical sides.
    package func sides(executable: String) -> [ComparisonSide] {
        func positions(_ of: ComparedOption, _ words: [String]) -> [ComparisonSide] {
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
