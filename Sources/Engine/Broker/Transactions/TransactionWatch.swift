// Checks the open transactions of this node's partitions every few seconds. A leader asks the coordinator about one
// that stays open, and aborts it if no marker will come, as after a restore. So no transaction can hang. It also finds
// out when a backup has ended, which holds cleaning back. Nothing here waits for the disk.
import Cluster
import Raft
import Records
import Synchronization

final class TransactionWatch: Sendable {
    /// Nanoseconds between two checks.
    static let interval: UInt64 = 2_500_000_000

    private struct Key: Hashable {
        let group: GroupID
        let firstOffset: UInt64
    }
    private struct State {
        var nextCheck: UInt64 = 0
        /// When each open transaction of the led partitions was first seen.
        var seen: [Key: UInt64] = [:]
        var oldestAge: UInt64 = 0
    }

    private let state: Mutex<State> = Mutex(State())
    private let topics: TopicTable
    private let statuses: StatusTable
    private let inbox: HostInbox
    private let coordinators: any TransactionCoordinators

    init(topics: TopicTable, statuses: StatusTable, inbox: HostInbox, coordinators: any TransactionCoordinators) {
        (self.topics, self.statuses, self.inbox, self.coordinators) = (topics, statuses, inbox, coordinators)
    }

    /// The age of the oldest open transaction at the last check, in nanoseconds.
    var oldestAge: UInt64 { state.withLock { $0.oldestAge } }

    /// - Parameters:
    ///   - now: monotonic nanoseconds.
    ///   - time: milliseconds since 1970.
    func poll(now: UInt64, time: Int64) {
        let before: [Key: UInt64]? = state.withLock { state in
            guard now >= state.nextCheck else { return nil }
            state.nextCheck = now + Self.interval
            return state.seen
        }
        guard let before else { return }
        var seen: [Key: UInt64] = [:]
        for partition in topics.partitions {
            let (open, cuts, announcedTerm) = partition.withGrants { grants, table in
                grants.sweep(beside: table)
                let cuts = table?.cuts.map(\.number).filter { $0 > grants.endedCut }
                return (table.map { Array($0.open.values) } ?? [], cuts ?? [], grants.announcedTerm)
            }
            if let oldest = cuts.first, let newest = cuts.last,
                topics.record(partition.topic)?.settings.compacts == true
            {
                for cut in Set([oldest, newest]).sorted() { check(cut, of: partition) }
            }
            guard !open.isEmpty, let status = statuses.status(of: partition.group), status.role == .leader else {
                continue
            }
            for transaction in open.sorted(by: { $0.firstOffset < $1.firstOffset }) {
                let key = Key(group: partition.group, firstOffset: transaction.firstOffset)
                seen[key] = before[key] ?? now
                // If this leader has not announced transactions, the transaction began under an earlier leader.
                if before[key] != nil || announcedTerm != status.term { check(transaction, of: partition, time: time) }
            }
        }
        state.withLock { ($0.seen, $0.oldestAge) = (seen, now - min(seen.values.min() ?? now, now)) }
    }

    /// Asks the coordinator for an open transaction's number, and aborts it if no marker will come. After a failure,
    /// the next check asks again.
    private func check(_ open: TransactionTable.Open, of partition: Partition, time: Int64) {
        let producer = ProducerIdentity(id: open.producerID, epoch: open.epoch)
        coordinators.awaitedMarker(of: producer, in: partition) { [inbox] result in
            guard case .success(let number) = result else { return }
            if let number {
                return partition.withGrants { grants, table in
                    if table?.open[producer.id] == open { _ = grants.insert(producer, number: number, beside: table) }
                }
            }
            let marker = TransactionMarker(
                producerID: producer.id, epoch: producer.epoch, commits: false,
                scope: .orphan(firstOffset: open.firstOffset))
            inbox.post(
                .propose(partition.group, Proposal(payload: marker.batch(time: time), mayForward: false) { _ in }))
        }
    }

    private func check(_ cut: UInt64, of partition: Partition) {
        coordinators.hasCut(through: cut) { result in
            if result == .success(false) { partition.withGrants { grants, _ in grants.note(endedCut: cut) } }
        }
    }
}

extension Partition {
    /// The offset before which records may be cleaned: they are decided, and no running backup leaves them out. Blocks.
    func cleanableEnd() throws(RequestError) -> UInt64 {
        let stable = try readOffsets().stableOffset
        let ended = withGrants { grants, _ in grants.endedCut }
        return min(stable, try withTransactions { $0.cuts.first { $0.number > ended }?.stableOffset ?? .max })
    }
}

extension ReplicatedBroker {
    /// For how long the oldest open transaction of the partitions that this node leads has been seen.
    package var oldestOpenTransactionMs: UInt64 { transactionWatch.oldestAge / 1_000_000 }
}
