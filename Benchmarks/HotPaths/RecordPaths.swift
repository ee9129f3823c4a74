// Record batches: encoding by the client, and validation by the broker.
import Records

private let recordCount = 100
private let value = [UInt8](repeating: 0x5A, count: 100)

private func encodedBatch() -> [UInt8] {
    var batch = RecordBatch(reservingBytes: recordCount * 120)
    for number in 0..<recordCount { batch.append(key: nil, value: value, headers: [], timestamp: Int64(number)) }
    return batch.encoded()
}

let recordPaths = [
    HotPath(name: "encode-100-records", count: 500) {
        { _ in precondition(encodedBatch().count > recordCount * value.count) }
    },
    HotPath(name: "admit-100-records", count: 1000) {
        let bytes = encodedBatch()
        return { _ in _ = try RecordBatchView.admitting(bytes) }
    },
]
