// Runs hot paths, each first to warm it up, and then as often again while Tests/Scripts/hot-paths counts. Runs are
// deterministic and use no disk.
import Glibc

/// An operation whose cost is counted.
struct HotPath: Sendable {
    var name: String
    /// The iterations that are counted; enough to show one allocation per hundred iterations.
    var count: Int
    /// Sets the path up and returns the closure for one iteration.
    var prepare: @Sendable () throws -> (_ number: Int) throws -> Void
}

@main
enum Main {
    static let paths =
        storagePaths + logPaths + recordPaths + raftPaths + smallPaths + nodePaths + brokerPaths + requestPaths

    /// `HotPaths` lists the paths with their counts; `HotPaths NAME…` runs some.
    static func main() throws {
        let names = CommandLine.arguments.dropFirst()
        if names.isEmpty { for path in paths { print("\(path.name)\t\(path.count)") } }
        let runs = try names.map { name in
            guard let path = paths.first(where: { $0.name == name }) else { fatalError("no path is called \(name)") }
            let run = try path.prepare()
            for number in 0..<path.count { try run(number) }
            markBoundary()
            for number in path.count..<2 * path.count { try run(number) }
            markBoundary()
            return run
        }
        // Their connections are still open, and NIO checks that none is dropped.
        withExtendedLifetime(runs) { exit(0) }
    }

    /// The script finds this function by its name. The call inside keeps the compiler from removing it.
    @inline(never)
    private static func markBoundary() { _ = getppid() }
}
