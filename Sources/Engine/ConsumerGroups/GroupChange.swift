// The keys of a coordinator's store. A group's key is `g | name`. An offset's key is `o | name length | name | topic |
// partition`, so a group's offsets are adjacent. Transactions have the keys that begin with `x`, `c` and `p`, and
// archived groups those with `a` and `b`.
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
    case offset(group: String, TopicPartition)

    var bytes: [UInt8] {
        switch self {
        case .group(let name): return [UInt8(ascii: "g")] + Array(name.utf8)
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
    /// Creates a group without members for each name that has offsets among a store's keys, but no group.
    package static func missingGroups(among keys: [[UInt8]], time: UInt64) -> [GroupChange] {
        var (named, present): (Set<String>, Set<String>) = ([], [])
        for key in keys.compactMap({ GroupKey($0) }) {
            switch key {
            case .group(let name): present.insert(name)
            case .offset(let name, _): named.insert(name)
            }
        }
        return named.subtracting(present).sorted().map {
            GroupChange(key: GroupKey.group($0).bytes, value: ConsumerGroup(name: $0, time: time).record)
        }
    }
}
