// Runs one hot path a number of times, and nothing else that grows with that number: Tests/Scripts/hot-paths counts the
// instructions and allocations of two such runs, and their difference is what the path costs. Everything is the same in
// every run, and no disk is involved.
import Base

/// What is counted.
struct HotPath: Sendable {
    var name: String
    /// Runs of the smaller of the two counts; enough that one allocation in a hundred shows.
    var count: Int
    /// Sets the path up and returns what is run.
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
