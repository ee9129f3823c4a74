// What a partition's leader has learned from coordinators, and the check of a transaction's batches and markers. It
// must never admit a batch that no marker will follow, nor a marker that ends another transaction than its own.
import Cluster
import Raft
import Records

/// The transactions that may begin in a partition. It is not replicated: a new leader asks again.
struct TransactionGrants {
    private struct Grant {
        let epoch: Int16
        let number: UInt64
        /// Set by the first sweep that sees the grant. The next sweep removes it.
        var isOld: Bool = false
    }

    private var grants: [Int64: Grant] = [:]
    /// The term of the newest applied entry that announces transactions.
    private(set) var announcedTerm: Term = 0
    /// No backup with this or a lower number is running.
    private(set) var endedCut: UInt64 = 0

    mutating func note(announcementIn term: Term) { announcedTerm = term }

    mutating func note(endedCut number: UInt64) { endedCut = max(endedCut, number) }

    /// Records that the coordinator has the partition in this transaction, so its marker will come or has come.
    /// - Returns: false if the partition has too many transactions.
    mutating func insert(_ producer: ProducerIdentity, number: UInt64, beside table: TransactionTable?) -> Bool {
        let open = table?.open ?? [:]
        let isNew = grants[producer.id] == nil && open[producer.id] == nil
        if isNew, open.count + grants.count >= TransactionTable.openMax,
            open.count + grants.keys.count(where: { open[$0] == nil }) >= TransactionTable.openMax
        {
            return false
        }
        if number >= grants[producer.id]?.number ?? 0 {
            grants[producer.id] = Grant(epoch: producer.epoch, number: number)
        }
        return true
    }

    mutating func remove(_ producerID: Int64) { grants[producerID] = nil }

    /// Forgets the grants that the last sweep has seen, whose producers can ask again. That of an open transaction
    /// stays: the table lacks its number, which tells its marker from a repeated one.
    mutating func sweep(beside table: TransactionTable?) {
        guard !grants.isEmpty else { return }
        for id in (table?.open ?? [:]).keys { grants[id]?.isOld = false }
        grants = grants.compactMapValues { $0.isOld ? nil : Grant(epoch: $0.epoch, number: $0.number, isOld: true) }
    }

    /// Whether the producer's transaction is open in the partition, or may begin. No marker of it may be under way.
    func allows(_ producer: ProducerIdentity, in table: TransactionTable, term: Term) -> Bool {
        if let open = table.open[producer.id] { return open.epoch == producer.epoch }
        guard announcedTerm == term, let grant = grants[producer.id] else { return false }
        return grant.epoch == producer.epoch && grant.number > table.closed[producer.id]?.number ?? 0
    }

    /// Whether a marker's transaction has ended before. No other marker of its producer may be under way.
    func isRepeated(_ marker: TransactionMarker, in table: TransactionTable) -> Bool {
        let id = marker.producerID
        switch marker.scope {
        case .orphan(let firstOffset): return table.open[id]?.firstOffset != firstOffset
        case .number(let number):
            return number <= table.closed[id]?.number ?? 0 || number < grants[id]?.number ?? 0
                || marker.epoch < table.open[id]?.epoch ?? 0
        }
    }

    /// Whether a marker that is not known to be repeated may still be an earlier transaction's. The table may have
    /// forgotten that one, and a new leader lacks the open one's number until ``TransactionWatch`` has asked for it.
    func doubts(_ marker: TransactionMarker, in table: TransactionTable) -> Bool {
        guard case .number = marker.scope, table.mayLackMarkers else { return false }
        return table.open[marker.producerID] != nil && grants[marker.producerID] == nil
    }

    /// Why an idempotent producer's batch does not fit its transactions; nil if it does.
    /// - Parameter ending: the producer's marker that is under way.
    func refusal(
        of producer: ProducerIdentity, isTransactional: Bool, in table: TransactionTable, ending: TransactionMarker?,
        term: Term
    ) -> RequestError? {
        let newest = max(ending?.epoch ?? 0, table.closed[producer.id]?.epoch ?? 0)
        guard producer.epoch >= newest else {
            return .invalid(
                .staleProducerEpoch,
                "producer \(producer.id) is at epoch \(newest), but this batch has epoch \(producer.epoch): its "
                    + "transaction has timed out, or another instance has taken over")
        }
        guard isTransactional else {
            guard table.open[producer.id] != nil else { return nil }
            return .invalid(
                .outsideTransaction, "producer \(producer.id) has an open transaction; mark the batch as a part of it")
        }
        // The next attempt asks the coordinator, who knows more.
        guard ending != nil || !allows(producer, in: table, term: term) else { return nil }
        return .unavailable("the partition has not learned of the transaction of producer \(producer.id); try again")
    }
}
