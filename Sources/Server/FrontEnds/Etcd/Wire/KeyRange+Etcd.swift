// etcd names keys by `key` and `range_end`. An empty end means the one key, and a single zero byte means no end.
import KeyValue

extension KeyRange {
    init(key: [UInt8], rangeEnd end: [UInt8]) {
        guard !end.isEmpty else {
            self = .key(key)
            return
        }
        // No key is empty, so a zero byte is the first key. Permissions know all keys as the span from the empty one.
        self = .span(from: key == [0] ? [] : key, to: end == [0] ? nil : end)
    }
}
