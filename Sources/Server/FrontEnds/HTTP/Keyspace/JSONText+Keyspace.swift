// Records, pages and results of steps, as the routes below `/v1` show them. Lease IDs are strings, because many
// readers of JSON keep only 53 bits of a number.
import Foundation
import KeyValue
import ServerConfig

extension JSONText {
    /// Begins the answer to a request that was carried out.
    init(success answer: KeyspaceAnswer) {
        self.init()
        write("success", true)
        write("revision", answer.revision)
    }

    /// Writes the fields of a record. A number that the store does not know is left out.
    mutating func write(_ record: KeyRecord, withValue: Bool = true) {
        write("key", bytes: record.key)
        if withValue { write("value", bytes: record.value) }
        write("modRevision", record.modRevision)
        if record.createRevision > 0 { write("createRevision", record.createRevision) }
        if record.version > 0 { write("version", record.version) }
        if record.lease != 0 { write("lease", String(record.lease)) }
        if let deadline = record.deadline { write("expires", deadline) }
    }

    mutating func write(_ page: RangePage, content: RangeQuery.Content) {
        let records = page.records.map { record in
            var element = JSONText()
            element.write(record, withValue: content == .records)
            return element
        }
        write("records", records)
        write("count", Int64(page.count))
        guard let next = page.next else { return }
        // The alphabet of RFC 4648 §5 needs no escapes in a query.
        let cursor = Data(next).base64EncodedString()
        write("next", cursor.replacing("+", with: "-").replacing("/", with: "_").replacing("=", with: ""))
    }

    /// The result of one step of a transaction.
    init(_ result: StepResult, of step: TransactionStep) {
        self.init()
        switch (result, step) {
        case (.range(let page), .range(let query)): write(page, content: query.content)
        case (.put(let isWritten, _), _): write("written", isWritten)
        case (.deleted(let count, _), _): write("deleted", Int64(count))
        case (.number(let sum), _): write("value", sum)
        // Only below `FeatureLevel.wholeTransactions`.
        case (.failed(let failure), _): write("error", HTTPProblem(failure).message)
        // No step of a JSON transaction gives these.
        case (.range, _), (.bytes, _), (.done, _), (.transaction, _): break
        }
    }
}
