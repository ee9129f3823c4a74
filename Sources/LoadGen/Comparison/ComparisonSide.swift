// The sides of a comparison: a build of LoadGen, and the options that it gets.
import LabKit
import LabScenarios
import LoadCore
import UserInput

/// An option whose values can be compared. The raw value is its name on the command line.
package enum ComparedOption: String, CaseIterable, Codable, Sendable {
    case io, allocator, engine, transport, security

    /// The value that the servers of a run reported.
    func value(in identity: RunIdentity) -> String {
        switch self {
        case .io: identity.backend
        case .allocator: identity.allocator
        case .engine: identity.engine
        case .transport: identity.transport
        case .security: identity.security ?? "off"
        }
    }
}

package struct ComparisonSide: Hashable, Sendable {
    package var name: String
    /// Its LoadGen, with a Server in the same folder.
    package var executable: String
    /// The values that a preset gives this side. Each run must prove that it used them.
    package var changed: [ComparedOption: String] = [:]
    /// Further options of `LoadGen run`.
    var options: [RunOption] = []

    /// The options that give this side its values, as far as they are among `compared`.
    func values(of compared: [ComparedOption]) -> [RunOption] {
        compared.compactMap { option in changed[option].map { .typed(option.rawValue, value: $0) } }
    }
}

extension ComparisonSide {
    static let label: String = "name="

    /// Parses the values of `--side`.
    static func parse(_ texts: [String], executable: String) throws(LoadGenError) -> [ComparisonSide] {
        var sides: [(label: String?, words: [String], options: [RunOption])] = []
        for text in texts {
            let words = try ShellWords.split(text, of: "--side")
            let sorted = try RunWords(words)
            if let stray = sorted.operands.first(where: { !$0.hasPrefix(label) || $0 == label }) {
                let shown = Secrets.hidden(inOptions: text)
                throw .usage(
                    "--side \(TypedValue.quoted(shown)): \(TypedValue.quoted(stray)) is not an option; write options "
                        + "such as '--io uring', and name=WORD for a label")
            }
            sides.append((sorted.operands.last, words.filter { !sorted.operands.contains($0) }, sorted.options))
        }
        return zip(names(of: sides.map { ($0.label, $0.words) }), sides).map {
            ComparisonSide(name: $0, executable: executable, options: $1.options)
        }
    }

    /// Distinct names. A side without a label is named by the options that not every side has. Of several options such
    /// as `--io uring --allocator arena`, the values are enough.
    static func names(of sides: [(label: String?, words: [String])]) -> [String] {
        // Each part is an option with its value, or what precedes the first option.
        let all = sides.map { Secrets.hidden(in: $0.words).joined(separator: " ").split(separator: /\s(?=--)/) }
        let shared = Set(all).count > 1 ? all[0].filter { part in all.allSatisfy { $0.contains(part) } } : []
        let own = all.map { $0.filter { !shared.contains($0) } }
        let showsValues = own.contains { $0.count > 1 }
        return zip(sides, own).reduce(into: []) { names, side in
            let parts = side.1.map { showsValues ? $0.trimmingPrefix(/--(?:io|allocator|engine|transport)[ =]/) : $0 }
            let typed = parts.isEmpty ? "defaults" : parts.joined(separator: " ")
            var name = side.0.label.map { String($0.dropFirst(label.count)) } ?? typed
            while names.contains(name) { name += " again" }
            names.append(name)
        }
    }
}

/// The subject of a comparison: the user's own sides (`run`, `programs`), or a preset.
package enum ComparisonKind: String, CaseIterable, Codable, Sendable {
    case run, backends, allocators, engines, transports, security, matrix, keys, commits, runs, aa, peers, kafka
    case programs, records

    /// The sides of a comparison of option values, the baseline first. `aa` has two identical sides.
    package func sides(executable: String) -> [ComparisonSide] {
        func varying(_ of: ComparedOption, _ words: [String]) -> [ComparisonSide] {
            words.map { ComparisonSide(name: $0, executable: executable, changed: [of: $0]) }
        }
        switch self {
        case .backends: return varying(.io, ["posix", "uring"])
        case .allocators: return varying(.allocator, ["system", "arena", "jemalloc"])
        case .engines: return varying(.engine, ["lsm", "hashlog"])
        case .transports: return varying(.transport, ["tcp", "grpc"])
        case .security: return varying(.security, SecurityLevel.allCases.map(\.rawValue))
        case .matrix:
            return ["posix", "uring"].flatMap { io in
                ["arena", "jemalloc", "system"].map { allocator in
                    ComparisonSide(
                        name: "\(io) \(allocator)", executable: executable, changed: [.io: io, .allocator: allocator])
                }
            }
        case .aa: return ["A", "A again"].map { ComparisonSide(name: $0, executable: executable) }
        // Each measurement of `keys` derives its own sides from this one.
        case .keys: return [ComparisonSide(name: "", executable: executable)]
        case .records:
            return [
                ComparisonSide(name: "gRPC", executable: executable, options: ["--protocol=grpc"]),
                ComparisonSide(name: "Kafka", executable: executable, options: ["--protocol=kafka"]),
            ]
        case .run, .programs, .commits, .runs, .peers, .kafka: return []
        }
    }
}
