// The faults and the counters of the simulated disk.
public import FileIO

/// Counts the calls on a simulated disk, including failed ones, unless a dead or read-only handle refused them.
public struct SimulatedCounters: Hashable, Sendable {
    /// The number of times that a file was opened.
    public var opens = 0
    /// The number of reads.
    public var reads = 0
    /// The number of writes, durable or not.
    public var writes = 0
    /// Writes that asked for durability.
    public var durableWrites = 0
    /// The number of file syncs.
    public var syncs = 0
    /// The number of directory syncs.
    public var directorySyncs = 0
    /// The bytes that reads returned.
    public var bytesRead = 0
    /// The bytes that writes stored, including the parts of failed writes.
    public var bytesWritten = 0
    /// The number of writes that landed at a wrong position.
    public var misdirectedWrites = 0
    /// The number of bits that flipped during reads.
    public var flippedBits = 0
    /// The total simulated time of the calls, at the configured latency.
    public var busyNanoseconds: UInt64 = 0

    /// Creates counters that are all 0.
    public init() {}
}

/// One call on the simulated disk.
public struct SimulatedCall: Hashable, Sendable {
    /// The kind of call.
    public var operation: FileIOError.Operation
    /// The path that the call was made on.
    public var path: String
}

/// The duration of calls on a simulated disk. The time is only counted; no call sleeps.
public struct SimulatedLatency: Hashable, Sendable {
    /// The duration of each read, and of each write that is not durable.
    public var transferNanoseconds: ClosedRange<UInt64>
    /// The duration of each sync, durable write and directory sync.
    public var syncNanoseconds: ClosedRange<UInt64>
    /// One call in this many stalls; 0 for none.
    public var stallOneIn = 0
    /// The time that a stall adds to a call.
    public var stallNanoseconds: UInt64 = 0

    /// Creates latencies without stalls.
    public init(transferNanoseconds: ClosedRange<UInt64>, syncNanoseconds: ClosedRange<UInt64>) {
        self.transferNanoseconds = transferNanoseconds
        self.syncNanoseconds = syncNanoseconds
    }
}

/// Faults that wait to happen.
struct SimulatedFaults: Sendable {
    struct Planned: Sendable {
        var operation: FileIOError.Operation
        var reason: FileIOError.Reason
        /// Calls of that operation to let pass first.
        var after: Int
        var pathSuffix: String
    }

    /// Reads that fail although the files are whole.
    struct FailingReads: Sendable {
        var reason: FileIOError.Reason
        var count: Int
        var pathSuffixes: [String]
    }

    var planned: [Planned] = []
    var failingReads: FailingReads?
    /// The recorded calls; nil while recording is off.
    var calls: [SimulatedCall]?
    /// Bytes that all files together may have; nil for no limit.
    var capacityBytes: Int?
    /// Each call except `space` and `map` fails (EIO) with a chance of one in this many; 0 for none.
    var failsOneIn = 0
    /// Each read flips one bit of the medium under it with a chance of one in this many; 0 for none.
    var flipsOneIn = 0
    /// Shifts the next write to a path with this suffix by this number of sectors.
    var misdirected: (pathSuffix: String, sectors: Int)?
    var latency: SimulatedLatency?
    /// Syncs report success and do nothing.
    var ignoresSyncs = false
    /// Counts changes down: power fails during the change that reaches 0. Nil if no power cut is planned.
    var changesLeft: Int?

    /// The fault that strikes this call, if any.
    mutating func strike(_ operation: FileIOError.Operation, _ path: String) -> FileIOError.Reason? {
        if operation == .read, let reads = failingReads, reads.count > 0,
            reads.pathSuffixes.contains(where: path.hasSuffix)
        {
            failingReads?.count = reads.count - 1
            return reads.reason
        }
        for position in planned.indices
        where planned[position].operation == operation && path.hasSuffix(planned[position].pathSuffix) {
            if planned[position].after == 0 { return planned.remove(at: position).reason }
            planned[position].after -= 1
        }
        return nil
    }
}
