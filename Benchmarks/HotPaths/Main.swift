// Runs one hot path a given number of times. Tests/Scripts/hot-paths counts the instructions and allocations of a short
// and a long run; the difference is the path's cost. Runs are deterministic and use no disk.
import Base

/// An operation whose cost is counted.
struct HotPath: Sendable {
    var name: String
    /// The iterations of the short run; enough to show one allocation per hundred iterations.
    var count: Int
    /// Sets the path up and returns the closure for one iteration.
    var prepare: @Sendable () throws -> (_ number: Int) throws -> Void
}

@main
enum Main {
    static let paths = storagePaths + logPaths + recordPaths + raftPaths + smallPaths + nodePaths + brokerPaths

    /// `HotPaths` lists the paths with their counts; `HotPaths NAME COUNT` runs one.
    static func main() throws {
        let arguments = CommandLine.arguments.dropFirst()
        guard let name = arguments.first, let count = arguments.last.flatMap({ Int($0) }) else {
            for path in paths { print("\(path.name)\t\(path.count)") }
            return
        }
        guard let path = paths.first(where: { $0.name == name }) else {
            preconditionFailure("no path is called \(name)")
        }
        let run = try path.prepare()
        for number in 0..<count { try run(number) }
    }
}
