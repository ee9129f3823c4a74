// `LoadGen soak` is the workload `deliver` on a topic with a short retention.
import LoadCore

extension SuitePlan {
    static let soakBytesPerSecond: Double = 2e6

    /// The retention of a partition: its data of a twentieth of the run, so that removal begins early.
    var soakRetentionBytes: Int {
        min(max(Int(Self.soakBytesPerSecond * chaosSeconds) / partitions / 20, 256 << 10), 64 << 20)
    }

    package mutating func makeSoak() {
        (partitions, warmupSeconds, writeSeconds) = (4, 0, chaosSeconds)
        var load = WorkloadPlan(workload: .deliver, givenName: "soak", rate: Self.soakBytesPerSecond / 1000)
        (load.shape, load.readers) = (BatchShape(recordBytes: 1000...1000, records: 50), 1)
        load.settings = ["retention.bytes": "\(soakRetentionBytes)", "segment.bytes": "\(soakRetentionBytes / 4)"]
        workload = load
    }
}
