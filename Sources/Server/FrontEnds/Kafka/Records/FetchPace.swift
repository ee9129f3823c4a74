// Spaces one connection's wide Fetches while the node waits for processors. A Fetch costs the node and the client a few
// microseconds for each partition that it names, even if it brings one record. A consumer of hundreds of partitions
// asks again after every record, and would use up the time that writes need. A rest lets more records share that cost.

struct FetchPace {
    /// A Fetch of fewer partitions never rests.
    static let partitionsMin: Int = 100
    /// The nanoseconds from an answer to the next read: for each partition, and at most.
    static let restPerPartition: UInt64 = 400_000
    static let restMax: UInt64 = 250_000_000
    /// With this many bytes for each partition, the records of an answer have cost more than its partitions.
    static let bytesPerPartition: Int = 1024

    private var restEnd: UInt64 = 0

    /// The milliseconds that the next Fetch rests, of those that it may wait.
    func rest(at now: UInt64, waitMilliseconds: Int32) -> Int64 {
        min(Int64((max(restEnd, now) - now) / 1_000_000), Int64(max(waitMilliseconds, 0)))
    }

    /// - Parameter isCut: records were left out. A consumer that is behind never rests.
    mutating func noteAnswer(at now: UInt64, partitions: Int, bytes: Int, isCut: Bool) {
        let isSparse = partitions >= Self.partitionsMin && bytes < partitions * Self.bytesPerPartition && !isCut
        restEnd = isSparse ? now + min(UInt64(partitions) * Self.restPerPartition, Self.restMax) : 0
    }
}
