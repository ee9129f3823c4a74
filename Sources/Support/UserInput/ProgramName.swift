// The names of the two programs, as their user types them: `Server` and `LoadGen` in a checkout, `strata` and
// `strata-loadgen` once they are installed. Help, errors and suggested commands use these names.
import Synchronization

/// The names that help and hints print.
package enum ProgramName {
    /// One of the two programs.
    package enum Program: Sendable {
        case server, loadGen
    }

    /// The names of both programs.
    package struct Pair: Hashable, Sendable {
        package var server: String
        package var loadGen: String

        /// As the package manager builds them.
        package static let built: Pair = Pair(server: "Server", loadGen: "LoadGen")
        /// As packages and images install them.
        package static let installed: Pair = Pair(server: "strata", loadGen: "strata-loadgen")
    }

    private static let current: Mutex<Pair> = Mutex(.built)

    /// The name of the server.
    package static var server: String { current.withLock { $0.server } }
    /// The name of the load generator.
    package static var loadGen: String { current.withLock { $0.loadGen } }

    /// Takes the name by which this process was called. Call it first in `main`.
    package static func adopt(as program: Program) {
        current.withLock { $0 = pair(of: program, calledAs: CommandLine.arguments.first ?? "") }
    }

    /// The names that go with the path by which `program` was called. A name that a shell would not take as it is, is
    /// ignored.
    package static func pair(of program: Program, calledAs path: String) -> Pair {
        let name = String(path.split(separator: "/").last ?? "")
        let isPlain = name.allSatisfy { $0.isLetter || $0.isNumber || "-_.+".contains($0) }
        guard isPlain, !name.isEmpty else { return .built }
        var pair: Pair = name.hasPrefix(Pair.installed.server) ? .installed : .built
        switch program {
        case .server: pair.server = name
        case .loadGen: pair.loadGen = name
        }
        return pair
    }
}
