// Checks the logs of a consumer group's members for three rules: a partition has one owner at a time, no committed
// offset is lost, and no record is missed. Each member writes its own log, using the machine's shared clock. The
// checker never asks the cluster.
import LabKit

/// Judges the logs of all members of one group.
struct GroupChecker: Sendable {
    private struct Claim {
        var member: String
        var from: UInt64
        var to: UInt64
    }

    private struct Commit {
        var offset: UInt64
        var since: UInt64
        var time: UInt64
    }

    /// Two claims that are further apart say nothing about the time between them: the process may have slept.
    private let claimGap: UInt64
    private var claims: [UInt32: [Claim]] = [:]
    private var reads: [UInt32: [(time: UInt64, offset: UInt64, member: String)]] = [:]
    private var commits: [UInt32: [Commit]] = [:]

    /// Creates a checker without any logs.
    /// - Parameter claimGap: nanoseconds; several times the interval between two `owns` events of a member.
    init(claimGap: UInt64 = 50_000_000) { self.claimGap = claimGap }

    /// The numbers of claims, reads and commits in the logs.
    var counts: (claims: Int, reads: Int, commits: Int) {
        (
            claims.values.reduce(0) { $0 + $1.count }, reads.values.reduce(0) { $0 + $1.count },
            commits.values.reduce(0) { $0 + $1.count }
        )
    }

    /// The highest offset of each partition that was acknowledged.
    var committed: [UInt32: UInt64] { commits.mapValues { $0.map(\.offset).max() ?? 0 } }

    /// Adds the log of a member.
    mutating func add(_ events: [GroupEvent], of member: String) {
        var open: [UInt32: Claim] = [:]
        for event in events.sorted(by: { $0.time < $1.time }) {
            switch event.kind {
            case .owns(let partitions):
                var next: [UInt32: Claim] = [:]
                for partition in partitions {
                    var claim = Claim(member: member, from: event.time, to: event.time)
                    if let old = open.removeValue(forKey: partition) {
                        if event.time - old.to <= claimGap {
                            claim.from = old.from
                        } else {
                            claims[partition, default: []].append(old)
                        }
                    }
                    next[partition] = claim
                }
                for (partition, claim) in open { claims[partition, default: []].append(claim) }
                open = next
            case .reads(let partition, let offset):
                reads[partition, default: []].append((event.time, offset, member))
            case .committed(let partition, let offset, let since):
                commits[partition, default: []].append(Commit(offset: offset, since: since, time: event.time))
            }
        }
        for (partition, claim) in open { claims[partition, default: []].append(claim) }
    }

    /// Descriptions of the violations found; empty if the logs are consistent.
    var violations: [String] {
        claims.keys.sorted().flatMap { sharedTimes(of: $0) } + commits.keys.sorted().flatMap { lostOffsets(of: $0) }
    }

    /// Describes the records that no member was given; empty if the group has read them all.
    /// - Parameter written: by partition, the offsets that were acknowledged after the group began to read.
    package func missed(of written: [UInt32: Set<UInt64>]) -> [String] {
        written.sorted { $0.key < $1.key }.compactMap { partition, offsets in
            let missed = offsets.subtracting((reads[partition] ?? []).map(\.offset))
            return missed.min().map {
                "partition \(partition): \(missed.count) records were not read, the first at \($0)"
            }
        }
    }

    private func sharedTimes(of partition: UInt32) -> [String] {
        var found: [String] = []
        var last: Claim?
        for claim in (claims[partition] ?? []).sorted(by: { ($0.from, $0.to) < ($1.from, $1.to) }) {
            if let last, last.to >= claim.from, last.member != claim.member {
                let end = min(last.to, claim.to)
                found.append(
                    "partition \(partition) belonged to \(last.member) and \(claim.member) for "
                        + "\((end - claim.from) / 1_000) µs from \(claim.from)")
            }
            if claim.to >= last?.to ?? 0 { last = claim }
        }
        return found
    }

    /// Once a commit is acknowledged, later commits and delivered records must not have a lower offset.
    private func lostOffsets(of partition: UInt32) -> [String] {
        let acknowledged = (commits[partition] ?? []).sorted { $0.time < $1.time }
        var highest: [UInt64] = []
        for commit in acknowledged { highest.append(max(highest.last ?? 0, commit.offset)) }
        func known(at time: UInt64) -> UInt64 {
            var (low, high) = (0, acknowledged.count)
            while low < high {
                let middle = (low + high) / 2
                if acknowledged[middle].time < time { low = middle + 1 } else { high = middle }
            }
            return low == 0 ? 0 : highest[low - 1]
        }
        let older = acknowledged.filter { $0.offset < known(at: $0.since) }.map {
            "partition \(partition): offset \($0.offset) was committed after \(known(at: $0.since))"
        }
        let again = (reads[partition] ?? []).filter { $0.offset < known(at: $0.time) }.map {
            "partition \(partition): \($0.member) was given \($0.offset) after \(known(at: $0.time)) was committed"
        }
        return older + again
    }
}

extension GroupEvent {
    /// Parses a log line. Fails for a malformed one, but can't detect a line that was cut within its last field.
    init?(line: some StringProtocol) {
        let words = line.split(separator: " ", omittingEmptySubsequences: false)
        guard words.count >= 3, let time = UInt64(words[1]) else { return nil }
        let numbers = words[2...].map { UInt64($0) }
        switch (words[0], numbers.count) {
        case ("owns", 1):
            let partitions = words[2].split(separator: ",").map { UInt32($0) }
            guard !partitions.contains(nil) else { return nil }
            self.init(time: time, kind: .owns(partitions.compactMap(\.self)))
        case ("reads", 2):
            guard let partition = numbers[0].flatMap(UInt32.init(exactly:)), let offset = numbers[1] else { return nil }
            self.init(time: time, kind: .reads(partition: partition, offset: offset))
        case ("committed", 3):
            guard let partition = numbers[0].flatMap(UInt32.init(exactly:)), let offset = numbers[1],
                let since = numbers[2]
            else { return nil }
            self.init(time: time, kind: .committed(partition: partition, offset: offset, since: since))
        default: return nil
        }
    }
}
