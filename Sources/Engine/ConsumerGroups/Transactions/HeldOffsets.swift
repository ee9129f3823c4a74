// The offsets that transactions hold at a group's coordinator until their markers come. Of two commits for one
// partition the later one wins, whichever transaction ends first. Offsets that come after their marker are refused.
import Base

/// What a group's coordinator knows of one producer's newest transaction.
package struct HeldTransaction: Hashable, Sendable {
    struct Offset: Hashable, Sendable {
        let group: String
        let offset: CommittedOffset
        /// Orders the commits of all producers.
        let serial: UInt64
    }

    package let transaction: TransactionNumber
    package let epoch: Int16
    /// False once its marker has come.
    let isOpen: Bool
    let offsets: [Offset]
    /// The serial number of the transaction's last change.
    let serial: UInt64

    /// About the size of its record.
    var byteCount: Int {
        offsets.reduce(0) {
            $0 + 64 + $1.group.utf8.count + $1.offset.value.topicName.utf8.count + $1.offset.value.metadata.utf8.count
        }
    }

    func keeping(_ isKept: (Offset) -> Bool) -> HeldTransaction {
        HeldTransaction(
            transaction: transaction, epoch: epoch, isOpen: isOpen, offsets: offsets.filter(isKept), serial: serial)
    }
}

struct HeldOffsets: Sendable {
    static let keyPrefix: UInt8 = UInt8(ascii: "p")

    private var transactions: [Int64: HeldTransaction] = [:]
    /// The producers that hold offsets of each group.
    private var producers: [String: Set<Int64>] = [:]
    private var serial: UInt64 = 0
    /// The size of all held offsets.
    private var byteCount: Int = 0
    /// The producers whose transaction has changed. Each is encoded once per log entry, however many commands of the
    /// entry have changed it.
    private var changed: Set<Int64> = []

    /// Returns the store changes since the last call.
    mutating func drainChanges() -> [GroupChange] {
        guard !changed.isEmpty else { return [] }
        return exchange(&changed, with: []).sorted().map {
            GroupChange(key: Self.key(of: $0), value: transactions[$0]?.record)
        }
    }

    /// The transactions that hold offsets, by producer.
    var holding: [HeldTransaction] { Set(producers.values.joined()).sorted().compactMap { transactions[$0] } }

    func holds(group: String) -> Bool { !producers.isEmpty && producers[group] != nil }

    func offsets(of group: String) -> [OffsetToCommit] {
        (producers[group] ?? []).sorted().flatMap { id in
            (transactions[id]?.offsets ?? []).filter { $0.group == group }.map(\.offset.value)
        }
    }

    /// Returns false if the record is malformed.
    mutating func load(_ value: [UInt8]) -> Bool {
        var reader = ByteReader(value[...])
        guard let held = HeldTransaction(from: &reader), reader.isAtEnd else { return false }
        index(held, of: held.transaction.producerID)
        serial = max(serial, held.serial)
        return true
    }

    /// Adds offsets to a transaction. Drops the offsets of an earlier transaction whose marker was lost.
    mutating func hold(
        _ offsets: [CommittedOffset], of group: String, in transaction: TransactionNumber, epoch: Int16
    ) -> TransactionRefusal? {
        let known = transactions[transaction.producerID]
        let isContinued = known?.transaction == transaction && known?.isOpen == true
        guard isContinued || transaction.number > known?.transaction.number ?? 0 else {
            // It was open when its number was asked for, and a producer that waits for this answer has not ended it.
            return TransactionRefusal(
                .fenced, "the transaction has timed out, or another instance has ended it, before its offsets came")
        }
        let replaced = Set(offsets.map(\.value.partition))
        let earlier = isContinued ? known?.offsets ?? [] : []
        let all =
            earlier.filter { $0.group != group || !replaced.contains($0.offset.value.partition) }
            + offsets.map { HeldTransaction.Offset(group: group, offset: $0, serial: serial + 1) }
        let held = HeldTransaction(
            transaction: transaction, epoch: epoch, isOpen: true, offsets: all, serial: serial + 1)
        guard held.byteCount <= TransactionLimits.offsetBytesMax else {
            return TransactionRefusal(
                .policyViolation,
                "a transaction holds at most \(TransactionLimits.offsetBytesMax) bytes of offsets; commit fewer at once"
            )
        }
        guard byteCount - (known?.byteCount ?? 0) + held.byteCount <= TransactionLimits.heldBytesMax else {
            return TransactionRefusal(
                .policyViolation,
                "open transactions hold \(byteCount) bytes of offsets at this coordinator; end some, or send less "
                    + "metadata"
            )
        }
        serial += 1
        store(held)
        return nil
    }

    /// Ends a transaction, and returns its offsets. A repeated or late marker changes nothing.
    mutating func end(_ transaction: TransactionNumber) -> [HeldTransaction.Offset] {
        let known = transactions[transaction.producerID]
        let isOwn = known?.transaction == transaction && known?.isOpen == true
        guard isOwn || transaction.number > known?.transaction.number ?? 0 else { return [] }
        serial += 1
        store(HeldTransaction(transaction: transaction, epoch: 0, isOpen: false, offsets: [], serial: serial))
        return isOwn ? known?.offsets ?? [] : []
    }

    /// Drops a group's offsets that a commit has overtaken.
    /// - Parameter serials: of that commit, for each of its partitions.
    mutating func drop(before serials: [TopicPartition: UInt64], of group: String) {
        keep(in: (producers[group] ?? []).sorted().compactMap { transactions[$0] }) {
            $0.group != group || $0.serial >= serials[$0.offset.value.partition] ?? 0
        }
    }

    mutating func drop(topics: Set<UInt64>) {
        keep(in: holding) { !topics.contains($0.offset.value.partition.topic) }
    }

    private mutating func keep(
        in all: [HeldTransaction], _ isKept: (HeldTransaction.Offset) -> Bool
    ) {
        for held in all where !held.offsets.allSatisfy(isKept) { store(held.keeping(isKept)) }
    }

    private mutating func store(_ held: HeldTransaction) {
        let id = held.transaction.producerID
        assert(
            held.transaction.number >= transactions[id]?.transaction.number ?? 0,
            "a producer's transactions never go back")
        assert(
            !held.isOpen || transactions[id].map { $0.isOpen || $0.transaction != held.transaction } ?? true,
            "a transaction never opens again after its marker")
        if transactions[id] == nil, transactions.count >= TransactionLimits.closedMax,
            let oldest = transactions.values.lazy.filter(\.offsets.isEmpty).min(by: { $0.serial < $1.serial })
        {
            index(nil, of: oldest.transaction.producerID)
            changed.insert(oldest.transaction.producerID)
        }
        index(held, of: id)
        changed.insert(id)
    }

    private mutating func index(_ held: HeldTransaction?, of id: Int64) {
        for group in Set((transactions[id]?.offsets ?? []).lazy.map(\.group)) {
            producers[group]?.remove(id)
            if producers[group]?.isEmpty == true { producers[group] = nil }
        }
        byteCount += (held?.byteCount ?? 0) - (transactions[id]?.byteCount ?? 0)
        transactions[id] = held
        for group in Set((held?.offsets ?? []).lazy.map(\.group)) { producers[group, default: []].insert(id) }
        assert(producers.isEmpty ? byteCount == 0 : byteCount > 0, "only held offsets count")
    }

    private static func key(of producerID: Int64) -> [UInt8] {
        var writer = ByteWriter()
        writer.put(keyPrefix, producerID)
        return writer.bytes
    }
}

extension HeldTransaction {
    fileprivate var record: [UInt8] {
        var writer = ByteWriter()
        writer.put(transaction, epoch, isOpen, offsets, serial)
        return writer.bytes
    }

    fileprivate init?(from reader: inout ByteReader) {
        guard let fields = reader.take(TransactionNumber.self, Int16.self, Bool.self, [Offset].self, UInt64.self),
            fields.4 < 1 << 62
        else { return nil }
        (transaction, epoch, isOpen, offsets, serial) = fields
    }
}

extension HeldTransaction.Offset: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.put(group, offset, serial) }

    init?(from reader: inout ByteReader) {
        guard let fields = reader.take(String.self, CommittedOffset.self, UInt64.self) else { return nil }
        (group, offset, serial) = fields
    }
}
