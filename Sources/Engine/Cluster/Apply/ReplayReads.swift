// Reads of committed entries for the state machines. After a start, each partition needs its last entry, so those reads
// take turns. The few groups with a store read at once, and never wait for partitions.

final class ReplayReads {
    /// The most reads of partitions at a time; fewer if the log's share of the memory is small. The others wait.
    static let runningMax: Int = 64

    private let environment: any HostEnvironment
    private let memory: MemoryBudget
    private var running: Int = 0
    private var waiting: [LogFetch] = []

    init(environment: any HostEnvironment, memory: MemoryBudget) {
        (self.environment, self.memory) = (environment, memory)
    }

    /// The most bytes of one read, apart from a single larger entry.
    var bytesMax: Int { min(Applier.bytesPerTurn, memory.shareBytes(of: .log) / 16) }

    func submit(_ fetch: LogFetch) {
        guard fetch.group >= .firstPartition else { return environment.fetch(fetch) }
        waiting.append(fetch)
        startWaiting()
    }

    /// Call it with the result of each read, also if its group has closed.
    func noteFinished(_ fetch: LogFetch) {
        guard fetch.purpose == .apply, fetch.group >= .firstPartition else { return }
        running -= 1
        startWaiting()
    }

    /// Drops the read of a group that closes, unless it has begun.
    func cancel(of group: GroupID) { waiting.removeAll { $0.group == group } }

    private func startWaiting() {
        // An entry's size is unknown before it is read. Batches of 1 MiB may fill half of the share.
        let limit = min(max(memory.shareBytes(of: .log) >> 21, 1), Self.runningMax)
        while running < limit, let fetch = waiting.popLast() {
            running += 1
            environment.fetch(fetch)
        }
        if waiting.isEmpty { waiting = [] }
    }
}
