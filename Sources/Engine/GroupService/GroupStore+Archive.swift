// Reads the archive of groups in a coordinator's store. Hold the coordinator's lock meanwhile, so that no group moves
// between memory and the archive.
import ConsumerGroups
import Storage

extension GroupStore {
    /// The groups that are read at a time.
    private static let archivePageCount: Int = 64

    static func loadArchive(_ store: any StorageEngine) throws(StorageError) -> GroupArchive {
        let (groups, deadlines) = (GroupArchive.groupKeys, GroupArchive.deadlineKeys)
        guard try !store.scan(from: groups.from, to: deadlines.to, limit: 1).isEmpty else { return GroupArchive() }
        let first = try store.scan(from: deadlines.from, to: deadlines.to, limit: 1).first
        return GroupArchive(earliestDeadline: first.map { GroupArchive.deadline(in: $0.key) } ?? .max)
    }

    /// Reads the archived group whose name has exactly these bytes.
    static func archived(
        spelled name: String, in store: any StorageEngine, beside groups: GroupCoordinator
    ) throws(StorageError) -> ArchivedGroup? {
        guard groups.archive.earliestDeadline != nil, name.utf8.count <= GroupLimits.groupNameBytesMax else {
            return nil
        }
        let key = GroupArchive.key(of: name)
        let unwritten = groups.unwrittenChange(of: key)
        guard let value = unwritten != nil ? unwritten?.value : try store.get(key) else { return nil }
        return try decode(key, value)
    }

    /// Calls `body` with each archived group. The store must have all changes.
    static func visitArchive(_ store: any StorageEngine, _ body: (ArchivedGroup) -> Void) throws(StorageError) {
        var from = GroupArchive.groupKeys.from
        while true {
            let page = try store.scan(from: from, to: GroupArchive.groupKeys.to, limit: archivePageCount)
            for record in page { body(try decode(record.key, record.value)) }
            guard page.count == archivePageCount, let last = page.last else { return }
            from = last.key + [0]
        }
    }

    /// Expires the first archived groups that are due. The store must have all changes.
    static func sweepArchive(
        _ store: any StorageEngine, of groups: inout GroupCoordinator, at time: UInt64
    ) throws(StorageError) {
        guard let earliest = groups.archive.earliestDeadline, earliest <= time else { return }
        let (from, to) = GroupArchive.deadlineKeys
        let keys = try store.scan(from: from, to: to, limit: GroupArchive.sweptGroupsMax + 1).map(\.key)
        var due: [(deadlineKey: [UInt8], group: ArchivedGroup?)] = []
        for deadlineKey in keys.prefix(GroupArchive.sweptGroupsMax) {
            guard GroupArchive.deadline(in: deadlineKey) <= time else { break }
            let key = GroupArchive.key(forDeadlineKey: deadlineKey)
            var group: ArchivedGroup?
            if let value = try store.get(key) { group = try decode(key, value) }
            due.append((deadlineKey, group))
        }
        let next = keys.dropFirst(due.count).first.map(GroupArchive.deadline(in:))
        groups.sweepArchive(due, nextDeadline: next ?? .max, at: time)
    }

    private static func decode(_ key: [UInt8], _ value: [UInt8]) throws(StorageError) -> ArchivedGroup {
        guard let group = ArchivedGroup(key: key, value: value) else { throw damage("an archived group") }
        return group
    }
}
