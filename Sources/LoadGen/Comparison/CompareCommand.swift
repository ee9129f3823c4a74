// `LoadGen compare`: compares the values of an option, two commits, or stored runs on this machine. The command line is
// validated before anything is built or started.
package import ArgumentParser
import Foundation
import LabKit
package import LoadCore
import UserInput

extension ComparisonKind: ExpressibleByArgument {
    package init?(argument: String) { self.init(typed: argument) }

    package static var allValueStrings: [String] { allCases.filter { $0 != .peers }.map(\.rawValue) }
}

package struct CompareCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Measures two or more things in turn and says whether they differ, or whether it is noise.",
        discussion: """
            backends: posix, uring · allocators: system, arena, jemalloc · engines: lsm, hashlog · transports: tcp, \
            grpc · security: off, tls, full · \
            matrix: backends with allocators · commits A B: release builds of two commits · runs A B: stored \
            runs · aa: a thing with itself, to see this machine's noise.

            The first side is the baseline. Docs/Comparing.md says how to read the result.
            """)

    @Argument(help: "What to compare.")
    package var kind: ComparisonKind

    @Argument(help: "For commits and runs: the two sides, the baseline first.")
    package var sides: [String] = []

    @OptionGroup package var options: BlockOptions

    package init() {}

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try ComparisonStage.run(self, arguments: arguments)
    }

    /// The measurements that were asked for.
    package func measurements() throws(LoadGenError) -> [Measurement] {
        let all: [Measurement] = Measurement.all(for: kind)
        guard !isTour else { return all.filter { Measurement.tour.contains($0.name) } }
        return try options.choose(among: all, name: \.name)
    }

    /// Whether only a few measurements run. All that a backend affects would take a quarter of an hour.
    var isTour: Bool { kind == .backends && options.quick && options.rows == nil }

    /// Validates the arguments.
    package func check() throws(LoadGenError) {
        if kind == .peers {
            throw .usage(
                "other systems have a command of their own: "
                    + "\(ProgramName.loadGen) peers all")
        }
        let isAboutSides = kind == .commits || kind == .runs
        guard sides.count == (isAboutSides ? 2 : 0) else {
            throw .usage(
                isAboutSides
                    ? "\(kind.rawValue) needs two sides: \(ProgramName.loadGen) compare \(kind.rawValue) BASELINE OTHER"
                    : "\(kind.rawValue) has its own sides; leave out '\(sides.joined(separator: " "))'")
        }
        if kind == .runs, options.isAboutMeasuring {
            throw .usage("runs were measured before: leave out the options that say how to measure")
        }
        if kind == .commits, options.loadgen != nil {
            throw .usage("commits are built by themselves: leave --loadgen out")
        }
        try options.check()
    }
}
