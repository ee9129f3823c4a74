// Measures the catch-up of a member that lacks `--mib` of data: the transfer rate relative to the disk's, and the
// effect on client latency. One transfer may be too short for a p99, so the writes of all rounds are pooled.
import Base
import Glibc
import LabCluster
import LabKit
import LabScenarios
import LoadCore

/// One transfer.
private struct CatchUpRound {
    var receivedMiB = 0.0
    var seconds = 0.0
    var rate = 0.0
    var diskRate = 0.0
    /// Response times of the clients' writes, in milliseconds.
    var before: [Double] = []
    var meanwhile: [Double] = []
}

extension CostLab {
    private static let mib = 1_048_576.0
    private static let bulkValueBytes = 16 << 10
    private static let bulkClients = 64
    private static let foregroundRate = 200.0
    /// Several clients, so that a slow disk doesn't make writes wait for each other.
    private static let foregroundClients = 8
    private static let foregroundSecondsMax = 30.0
    private static let quietSeconds = 10.0
    private static let settleSecondsMax = 60.0
    private static let catchUpSecondsMax = 300.0
    private static let logRetainedBytes = 32 << 20
    private static let diskShareMin = 0.7
    private static let slowdownMax = 2.0
    private static let foregroundWritesMin = 100

    func catchUp() throws(LoadGenError) -> [CostRow] {
        var rounds: [CatchUpRound] = []
        for number in 1...command.rounds {
            let diskRate = try diskRate()
            var round = try withCluster([
                "--log-retained", "\(Self.logRetainedBytes)", "--snapshot-rate", "\(1 << 34)",
            ]) { cluster throws(LoadGenError) in try catchUpOnce(cluster, seed: seed &+ UInt64(number)) }
            round.diskRate = diskRate
            rounds.append(round)
            StandardError.write(
                "  round \(number): \(NumberText.rate(round.rate)) MiB/s, the disk \(NumberText.rate(diskRate))\n")
        }
        let meanwhile = Sample(rounds.flatMap(\.meanwhile))
        guard meanwhile.count >= Self.foregroundWritesMin, let p99 = meanwhile.quantile(0.99) else {
            throw .failed("\(meanwhile.count) writes during the transfers are too few for a p99; use more --rounds")
        }
        let quiet = rounds.compactMap { Sample($0.before).quantile(0.99) }
        // Use the median round, so that a disk stall in one quiet phase does not loosen the limit.
        let usual = Sample(quiet).median ?? p99
        return [
            .median(.catchup, "sent to the member", "MiB", rounds.map(\.receivedMiB)),
            .median(.catchup, "from its start until it is whole", "s", rounds.map(\.seconds)),
            .median(.catchup, "transfer", "MiB/s", rounds.map(\.rate)),
            .median(.catchup, "the disk alone", "MiB/s", rounds.map(\.diskRate)),
            .median(
                .catchup, "transfer by disk", "", rounds.map { $0.rate / $0.diskRate }, atLeast: Self.diskShareMin),
            .median(.catchup, "p99 of writes before", "ms", quiet),
            .greatest(.catchup, "p99 of writes meanwhile", "ms", [p99]),
            .greatest(.catchup, "p99 meanwhile by p99 before", "", [p99 / usual], atMost: Self.slowdownMax),
        ]
    }

    private func diskRate() throws(LoadGenError) -> Double {
        // Closing the previous round's cluster removed the folder.
        try ResultFolder.create(folder)
        return try LoadGenError.wrapping(DiskFloor.transferRate(folder: folder) / Self.mib)
    }

    private func catchUpOnce(_ cluster: EmbeddedCluster, seed: UInt64) throws(LoadGenError) -> CatchUpRound {
        let late = (try cluster.waitForLeader() + 1) % cluster.nodes.count
        _ = cluster.kill(late)
        let leader = cluster.nodes[try cluster.waitForLeader()]
        // Write each key once, because overwritten values need no transfer. Add a margin of 10 %.
        let count = command.mib * Int(Self.mib) / Self.bulkValueBytes * 11 / 10
        try fill(leader, clients: Self.bulkClients, count: count, valueBytes: Self.bulkValueBytes, seed: seed)
        try settle(cluster)

        var writes = OfferedWrites(
            [leader.resp], connections: Self.foregroundClients, perSecond: Self.foregroundRate,
            keys: 0..<UInt32(Self.foregroundRate * (Self.quietSeconds + Self.catchUpSecondsMax) * 2),
            codec: KeyValueCodec(seed: ~seed, valueBytes: 256))
        writes.loop.giveUpSeconds = Self.foregroundSecondsMax
        let load = writes.start()
        let measured = Result { () throws(LoadGenError) in try transfer(cluster, to: late) }
        let outcome = try load.finish().result
        var (round, times) = try measured.get()
        guard outcome.all.counts.error + outcome.all.counts.unknown == 0 else {
            throw .cluster("a client's write failed: \(outcome.firstError ?? "no answer")")
        }
        for write in writes.control.acknowledgements(since: 0) {
            let milliseconds = MonotonicClock.seconds(from: write.due, to: write.completed) * 1000
            if (times[0]..<times[1]).contains(write.due) { round.before.append(milliseconds) }
            if (times[2]..<times[3]).contains(write.due) { round.meanwhile.append(milliseconds) }
        }
        return round
    }

    /// Starts the member after a quiet time and waits until it has received a whole snapshot.
    /// - Returns: the round and four times: start and end of the quiet phase, start and end of the transfer.
    private func transfer(
        _ cluster: EmbeddedCluster, to late: Int
    ) throws(LoadGenError) -> (CatchUpRound, [UInt64]) {
        let quiet = MonotonicClock.now()
        MonotonicClock.sleep(seconds: Self.quietSeconds)
        let started = MonotonicClock.now()
        try cluster.start(late)
        var samples: [(time: UInt64, bytes: Double)] = []
        var isWhole = false
        while !isWhole, MonotonicClock.seconds(from: started, to: MonotonicClock.now()) < Self.catchUpSecondsMax {
            MonotonicClock.sleep(seconds: 0.05)
            try Interruption.check()
            try cluster.checkAlive()
            guard let found = cluster.nodes[late].probe.metrics() else { continue }
            samples.append((MonotonicClock.now(), found.sum("strata_snapshot_received_bytes_total")))
            isWhole = found.sum("strata_snapshots_received_total") >= 1
        }
        let received = samples.last?.bytes ?? 0
        guard isWhole else {
            throw .cluster(
                "the member had no complete snapshot after \(Int(Self.catchUpSecondsMax)) s; it received "
                    + "\(Int(received / Self.mib)) MiB; use a \(received > 0 ? "smaller" : "larger") --mib")
        }
        let moving = samples.filter { $0.bytes > 0 && $0.bytes < received }
        guard let first = moving.first, let last = moving.last, last.time > first.time else {
            throw .cluster("the transfer of the snapshot was too short to measure; use a larger --mib")
        }
        let done = MonotonicClock.now()
        let round = CatchUpRound(
            receivedMiB: received / Self.mib, seconds: MonotonicClock.seconds(from: started, to: done),
            rate: (last.bytes - first.bytes) / MonotonicClock.seconds(from: first.time, to: last.time) / Self.mib)
        return (round, [quiet, started, first.time, done])
    }

    /// Waits for compactions and the write-back of dirty pages. They would slow clients more before the transfer than
    /// during it.
    private func settle(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let deadline = MonotonicClock.now() + UInt64(Self.settleSecondsMax * 1e9)
        func usage() -> [ProcessUsage] {
            cluster.processes.compactMap { ProcessUsage.of($0.pid, at: MonotonicClock.now()) }
        }
        while MonotonicClock.now() < deadline {
            let before = usage()
            MonotonicClock.sleep(seconds: 2)
            try Interruption.check()
            if zip(usage(), before).allSatisfy({ $0.processorShare(since: $1) < 0.2 }) { break }
        }
        sync()
        MonotonicClock.sleep(seconds: 2)
    }
}
