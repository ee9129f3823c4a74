@testable import KeyValue

extension ChangeList {
    mutating func put(_ record: KeyRecord, previous: KeyRecord?) {
        record.key.lend {
            add(key: $0, HeldRecord(record), previous: previous.map(HeldRecord.init), at: record.modRevision)
        }
    }

    mutating func delete(key: [UInt8], revision: UInt64, previous: KeyRecord?) {
        key.lend { add(key: $0, nil, previous: previous.map(HeldRecord.init), at: revision) }
    }
}
