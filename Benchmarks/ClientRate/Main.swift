// Measures the Swift client with its default options against a running cluster: 64 tasks share one client, and each
// waits for its answer. It uses only released API, so that it also builds in the checkout of an earlier release.
import Foundation
import StrataClient

@main enum ClientRate {
    static let tasks: Int = 64
    static let keysPerTask: Int = 1000
    static let value: [UInt8] = [UInt8](repeating: UInt8(ascii: "v"), count: 256)

    static func main() async throws {
        let words: [String] = Array(CommandLine.arguments.dropFirst())
        guard words.count == 2, let seconds: Int = Int(words[1]), (1...3600).contains(seconds) else {
            print("usage: ClientRate HOST:PORT,… SECONDS")
            exit(2)
        }
        let client: StrataClient = try StrataClient(endpoints: words[0].split(separator: ",").map(String.init))
        try await client.put(Array("client-rate".utf8), value)
        print("put", try await rate(seconds: seconds) { try await client.put($0, value) })
        print("get", try await rate(seconds: seconds) { _ = try await client.get($0) })
        await client.close()
    }

    /// Operations a second.
    static func rate(seconds: Int, _ operation: @escaping @Sendable ([UInt8]) async throws -> Void) async throws -> Int
    {
        let end: ContinuousClock.Instant = .now + .seconds(seconds)
        return try await withThrowingTaskGroup(of: Int.self) { group in
            for task in 0..<tasks {
                group.addTask {
                    var count: Int = 0
                    while .now < end {
                        try await operation(Array("client-rate/\(task)/\(count % keysPerTask)".utf8))
                        count += 1
                    }
                    return count
                }
            }
            return try await group.reduce(0, +) / seconds
        }
    }
}
