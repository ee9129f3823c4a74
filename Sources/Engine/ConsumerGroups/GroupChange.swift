// The keys of a coordinator's store. A group's key is `g | name`. An offset's key is `o | name length | name | topic |
// partition`, so a group's offsets are adjacent. A member's key is `m | name length | name | id`. Transactions have the
// keys that begin with `x`, `c` and `p`, and archived groups those with `a` and `b`.
import Base

/// One change of the stored state.
package struct GroupChange: Hashable, Sendable {
    /// The key in the coordinator's store.
    package let key: [UInt8]
    /// The new value; nil deletes the key.
    package let value: [UInt8]?
}

enum GroupKey: Hashable {
    case group(String)
    case member(group: String, id: String)
    case offset(group: String, TopicPartition)

    var bytes: [UInt8] {
        switch self {
        case .group(let name): return [UInt8(ascii: "g")] + Array(name.utf8)
        case .member(let name, let id):
            return [UInt8(ascii: "m"), UInt8(truncatingIfNeeded: name.utf8.count)] + Array(name.utf8) + id.utf8
        case .offset(let name, let partition):
            // Big endian, so that the keys are in order.
            var bytes = [UInt8(ascii: "o"), UInt8(truncatingIfNeeded: name.utf8.count)] + Array(name.utf8)
            withUnsafeBytes(of: partition.topic.bigEndian) { bytes.append(contentsOf: $0) }
            withUnsafeBytes(of: partition.partition.bigEndian) { bytes.append(contentsOf: $0) }
            return bytes
        }
    }

    init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        switch reader.read(UInt8.self) {
        case UInt8(ascii: "g"):
            guard let name = String(validating: reader.rest, as: UTF8.self) else { return nil }
            self = .group(name)
        case UInt8(ascii: "m"):
            guard let count = reader.read(UInt8.self), reader.rest.count > Int(count),
                let name = String(validating: reader.rest.prefix(Int(count)), as: UTF8.self),
                let id = String(validating: reader.rest.dropFirst(Int(count)), as: UTF8.self)
            else { return nil }
            self = .member(group: name, id: id)
        case UInt8(ascii: "o"):
            guard let count = reader.read(UInt8.self), reader.rest.count == Int(count) + 12,
                let name = String(validating: reader.rest.prefix(Int(count)), as: UTF8.self)
            else { return nil }
            var tail = ByteReader(reader.rest.dropFirst(Int(count)))
            guard let topic = tail.read(UInt64.self), let partition = tail.read(UInt32.self) else { return nil }
            self = .offset(
                group: name, TopicPartition(topic: UInt64(bigEndian: topic), partition: UInt32(bigEndian: partition)))
        default: return nil
        }
    }
}

extension GroupChange {
    /// Mends the records of a salvaged store. A group begins again without members if its own record is lost, or if the
    /// records of its members don't fit together.
    package static func mending(_ records: [(key: [UInt8], value: [UInt8])], time: UInt64) -> [GroupChange] {
        var names: Set<String> = []
        var groups: [String: [UInt8]] = [:]
        var members: [String: [(key: [UInt8], id: String, record: [UInt8])]] = [:]
        for (key, value) in records {
            switch GroupKey(key) {
            case .group(let name): groups[name] = value
            case .member(let name, let id): members[name, default: []].append((key, id, value))
            case .offset(let name, _): names.insert(name)
            case nil: break
            }
        }
        func isWhole(_ name: String) -> Bool {
            guard let record = groups[name] else { return false }
            guard var group = ConsumerGroup(name: name, record: record), group.consumer.hasMemberRecords else {
                return members[name] == nil
            }
            return members[name, default: []].allSatisfy { group.load(member: $0.id, record: $0.record) }
                && group.consumer.hasWholeTarget
        }
        return names.union(groups.keys).union(members.keys).sorted().filter { !isWhole($0) }.flatMap { name in
            ConsumerGroup(name: name, time: time).changes(since: nil)
                + members[name, default: []].map { GroupChange(key: $0.key, value: nil) }
        }
    }
}
