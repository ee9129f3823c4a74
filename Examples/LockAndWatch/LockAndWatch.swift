// A lock and watched configuration: three workers change a setting in turn, and a reader follows it.
//
//     swift run LockAndWatch 127.0.0.1:9092
import StrataClient

@main
struct LockAndWatch {
    static let workers: Int = 3

    static func main() async throws {
        let client: StrataClient = try StrataClient(
            endpoints: [CommandLine.arguments.dropFirst().first ?? "127.0.0.1:9092"])
        try await client.transaction(then: [.put("config/workers", "0"), .put("config/colour", "green")])

        let settings: KeyPage = try await client.page(of: .prefix("config/"))
        for setting in settings.records { print("\(setting.keyText) is \(setting.valueText)") }

        try await withThrowingDiscardingTaskGroup { group in
            for _ in 1...workers { group.addTask { try await register(with: client) } }
            try await follow(settings, with: client)
        }
        await client.close()
    }

    /// Reads and writes a setting. The lock keeps the other workers out in between.
    static func register(with client: StrataClient) async throws {
        try await client.withLock("locks/config") { lock in
            let count: Int = try await client.record("config/workers").flatMap { Int($0.valueText) } ?? 0
            // The condition refuses the write of a holder that was paused until it lost the lock.
            let revision: UInt64? = try await client.put("config/workers", "\(count + 1)", if: [lock.isHeld])
            if revision == nil { print("the lock with token \(lock.fencingToken) was lost") }
        }
    }

    /// Prints each change after `settings` were read, until all workers have registered.
    static func follow(_ settings: KeyPage, with client: StrataClient) async throws {
        for try await batch in client.watch(.prefix("config/"), from: settings.revision + 1) {
            for change in batch.changes {
                print("\(change.record.keyText) \(change.isDeletion ? "is gone" : "is \(change.record.valueText)")")
            }
            if batch.changes.last?.record.valueText == "\(workers)" { break }
        }
    }
}
