// What one operation costs the servers. Counters of all nodes are read before and after a load, and their growth is
// divided by the operations that succeeded between the two readings. A cost that one node does not report is unknown.

/// The memory of one server, or the sum of several. A size that can't be read is nil.
package struct ServerMemory: Codable, Hashable, Sendable {
    package var residentBytes: UInt64
    /// The highest resident size since the start.
    package var peakResidentBytes: UInt64?
    /// The resident size with each shared page divided among its processes (PSS).
    package var proportionalBytes: UInt64?
    /// The resident size without the pages of mapped files.
    package var anonymousBytes: UInt64?

    package init(
        residentBytes: UInt64, peakResidentBytes: UInt64?, proportionalBytes: UInt64?, anonymousBytes: UInt64?
    ) {
        self.residentBytes = residentBytes
        self.peakResidentBytes = peakResidentBytes
        self.proportionalBytes = proportionalBytes
        self.anonymousBytes = anonymousBytes
    }

    /// Nil unless the memory of every server is known.
    static func sum(_ servers: [ServerMemory?]) -> ServerMemory? {
        func sum(_ size: (ServerMemory) -> UInt64?) -> UInt64? {
            let known = servers.compactMap { $0.flatMap(size) }
            return known.count == servers.count ? known.reduce(0, &+) : nil
        }
        return sum(\.residentBytes).map {
            ServerMemory(
                residentBytes: $0, peakResidentBytes: sum(\.peakResidentBytes),
                proportionalBytes: sum(\.proportionalBytes), anonymousBytes: sum(\.anonymousBytes))
        }
    }
}

/// What the kernel counts for a server on this machine: totals, or their growth for one operation.
package struct KernelCounts: Codable, Hashable, Sendable {
    package var userSeconds: Double?
    package var kernelSeconds: Double?
    /// The context switches of all threads, voluntary or not.
    package var contextSwitches: Double?
    /// Minor and major page faults.
    package var pageFaults: Double?
    /// All bytes on loopback, with their headers: from and to clients, and between nodes.
    package var networkBytes: Double?
    /// Flushes of the caches of all disks of the machine. They show the syncs of a server that does not count its own.
    package var diskFlushes: Double?
    /// Known only where `perf` counts them.
    package var systemCalls: Double?

    package init() {}

    fileprivate mutating func add(_ forked: ProcessFamily.Usage) {
        userSeconds? += forked.userSeconds
        kernelSeconds? += forked.kernelSeconds
        pageFaults? += forked.pageFaults
    }

    /// Creates counts by calling `value` with the key path of each field.
    fileprivate init(each value: (WritableKeyPath<KernelCounts, Double?>) -> Double?) {
        let all: [WritableKeyPath<KernelCounts, Double?>] = [
            \.userSeconds, \.kernelSeconds, \.contextSwitches, \.pageFaults, \.networkBytes, \.diskFlushes,
            \.systemCalls,
        ]
        for count in all { self[keyPath: count] = value(count) }
    }
}

/// The counters of one server at one moment. A counter that can't be read is nil.
public struct ServerCounters: Hashable, Sendable {
    /// When the process started, since 1970. Another value means that the counters began again at zero.
    public var startSeconds: Double?
    /// User and system time.
    public var cpuSeconds: Double?
    /// Bytes that the process caused to be written to storage (proc(5), `write_bytes`).
    public var deviceBytes: Double?
    /// Durable writes of the replicated logs.
    public var syncs: Double?
    package var memory: ServerMemory?
    package var kernel: KernelCounts?

    /// Makes a reading from the counters that are known.
    public init(startSeconds: Double?, cpuSeconds: Double?, deviceBytes: Double?, syncs: Double?) {
        self.startSeconds = startSeconds
        self.cpuSeconds = cpuSeconds
        self.deviceBytes = deviceBytes
        self.syncs = syncs
    }

    /// Adds the work of the processes that the server forked. Their memory is mostly the server's, so it is left out.
    /// - Parameter runningDeviceBytes: the bytes of each running child. The server's own count includes ended children.
    package mutating func add(_ forked: ProcessFamily.Usage, runningDeviceBytes: [UInt64]) {
        cpuSeconds? += forked.userSeconds + forked.kernelSeconds
        deviceBytes? += runningDeviceBytes.reduce(0) { $0 + Double($1) }
        kernel?.add(forked)
    }
}

/// The cost of one operation, summed over all servers. An unknown cost is nil.
public struct OperationCost: Codable, Hashable, Sendable {
    /// The divisor: operations that succeeded between the two readings, warm-up included.
    public var operations: UInt64
    /// Processor time per operation.
    public var cpuSeconds: Double?
    /// Bytes written to storage per operation.
    public var deviceBytes: Double?
    /// Durable log writes per operation.
    public var syncs: Double?
    /// The memory of all servers at the second reading; not divided by the operations.
    package var memory: ServerMemory?
    /// Nil unless the servers are on this machine.
    package var kernel: KernelCounts?
}

extension OperationCost {
    /// Divides the growth between two readings of the same servers, in the same order, by `operations`.
    ///
    /// Fails when no operation succeeded or a server restarted in between.
    public init?(from before: [ServerCounters], to after: [ServerCounters], operations: UInt64) {
        guard operations > 0, !before.isEmpty, before.map(\.startSeconds) == after.map(\.startSeconds) else {
            return nil
        }
        func each(_ counter: (ServerCounters) -> Double?) -> Double? {
            var total = 0.0
            for (earlier, later) in zip(before, after) {
                guard let first = counter(earlier), let last = counter(later), last >= first else { return nil }
                total += last - first
            }
            return total.isFinite ? total / Double(operations) : nil
        }
        self.init(
            operations: operations, cpuSeconds: each(\.cpuSeconds), deviceBytes: each(\.deviceBytes),
            syncs: each(\.syncs), memory: ServerMemory.sum(after.map(\.memory)))
        guard after.allSatisfy({ $0.kernel != nil }) else { return }
        kernel = KernelCounts { count in each { $0.kernel?[keyPath: count] } }
    }

    /// The kernel splits processor time in ticks of 10 ms. Below ten of them, one tick more is a large difference.
    private static let splitSecondsMin: Double = 0.1

    /// The user or kernel time of one operation; nil if all operations together took too few ticks to compare it.
    package func comparableSeconds(_ part: KeyPath<KernelCounts, Double?>) -> Double? {
        kernel?[keyPath: part].flatMap { $0 * Double(operations) >= Self.splitSecondsMin ? $0 : nil }
    }

    /// Combines generators that began together. Each saw the servers work for all of them, so the largest total counts
    /// once and the operations are added.
    package static func merged(_ parts: [OperationCost?]) -> OperationCost? {
        let known = parts.compactMap(\.self)
        let operations = known.reduce(UInt64(0)) { $0 &+ $1.operations }
        guard known.count == parts.count, operations > 0 else { return nil }
        func each(_ cost: (OperationCost) -> Double?) -> Double? {
            let totals = known.compactMap { part in cost(part).map { $0 * Double(part.operations) } }
            return totals.count == known.count ? totals.max().map { $0 / Double(operations) } : nil
        }
        return OperationCost(
            operations: operations, cpuSeconds: each(\.cpuSeconds), deviceBytes: each(\.deviceBytes),
            syncs: each(\.syncs), memory: known.last?.memory,
            kernel: known.last?.kernel.map { _ in KernelCounts { count in each { $0.kernel?[keyPath: count] } } })
    }

    /// Checks that servers which promise durable writes did sync. Call it for a scenario that writes.
    /// - Parameter durability: as in ``RunIdentity/durability``.
    /// - Returns: nil when the servers promise no syncs or don't count them.
    public func syncCheck(durability: String) -> Check? {
        guard durability.hasSuffix("fsync"), let syncs else { return nil }
        return Check(
            "writes_synced", passed: syncs > 0,
            detail: "the servers counted \(NumberText.significant(syncs)) syncs for each acknowledged write")
    }

    package static let columns = ["cpu µs/op", "disk B/op", "syncs/op"]
    package static let explanation =
        "costs per operation are summed over all servers, warm-up included; syncs/op counts the logs' syncs"

    /// One text for each of ``columns``.
    package static func cells(_ cost: OperationCost?) -> [String] {
        [cost?.cpuSeconds.map { $0 * 1e6 }, cost?.deviceBytes, cost?.syncs].map(NumberText.significant)
    }
}
